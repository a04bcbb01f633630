package nodeloss

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"

	"twok/internal/clock"
	"twok/internal/kube"
	"twok/internal/nodeloss/placement"
	"twok/internal/suspicion"
)

const (
	nodeLeasesPath      = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases"
	apiserverLeasesPath = kube.SystemLeasesPath +
		"?labelSelector=apiserver.kubernetes.io/identity=kube-apiserver"
	otherLeasesPath = "/apis/coordination.k8s.io/v1/leases" +
		"?fieldSelector=metadata.namespace!=kube-node-lease"
	standInsPath = "/api/v1/pods?labelSelector=" + placement.StandInLabel
	// sweepInterval is the time between two searches for pods of a loss that no Node shows. A person
	// may have deleted the notes, and a slow write may have come after the node's return.
	sweepInterval = time.Minute
)

// read makes linearizable reads, so it fails without a quorum.
func (c *controller) read(ctx context.Context) (v view, err error) {
	v = view{began: time.Now(), self: c.cfg.Node, process: c.process, Settings: c.cfg.Settings}
	if _, err := c.api.ownNode(ctx, v.self, ""); err != nil {
		return v, err
	}
	c.meter.Add(time.Since(v.began) / 2) // a follower needs two round trips
	v.roundTrip = c.meter.RoundTrip()
	v.nodes, err = kube.List[*corev1.Node](ctx, c.api.Client, kube.NodesPath)
	if err != nil {
		return v, err
	}
	c.probes.follow(ctx, v.nodes, v.self, c.boot.Reached)
	if err := c.readAroundLosses(ctx, &v); err != nil {
		return v, err
	}
	v.apiservers = map[string]string{}
	err = kube.Each(ctx, c.api.Client, apiserverLeasesPath, func(l kube.Lease) {
		host := strings.ToLower(l.Meta.Labels[kube.HostnameLabel])
		v.apiservers[host] = max(v.apiservers[host], l.Spec.Renewed)
	})
	if err != nil {
		return v, err
	}
	v.renewed = map[string]string{}
	err = kube.Each(ctx, c.api.Client, nodeLeasesPath,
		func(l kube.Lease) { v.renewed[l.Meta.Name] = l.Spec.Renewed })
	v.at = time.Now()
	return v, err
}

// readAroundLosses reads nothing while no node is lost.
func (c *controller) readAroundLosses(ctx context.Context, v *view) (err error) {
	api := c.api.Client
	leftOver := c.leftOver.latest()
	concerned := slices.DeleteFunc(slices.Clone(v.nodes),
		func(n *corev1.Node) bool { return !isConcerned(n) })
	if len(concerned) == 0 && len(leftOver) == 0 && !c.plan.wantsCensus {
		return nil
	}
	// These come before the other pods, so that the view has each one's old pod.
	if v.standIns, err = readStandIns(ctx, api); err != nil {
		return err
	}
	if c.plan.wantsSlices { // this large read may fail for ever, and the rest must go on without it
		v.hasSlices = true
		v.slices, err = kube.List[*discoveryv1.EndpointSlice](ctx, api, kube.AllSlicesPath)
		c.errors.note("reading the EndpointSlices", err)
	}
	for _, n := range concerned {
		pods, err := kube.List[*corev1.Pod](ctx, api, kube.ActivePodsPath+",spec.nodeName="+n.Name)
		if err != nil {
			return err
		}
		v.pods = append(v.pods, pods...)
	}
	v.leaders, err = c.leaders.read(ctx, api, "")
	c.errors.note("listing the leader Leases", err) // they also expire by themselves
	return nil
}

func readCensus(ctx context.Context, api *kube.Client) (c census, err error) {
	c.at = time.Now()
	c.pods, err = placement.ReadPods(ctx, api)
	return c, err
}

func readStandIns(ctx context.Context, api *kube.Client) ([]*corev1.Pod, error) {
	pods, err := kube.List[*corev1.Pod](ctx, api, standInsPath)
	return slices.DeleteFunc(pods, func(p *corev1.Pod) bool { return !placement.IsStandIn(p) }), err
}

func readLeftOver(ctx context.Context, api *kube.Client) ([]*corev1.Pod, error) {
	standIns, err := readStandIns(ctx, api)
	return slices.DeleteFunc(standIns, kube.IsTerminating), err
}

// background is a read that takes seconds in a large cluster, and so runs beside the loop.
type background[T *placement.Catalog | census | Etcd | []*corev1.Pod] struct {
	what string
	read func(context.Context, *kube.Client) (T, error)

	mu      sync.Mutex
	value   T // the zero value after a failure, and while it is not wanted
	reading bool
	endedAt time.Time
	took    time.Duration
}

func (b *background[T]) latest() T {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.value
}

// refresh starts a read if one is due. It keeps the API busy for a fifth of the time at most.
func (b *background[T]) refresh(ctx context.Context, c *controller, wanted bool,
	interval time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !wanted {
		b.value = *new(T)
		b.endedAt = time.Time{}
	}
	if !wanted || b.reading || time.Since(b.endedAt) < max(interval, 4*b.took) {
		return
	}
	b.reading = true
	api := c.api.Fork()
	c.workers.Go(func() {
		defer api.Close()
		began := time.Now()
		value, err := b.read(ctx, api)
		c.errors.note(b.what, err)
		b.mu.Lock()
		defer b.mu.Unlock()
		b.reading = false
		b.endedAt = time.Now()
		b.value = value
		b.took = time.Since(began)
		if err != nil { // its time may be that of an outage
			b.value = *new(T)
			b.took = 0
		}
	})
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
	for wait := time.Second; clock.Sleep(ctx, wait); {
		began := time.Now()
		_, err := w.read(ctx, &own, "&resourceVersion=0")
		log.note("reading the leader Leases", err)
		wait = max(time.Second, 4*time.Since(began)) // a cluster may have thousands of Leases
	}
}

func (w *leaderWatch) read(ctx context.Context, api *kube.Client,
	query string) (leaders []leaderLease, err error) {
	all, err := kube.List[*coordinationv1.Lease](ctx, api, otherLeasesPath+query)
	if err != nil {
		return nil, err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	before := w.seen
	w.seen = map[string]suspicion.Tracked{}
	for _, l := range all {
		if name := kube.NameOf(l); holderOf(l) != "" {
			w.seen[name] = before[name].Observe(l.ResourceVersion, time.Now())
			leaders = append(leaders, leaderLease{l, w.seen[name].Since})
		}
	}
	return leaders, nil
}
