package change

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"twok/internal/kube"
	"twok/internal/kubeadm/facts"
)

// flagWorld simulates the watchers and `twok kubeadm remove` of three control-plane nodes. Each
// read and each step takes a tick of its own, and a process may die after any of them.
type flagWorld struct {
	*testing.T
	rand  *rand.Rand
	now   time.Time
	nodes []*flagNode

	apiDown       bool
	inConfig      bool
	configVersion int
	distributed   bool
	turn          *kube.Lease
	steps         map[flagStep]int
	switchesOff   bool // by install --no-endpoints, which leaves the watchers
}

type flagNode struct {
	name       string
	refuses    bool // its apiserver does not start with the flag
	phase      facts.EndpointsPhase
	hasState   bool
	inManifest bool
	readyAt    time.Time
	report     *facts.Report
	rolledBack bool // it has taken the flag out of the configuration

	hasWatcher bool
	settledAt  time.Time
	reads      int
	view       flagView
	version    int // of the configuration, as read
	lease      *kube.Lease
	removal    []RemovalStep // what the running command has left
}

const flagTick = 10 * time.Second

func (w *flagWorld) isReady(n *flagNode) bool {
	return !w.now.Before(n.readyAt) && !(n.refuses && n.inManifest)
}

func (w *flagWorld) othersReady(n *flagNode) (count int) {
	for _, o := range w.nodes {
		if o != n && w.isReady(o) {
			count++
		}
	}
	return count
}

func (w *flagWorld) hasAPI(n *flagNode) bool {
	return !w.apiDown && (w.isReady(n) || w.othersReady(n) > 0)
}

func (w *flagWorld) writeManifest(n *flagNode, on bool) {
	mine := w.turn != nil && w.turn.Spec.Holder == n.name
	if w.isReady(n) && w.hasAPI(n) && (!mine || w.now.Sub(w.turn.Meta.CreationTimestamp.Time) > 2*RestartTimeout) &&
		n.phase != facts.EndpointsFailed {
		w.Fatalf("%s restarts a working apiserver without the turn, which is %+v", n.name, w.turn)
	}
	n.inManifest = on
	n.readyAt = w.now.Add(3 * flagTick)
}

func (w *flagWorld) createTurn(n *flagNode) {
	if w.turn == nil {
		w.turn = &kube.Lease{Meta: metav1.ObjectMeta{CreationTimestamp: metav1.NewTime(w.now)}}
		w.turn.Spec.Holder = n.name
	}
}

func (w *flagWorld) deleteTurn(n *flagNode, read *kube.Lease) {
	if read == nil || w.turn != read {
		return
	}
	if read.Spec.Holder != n.name && w.now.Sub(read.Meta.CreationTimestamp.Time) <= turnExpiry {
		w.Fatalf("%s deletes the turn of %s", n.name, read.Spec.Holder)
	}
	w.turn = nil
}

func (w *flagWorld) stepWatcher(n *flagNode) {
	n.reads++
	switch n.reads {
	case 1:
		n.view = flagView{hasAPI: w.hasAPI(n), inConfig: w.inConfig, distributed: w.distributed}
		n.version = w.configVersion
	case 2:
		w.readNodes(n)
	default:
		n.reads = 0
		if w.hasAPI(n) {
			n.report = &facts.Report{Endpoints: n.phase}
		}
		w.takeStep(n, decideFlag(n.view))
	}
}

func (w *flagWorld) readNodes(n *flagNode) {
	if w.isReady(n) || n.settledAt.IsZero() {
		n.settledAt = w.now
	}
	var c facts.Cluster
	for _, o := range w.nodes {
		summary := facts.ClusterNode{Name: o.name, ControlPlane: true, SliceReady: w.isReady(o)}
		if o.report != nil {
			summary.HasProxy, summary.Report = true, *o.report
		}
		c.Nodes = append(c.Nodes, summary)
	}
	v := &n.view
	v.phase, v.inManifest = n.phase, n.inManifest
	v.settled, v.unsettledFor = w.isReady(n), w.now.Sub(n.settledAt)
	v.hasAPI = v.hasAPI && w.hasAPI(n)
	v.waitsFor = facts.FlagWaitsFor(c, n.name)
	if n.report != nil {
		v.reported = n.report.Endpoints
	}
	n.lease = w.turn
	v.turn = turnOf(w.turn, n.name, w.now)
	v.holdsTurn = w.turn != nil && w.turn.Spec.Holder == n.name
}

func (w *flagWorld) takeStep(n *flagNode, step flagStep) {
	w.steps[step]++
	switch step {
	case addToManifest, removeFromManifest:
		w.writeManifest(n, step == addToManifest)
	case saveOn:
		n.phase = facts.EndpointsOn
	case saveFailed:
		n.phase = facts.EndpointsFailed
	}
	if !w.hasAPI(n) {
		return
	}
	switch step {
	case createTheTurn:
		w.createTurn(n)
	case deleteTheTurn:
		w.deleteTurn(n, n.lease)
	case distribute:
		w.distributed = true
	case addToConfig, removeFromConfig:
		if n.version == w.configVersion {
			w.writeConfig(n, step == addToConfig)
		}
	}
}

func (w *flagWorld) writeConfig(n *flagNode, on bool) {
	for _, o := range w.nodes {
		if on && o.rolledBack && o.phase == facts.EndpointsFailed {
			w.Fatalf("%s puts back the flag that %s has rolled back", n.name, o.name)
		}
	}
	if w.inConfig != on {
		w.inConfig = on
		w.configVersion++
	}
	n.rolledBack = !on
}

// stepRemoval is `remove --yes`. A step that needs the API waits for it.
func (w *flagWorld) stepRemoval(n *flagNode) {
	step := n.removal[0]
	needsAPI := step == RemoveNotes || step == ReleaseService || step == RestoreKubeProxy
	if needsAPI && !w.hasAPI(n) {
		return
	}
	switch step {
	case RemoveWatcher:
		n.hasWatcher = false
	case RemoveNotes:
		n.report = nil
	case TakeFlagOut:
		switch turnOf(w.turn, n.name, w.now) {
		case turnOver:
			w.deleteTurn(n, w.turn)
		case turnFree:
			w.createTurn(n)
		}
		if w.hasAPI(n) && turnOf(w.turn, n.name, w.now) != turnMine {
			return
		}
		w.writeManifest(n, false)
	case ReleaseService:
		if w.turn != nil && w.turn.Spec.Holder == n.name {
			w.deleteTurn(n, w.turn)
		}
		w.writeConfig(n, false)
		n.phase = facts.EndpointsOff
	case DeleteState:
		if n.report != nil || n.inManifest || n.phase != facts.EndpointsOff {
			w.Fatalf("%s forgets what is left: %+v", n.name, n)
		}
		n.hasState = false
	}
	n.removal = n.removal[1:]
}

// run lets the nodes act in a random order. With faults, processes die and machines reboot.
func (w *flagWorld) run(ticks int, faults, removes bool) {
	for range ticks {
		w.now = w.now.Add(flagTick)
		w.apiDown = faults && w.apiDown != (w.rand.IntN(20) == 0)
		for _, i := range w.rand.Perm(len(w.nodes)) {
			switch n := w.nodes[i]; {
			case faults && w.rand.IntN(40) == 0:
				n.reads, n.settledAt, n.removal = 0, time.Time{}, nil
				if w.rand.IntN(4) == 0 { // for long enough that its turn may expire
					n.readyAt = w.now.Add(time.Duration(w.rand.IntN(100)) * flagTick)
				}
			case faults && w.rand.IntN(3) == 0:
			case len(n.removal) > 0:
				w.stepRemoval(n)
			case removes && w.switchesOff && n.phase != facts.EndpointsOff && n.reads == 0 &&
				w.hasAPI(n) && w.rand.IntN(10) == 0:
				n.report = &facts.Report{}
				n.removal = DecideSwitchOff(n.phase, n.inManifest)
			case removes && !w.switchesOff && n.hasState && n.reads == 0 && w.rand.IntN(10) == 0:
				n.removal = DecideRemoval(n.phase, n.inManifest, w.hasAPI(n))
			case n.hasWatcher:
				w.stepWatcher(n)
			}
		}
	}
}

func TestFlagWithCrashes(t *testing.T) {
	steps := map[flagStep]int{}
	for seed := range uint64(600) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			w := &flagWorld{T: t, rand: rand.New(rand.NewPCG(seed, 2)), now: time.Unix(1e9, 0), steps: steps}
			for i, name := range []string{"a", "b", "c"} {
				w.nodes = append(w.nodes, &flagNode{name: name, refuses: uint64(i) == seed%6,
					phase: facts.EndpointsPublishing, hasState: true, hasWatcher: true})
			}
			w.run(w.rand.IntN(400), true, false)
			if seed%5 > 0 {
				w.run(600, false, false)
				w.expectSettled()
			}
			if w.switchesOff = seed%4 == 0; w.switchesOff {
				w.run(200, true, true)
				w.run(600, false, true)
				for _, n := range w.nodes {
					if n.phase != facts.EndpointsOff || n.inManifest || w.inConfig || w.turn != nil {
						t.Errorf("after --no-endpoints: %+v, in the configuration: %t, %+v", n, w.inConfig, w.turn)
					}
				}
				w.switchesOff = false
			}
			w.run(200, true, true)
			w.run(600, false, true)
			for _, n := range w.nodes {
				if n.hasState || w.inConfig || w.turn != nil {
					t.Errorf("after the removal: %+v, in the configuration: %t, %+v", n, w.inConfig, w.turn)
				}
			}
		})
	}
	for step := range saveFailed + 1 {
		if steps[step] == 0 {
			t.Errorf("no schedule has the step %d", step)
		}
	}
}

// expectSettled wants each apiserver to work, and the flag everywhere unless one has failed with it.
func (w *flagWorld) expectSettled() {
	hasFailed := false
	for _, n := range w.nodes {
		hasFailed = hasFailed || n.phase == facts.EndpointsFailed
		waits := hasFailed && n.phase == facts.EndpointsPublishing
		if !w.isReady(n) || n.inManifest != (n.phase == facts.EndpointsOn) || n.phase == facts.EndpointsPublishing && !waits {
			w.Errorf("%+v", n)
		}
	}
	if w.inConfig == hasFailed || w.turn != nil {
		w.Errorf("in the configuration: %t; the turn: %+v", w.inConfig, w.turn)
	}
}

// The second `remove --yes` without an API must not forget what the first has left.
func TestRemovalWithoutAPIKeepsTheState(t *testing.T) {
	for _, step := range DecideRemoval(facts.EndpointsOff, false, false) {
		if step == DeleteState {
			t.Error("the state is deleted")
		}
	}
}
