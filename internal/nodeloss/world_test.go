package nodeloss

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/types"

	"twok/internal/kube"
	"twok/internal/nodeloss/placement"
)

// This file simulates time and machines. world_kubernetes_test.go adds Kubernetes, and
// world_watcher_test.go the watchers, each of whose acts it checks against the invariants.

const (
	tick     = 250 * time.Millisecond
	takeover = 6 * time.Second
)

var (
	wholePair   = Etcd{Voters: [][]string{{"a"}, {"b"}}, Stacked: true}
	threeVoters = Etcd{Voters: [][]string{{"a"}, {"b"}, {"c"}}}
)

// program plays a command. It says whether that succeeds, and when it ends.
type program func(w *world, node string) (bool, time.Duration)

type world struct {
	rand *rand.Rand
	now  time.Time
	Settings
	etcd            Etcd
	fence, switchOn program
	sluggish        bool // watchers pause between steps
	lies            bool // the fence command may call a running node off

	machines []*machine
	blocked  map[[2]string]bool // probes
	apiAt    time.Time          // the end of an outage of the API
	later    map[time.Time][]func()

	// Views share the API's objects, so each change is made to a copy.
	version    int
	nodes      map[string]*corev1.Node
	pods       []*corev1.Pod // the oldest first
	apps       []app
	catalog    *placement.Catalog
	renewed    map[string]string
	apiservers map[string]string
	slices     []*discoveryv1.EndpointSlice
	leader     *coordinationv1.Lease
	renewedAt  time.Time // of that
	reconciled int       // the version that the controllers have last seen

	acts       map[actKind][]time.Time
	violations []string
	trace      []string // of the acts, for a test that fails
}

type machine struct {
	inPod        bool // its watcher
	name         string
	controlPlane bool
	on, cutOff   bool
	noKubelet    bool
	noAPIServer  bool
	hangs        bool // its disk or its runtime
	boot         int
	running      map[types.UID]time.Time // with a time: the pod is being killed until then
	nextRenewal  time.Time
	unheardFor   time.Duration      // by the node controller
	reached      map[string]bool    // outlasts the watcher
	watcher      *watcher           // nil: none runs
	fencedAt     map[sign]time.Time // the last start of the command in each loss
	proved       map[sign]bool
}

// newWorld has control-plane nodes with these names, and workers whose names begin with w. The node
// a has the leader, and one pod of each app.
func newWorld(seed uint64, names string) *world {
	w := &world{rand: rand.New(rand.NewPCG(seed, 1)), now: time.Unix(1e9, 0), Settings: Defaults(),
		etcd: threeVoters, blocked: map[[2]string]bool{}, later: map[time.Time][]func(){},
		nodes: map[string]*corev1.Node{}, renewed: map[string]string{}, apiservers: map[string]string{},
		acts: map[actKind][]time.Time{}, fence: switchesOff, switchOn: switchesOn}
	w.FenceCommand = "/fence"
	for name := range strings.FieldsSeq(names) {
		w.nodes[name] = nodeNamed(name)
		m := &machine{name: name, controlPlane: kube.IsControlPlane(w.nodes[name]),
			fencedAt: map[sign]time.Time{}, proved: map[sign]bool{}}
		w.machines = append(w.machines, m)
		w.powerOn(m)
	}
	w.deploy()
	return w
}

// started returns a world at rest, which has a fence command.
func started(names string) *world {
	w := newWorld(1, names)
	w.run(25 * time.Second)
	clear(w.acts)
	return w
}

func switchesOff(w *world, node string) (bool, time.Duration) {
	w.after(time.Second, func() { w.powerOff(w.machine(node)) })
	return true, 2 * time.Second
}

func switchesOn(w *world, node string) (bool, time.Duration) {
	w.after(10*time.Second, func() { w.powerOn(w.machine(node)) })
	return true, time.Second
}

func fails(*world, string) (bool, time.Duration) { return false, time.Second }

func (w *world) machine(name string) *machine {
	return w.machines[slices.IndexFunc(w.machines, func(m *machine) bool { return m.name == name })]
}

func (w *world) after(d time.Duration, f func()) {
	at := w.now.Add(max(d.Truncate(tick), tick))
	w.later[at] = append(w.later[at], f)
}

func (w *world) upTo(d time.Duration) time.Duration {
	return time.Duration(w.rand.Int64N(int64(d)))
}

func (w *world) require(holds bool, otherwise ...string) {
	if !holds {
		w.violations = append(w.violations, w.now.UTC().Format("04:05.0 ")+strings.Join(otherwise, " "))
	}
}

func (w *world) powerOn(m *machine) {
	if !m.on {
		m.on = true
		m.boot++
		m.running = map[types.UID]time.Time{}
		m.reached = map[string]bool{}
		m.nextRenewal = w.now.Add(w.upTo(time.Second)) // a moment after it has read its pods
		w.after(w.upTo(3*time.Second), func() { w.startWatcher(m) })
	}
}

func (w *world) powerOff(m *machine) {
	w.goAway(m)
	m.on = false
	m.running = nil
	m.watcher = nil
}

// goAway begins the outage that the loss of a control-plane node causes.
func (w *world) goAway(m *machine) {
	if m.on && !m.cutOff && m.controlPlane {
		w.apiAt = w.now.Add(takeover)
	}
}

func (w *world) cut(m *machine) {
	w.goAway(m)
	m.cutOff = true
}

func (w *world) hasAPI(m *machine) bool {
	serves := func(o *machine) bool { return o.controlPlane && o.on && !o.cutOff }
	return m.on && !m.cutOff && !w.now.Before(w.apiAt) && slices.ContainsFunc(w.machines, serves)
}

func (w *world) run(d time.Duration) {
	for end := w.now.Add(d); w.now.Before(end); {
		w.now = w.now.Add(tick)
		for _, f := range w.later[w.now] {
			f()
		}
		delete(w.later, w.now)
		for _, m := range w.machines {
			w.stepAPIServer(m)
			w.stepKubelet(m)
			w.stepWatcher(m)
		}
		if slices.ContainsFunc(w.machines, w.hasAPI) {
			w.stepControllers()
		}
		w.require(w.lies || len(w.hosts("stateful")) <= 1, "N7: the StatefulSet's pod runs twice")
	}
}

// hosts has a machine's name for each pod of an app that runs there.
func (w *world) hosts(app string) (names []string) {
	for _, m := range w.machines {
		for uid := range m.running {
			if strings.HasPrefix(string(uid), app) {
				names = append(names, m.name)
			}
		}
	}
	return names
}

func (w *world) runs(app, node string) bool { return slices.Contains(w.hosts(app), node) }

func (w *world) kinds() []actKind {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(w.acts)),
		func(kind actKind) bool { return kind == noteSuspicion || kind == noteProgress })
}

func (w *world) count(kinds ...actKind) (n int) {
	for _, kind := range kinds {
		n += len(w.acts[kind])
	}
	return n
}

// calm ends all faults. Afterwards each app must serve, and nothing of a loss may be left (N10).
func (w *world) calm(t *testing.T) {
	t.Helper()
	clear(w.blocked)
	w.fence = fails
	for isPending := true; isPending; { // a command may still switch a node off
		isPending = len(w.later) > 0
		for _, m := range w.machines {
			m.cutOff = false
			m.noKubelet = false
			m.noAPIServer = false
			m.hangs = false
			if m.watcher == nil {
				w.startWatcher(m)
			}
			w.powerOn(m)
		}
		w.run(10 * time.Second)
	}
	w.run(w.FenceTimeout + 20*time.Second)
	for name, n := range w.nodes {
		w.require(len(n.Annotations) == 1 && len(n.Spec.Taints) == 0 && kube.IsNodeReady(n),
			name, "is left with", fmt.Sprint(n.Annotations, n.Spec.Taints))
	}
	for _, p := range w.pods {
		w.require(kube.Serves(p), string(p.UID), "does not serve on", p.Spec.NodeName)
		w.require(!placement.IsStandIn(p), string(p.UID), "is left")
	}
	for _, a := range w.apps {
		w.require(len(w.hosts(a.name)) == 1, a.name, "runs on", fmt.Sprint(w.hosts(a.name)))
	}
	if len(w.violations) > 0 {
		t.Fatal(w.violations[0] + "\n" + strings.Join(w.trace, "\n"))
	}
}
