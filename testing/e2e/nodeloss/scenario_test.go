package nodeloss

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"

	"twok/internal/clock"
	"twok/internal/kube"
	"twok/internal/nodeloss"
	"twok/internal/nodeloss/placement"
	"twok/testing/lab"
	"twok/testing/lab/audit"
)

const (
	pollInterval = 100 * time.Millisecond

	core      = "/api/v1/namespaces/$ID/"
	apps      = "/apis/apps/v1/namespaces/$ID/"
	discovery = "/apis/discovery.k8s.io/v1/namespaces/$ID/"
	leases    = "/apis/coordination.k8s.io/v1/namespaces/$ID/leases"
	admission = "/apis/admissionregistration.k8s.io/v1/"
)

// roleInUse lets the scenario that revokes the role wait for the others.
var roleInUse sync.RWMutex

// scenario is a cluster of its own within the control plane.
type scenario struct {
	testing.TB
	*api
	// id stands for $ID in paths and manifests. It names the namespace, and begins each Node's name.
	id         string
	dir, token string
	port       uint16 // of each machine, for its kubelet and its apiserver
	settings   nodeloss.Settings
	seesAll    bool // the proxy does not confine lists to the namespace
	isUnpaced  bool // the proxy does not delay lists
	etcd       *store
	logger     *zap.Logger
	logs       *observer.ObservedLogs
	running    sync.WaitGroup

	machines  map[string]*machine
	a, b      *machine
	nodes     mirror[*corev1.Node]
	pods      mirror[*corev1.Pod]
	endpoints mirror[*discoveryv1.EndpointSlice]
	deployed  []app
	first     map[string]*corev1.Pod // of each app, before any fault
	journal
}

func newScenario(t testing.TB, workers ...string) *scenario {
	lab.WantKubernetes(t)
	if t, is := t.(*testing.T); is {
		t.Parallel()
	}
	roleInUse.RLock()
	t.Cleanup(roleInUse.RUnlock)
	s := &scenario{TB: t, id: fmt.Sprintf("s%08x", rand.Uint32()), dir: t.TempDir(),
		settings: nodeloss.Defaults(), etcd: &store{state: onlyCopyOn("b")},
		machines: map[string]*machine{}, first: map[string]*corev1.Pod{}}
	s.settings.EvictAfter = 0
	s.settings.FenceTimeout = time.Hour
	s.settings.FenceCommand = s.script("fence")
	sink, logs := observer.New(zap.InfoLevel)
	s.logger = zap.New(sink)
	s.logs = logs
	var err error
	s.api, err = connect()
	s.must(err)
	s.grant()
	t.Cleanup(s.finish)

	s.create("/api/v1/namespaces", "metadata: {name: $ID, labels: {twok/failover: stand-in}}")
	for _, name := range append([]string{"b", "a"}, workers...) {
		s.machines[name] = s.newMachine(name)
	}
	s.a = s.machines["a"]
	s.b = s.machines["b"]
	ctx := t.Context()
	s.running.Go(func() { s.nodes.follow(ctx, s.api, kube.NodesPath+"?labelSelector=scenario="+s.id) })
	s.running.Go(func() { s.pods.follow(ctx, s.api, s.expand(core+"pods?")) })
	s.running.Go(func() { s.endpoints.follow(ctx, s.api, s.expand(discovery+"endpointslices?")) })
	s.running.Go(s.playKubelets)
	s.until("the Nodes exist", func() bool { return len(s.nodes.all()) == len(s.machines) })
	s.create(core+"services", service("shared"))
	s.deploy(app{name: "anchor", kind: "Pod", home: "b"})
	return s
}

func (s *scenario) grant() {
	admin := &kube.Client{Kubeconfig: kubeconfig}
	defer admin.Close()
	s.must(lab.Retry(lab.Context(s), "grant the role", func(ctx context.Context) (err error) {
		s.token, err = nodeloss.Grant(ctx, admin, time.Hour)
		return errors.Join(err, nodeloss.EnsureStandInClass(ctx, admin))
	}))
}

// start waits for the apps, and then for the watchers.
func (s *scenario) start() {
	s.Helper()
	for _, a := range s.deployed {
		s.until(a.name+" serves", func() bool { return len(s.serving(a.name, a.home)) == a.replicas })
		s.first[a.name] = s.serving(a.name, a.home)[0]
	}
	for _, m := range s.machines {
		m.startWatcher()
	}
	for _, m := range s.machines {
		s.until(m.name+" is watched and reached", func() bool {
			return m.state().Watched && (m == s.b || m.silent.Load() || m.isReached())
		})
	}
}

func (s *scenario) finish() {
	for _, m := range s.machines {
		m.killWatcher()
	}
	s.running.Wait()
	log, err := os.ReadFile(filepath.Join(filepath.Dir(kubeconfig), auditLog))
	s.must(err)
	if writes, err := audit.Check(string(log), s.id); err != nil || writes == 0 {
		s.Errorf("the audit of %d writes: %v", writes, err)
	}
	if !s.Failed() {
		return
	}
	for _, e := range s.logs.All() {
		s.Log(e.Time.Format("04:05.0"), e.Message, e.ContextMap())
	}
	for _, m := range s.machines {
		s.Log(m.name, m.node().Annotations, m.node().Spec.Taints)
	}
	for _, p := range s.pods.all() {
		s.Log(p.Name, p.Spec.NodeName, "serves:", kube.Serves(p))
	}
}

func (s *scenario) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func (s *scenario) expand(text string) string { return strings.ReplaceAll(text, "$ID", s.id) }

func (s *scenario) try(method, path, text string) error {
	return s.send(s.Context(), method, s.expand(path), s.expand(text))
}

func (s *scenario) create(path, text string) {
	s.Helper()
	s.must(s.try(http.MethodPost, path+"?fieldValidation=Strict", text))
}

func (s *scenario) patch(path, text string) {
	s.Helper()
	s.must(s.try(http.MethodPatch, path, text))
}

// until is lab.Until at a pace that many scenarios can keep side by side.
func (s *scenario) until(what string, ok func() bool) {
	s.Helper()
	lab.Until(s.TB, what, func() bool { return ok() || !clock.Sleep(s.Context(), pollInterval) })
}

// awaitRefusal waits until the log names a row of the table as the cause.
func (s *scenario) awaitRefusal(m *machine, act, row string) {
	s.Helper()
	s.until(act+" on "+m.name+" is refused as "+row, func() bool {
		return s.logs.FilterField(zap.String("refusal", row)).FilterField(zap.String("refused", act)).
			FilterField(zap.String("node", m.nodeName())).Len() > 0
	})
}

// awaitTidy waits until nothing of a loss is left (N10).
func (s *scenario) awaitTidy() {
	s.Helper()
	for _, m := range s.machines {
		s.until(m.name+" is tidy", func() bool {
			n := m.node()
			return n.Annotations["twok/lost"]+n.Annotations["twok/unreached"] == "" &&
				len(n.Spec.Taints) == 0
		})
	}
	s.until("no pod stands in",
		func() bool { return !slices.ContainsFunc(s.pods.all(), placement.IsStandIn) })
}
