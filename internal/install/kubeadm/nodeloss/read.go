package nodeloss

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"twok/internal/daemon"
	"twok/internal/install/kubeadm/placement"
	"twok/internal/kube"
	"twok/internal/suspicion"
)

const (
	// AllPodsPath leaves out those that have ended for good.
	AllPodsPath    = "/api/v1/pods?fieldSelector=status.phase!=Succeeded,status.phase!=Failed"
	nodeLeasesPath = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases"
)

var leaderLeases = []string{"kube-controller-manager", "kube-scheduler"}

// read makes linearizable reads, so it fails without a quorum.
func (g *guard) read(ctx context.Context, wanted plan) (v view, err error) {
	v = view{began: time.Now(), self: g.cfg.Node, process: g.process, Settings: g.cfg.Settings}
	if _, err := g.api.ownNode(ctx, v.self, ""); err != nil {
		return v, err
	}
	g.meter.Add(time.Since(v.began) / 2) // a follower needs two round trips
	v.roundTrip = g.meter.RoundTrip()
	v.nodes, err = kube.List[kube.Node](ctx, g.api.Client, kube.NodesPath)
	if err != nil {
		return v, err
	}
	g.probes.follow(ctx, v.nodes, v.self, g.boot.Reached)
	if err := g.readAroundLosses(ctx, &v, wanted); err != nil {
		return v, err
	}
	leases, err := kube.List[kube.Lease](ctx, g.api.Client, nodeLeasesPath)
	v.renewed = map[string]string{}
	for _, l := range leases {
		v.renewed[l.Meta.Name] = l.Spec.Renewed
	}
	v.at = time.Now()
	return v, err
}

// readAroundLosses reads nothing while no node is lost.
func (g *guard) readAroundLosses(ctx context.Context, v *view, wanted plan) (err error) {
	api := g.api.Client
	concerned := slices.DeleteFunc(slices.Clone(v.nodes), func(n kube.Node) bool {
		return n.Meta.Annotations[lossAnnotation] == "" && !hasOwnTaint(n)
	})
	if len(concerned) == 0 {
		return nil
	}
	if v.FenceCommand != "" {
		v.pair, err = g.cfg.Pair(ctx)
		g.errors.note("the call to the agent, without which no node is fenced,", err)
	}
	// The two large reads may fail for ever, and the rest must go on without them.
	if wanted.wantsWorkloads {
		v.pods, v.workloads, err = ReadWorkloads(ctx, api)
		g.errors.note("the read of all pods", err)
	}
	if wanted.wantsServices {
		v.triedServices = true
		v.services, err = readServices(ctx, api)
		g.errors.note("the read of the Services", err)
	}
	if v.workloads != nil {
		concerned = nil
	}
	for _, n := range concerned {
		pods, err := kube.List[kube.Pod](ctx, api, AllPodsPath+",spec.nodeName="+n.Meta.Name)
		if err != nil {
			return err
		}
		v.pods = append(v.pods, pods...)
	}
	v.leaders, err = g.leaders.read(ctx, api, "")
	return err
}

// ReadWorkloads reads all pods, with the objects that say which of them may run twice.
func ReadWorkloads(ctx context.Context, api *kube.Client) ([]kube.Pod, placement.Workloads, error) {
	pods, err := kube.List[kube.Pod](ctx, api, AllPodsPath)
	if err != nil {
		return nil, nil, err
	}
	workloads := placement.Workloads{}
	for _, kind := range []string{"replicasets", "deployments"} {
		all, err := kube.List[kube.Workload](ctx, api, "/apis/apps/v1/"+kind)
		if err != nil {
			return nil, nil, err
		}
		for _, w := range all {
			workloads[w.Meta.UID] = w
		}
	}
	return pods, workloads, nil
}

func readServices(ctx context.Context, api *kube.Client) (*services, error) {
	all, err := kube.List[kube.Service](ctx, api, "/api/v1/services")
	if err != nil {
		return nil, err
	}
	s := &services{keepUnready: map[string]bool{}}
	for _, service := range all {
		s.keepUnready[service.Meta.String()] = service.Spec.PublishNotReady
	}
	s.slices, err = kube.List[kube.EndpointSlice](ctx, api, "/apis/discovery.k8s.io/v1/endpointslices")
	if err != nil {
		return nil, err
	}
	return s, nil
}

// leaderWatch knows since when the leaders' Leases are unchanged. A version that was seen at some
// time was written before that time, however old the cache is that has shown it.
type leaderWatch struct {
	mu   sync.Mutex
	seen map[string]suspicion.Tracked
}

// run reads the cache of this node's apiserver, which answers during a takeover too. Otherwise the
// last renewal would seem as young as the end of the takeover.
func (w *leaderWatch) run(ctx context.Context, own kube.Client, log *errorLog) {
	defer own.Close()
	for daemon.Sleep(ctx, time.Second) {
		if _, err := w.read(ctx, &own, fromCache); !errors.Is(err, context.Canceled) {
			log.note("the read of the leaders' Leases", err)
		}
	}
}

func (w *leaderWatch) read(ctx context.Context, api *kube.Client,
	query string) (leaders []leaderLease, err error) {
	all, err := kube.Get[struct{ Items []kube.Lease }](ctx, api, kube.SystemLeasesPath+query)
	if err != nil {
		return nil, err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, l := range all.Items {
		if name := l.Meta.Name; slices.Contains(leaderLeases, name) {
			w.seen[name] = w.seen[name].Observe(l.Meta.ResourceVersion, time.Now())
			leaders = append(leaders, leaderLease{l, w.seen[name].Since})
		}
	}
	return leaders, nil
}
