package nodeloss

import (
	"flag"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"twok/internal/kube"
)

var schedules = flag.Int("schedules", 60, "of TestRandomFaults")

func switchesOff(w *world, node string) (FenceState, time.Duration) {
	w.after(time.Second, func() { w.powerOff(w.machine(node)) })
	return Off, 2 * time.Second
}

// started returns a world at rest, which has a fence command.
func started(names string) *world {
	w := newWorld(1, names)
	w.FenceCommand = "/fence"
	w.fence = switchesOff
	w.run(25 * time.Second)
	clear(w.acts)
	return w
}

func (w *world) kinds() []actKind {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(w.acts)),
		func(kind actKind) bool { return kind == noteSuspicion || kind == noteProgress })
}

// calm ends all faults. Nothing of a loss may be left afterwards.
func (w *world) calm(t *testing.T) {
	t.Helper()
	clear(w.blocked)
	w.fence = func(*world, string) (FenceState, time.Duration) { return Failed, 0 }
	for range 2 { // a command that is under way may switch a node off
		for _, m := range w.machines {
			m.cutOff, m.noKubelet = false, false
			if m.on && m.watcher == nil {
				w.startWatcher(m)
			}
			w.powerOn(m)
		}
		w.run(45 * time.Second)
	}
	for name, n := range w.nodes {
		if len(n.Meta.Annotations) != 1 || len(n.Spec.Taints) > 0 || !n.IsReady() {
			w.violation("%s is left on", name, fmt.Sprint(n.Meta.Annotations, n.Spec.Taints))
		}
	}
	if len(w.violations) > 0 {
		t.Fatal(w.violations[0])
	}
}

func (w *world) runs(kind, node string) bool {
	return slices.ContainsFunc(w.sortedPods(), func(p *kube.Pod) bool {
		_, runs := w.machine(node).running[p.Meta.UID]
		return p.Meta.Name == kind && runs
	})
}

func TestLossOfANode(t *testing.T) {
	w := started("a b")
	fault := w.now
	w.powerOff(w.machine("a"))
	w.run(time.Minute)
	for kind, by := range map[actKind][2]float64{
		declareLost: {8, 10}, markPod: {8, 12}, withdraw: {8, 13}, freeLease: {11, 15},
		evictPod: {15, 18}, startFence: {15, 18}, addTaint: {19, 25},
	} {
		if len(w.acts[kind]) == 0 {
			t.Fatalf("no %s among %v", kind, w.kinds())
		}
		if after := w.acts[kind][0].Sub(fault).Seconds(); after < by[0] || after > by[1] {
			t.Errorf("%s after %v s, want %v", kind, after, by)
		}
	}
	if len(w.acts[evictPod]) != 1 || !w.runs("web", "b") || !w.runs("stateful", "b") {
		t.Errorf("%d evictions, and b runs %v", len(w.acts[evictPod]), w.machine("b").running)
	}
	w.calm(t)
	clear(w.acts)
	if w.run(time.Minute); len(w.acts) > 0 {
		t.Errorf("at rest: %v", w.acts)
	}
}

// Invariant 1, and those of package suspicion.
func TestWhatLosesNoNode(t *testing.T) {
	for name, fault := range map[string]func(*world){
		"an outage of the API": func(w *world) { w.apiAt = w.now.Add(time.Minute) },
		"a partial partition":  func(w *world) { w.blocked[[2]string{"b", "a"}] = true },
		"the same, without a watcher there": func(w *world) {
			w.blocked[[2]string{"b", "a"}] = true
			w.machine("a").watcher = nil
		},
		"the same, and its kubelet is stopped": func(w *world) {
			w.blocked[[2]string{"b", "a"}] = true
			w.machine("a").watcher = nil
			w.machine("a").noKubelet = true
		},
		"a new firewall": func(w *world) {
			w.blocked[[2]string{"b", "a"}] = true
			w.blocked[[2]string{"c", "a"}] = true
		},
		"a stopped kubelet":   func(w *world) { w.machine("a").noKubelet = true },
		"a worker dies alone": func(w *world) { w.powerOff(w.machine("w")) },
		"a short break": func(w *world) {
			w.machine("a").cutOff = true
			w.after(4*time.Second, func() { w.machine("a").cutOff = false })
		},
		"a restart of the cluster, with a late node": func(w *world) {
			for i, m := range w.machines {
				w.after(time.Duration(i)*time.Second, func() { w.powerOff(m) })
				if i > 0 {
					w.after(20*time.Second, func() { w.powerOn(m) })
				}
			}
		},
		"a firewall that never let the probe through": func(w *world) {
			for _, name := range []string{"b", "c"} {
				w.blocked[[2]string{name, "a"}] = true
				w.machine(name).reached = map[string]bool{}
				w.startWatcher(w.machine(name))
			}
			w.after(10*time.Second, func() { w.powerOff(w.machine("a")) })
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := started("a b c w")
			fault(w)
			if w.run(2 * time.Minute); len(w.kinds()) > 0 {
				t.Errorf("%v", w.kinds())
			}
			w.calm(t)
		})
	}
}

func TestWorkersOfALostSite(t *testing.T) {
	w := started("a b c w1 w2 w3")
	w.powerOff(w.machine("w1"))
	w.run(time.Minute)
	w.powerOff(w.machine("a"))
	w.after(3*time.Second, func() { w.powerOff(w.machine("w2")) })
	w.run(time.Minute)
	for name, n := range w.nodes {
		if want := name == "a" || name == "w2"; StateOf(*n).Lost != want || hasOwnTaint(*n) != want {
			t.Errorf("%s: %+v", name, StateOf(*n))
		}
	}
	w.calm(t)
}

// A node that is back sooner loses no pod, and need not wait for its kubelet's next report.
func TestBlip(t *testing.T) {
	w := started("a b")
	a := w.machine("a")
	w.cut(a)
	w.run(13 * time.Second)
	a.cutOff = false
	a.nextRenewal = w.now.Add(10 * time.Second)
	a.watcher = nil // it has no API yet
	w.run(4 * time.Second)
	if len(w.acts[withdraw]) != 1 || !w.slice.Endpoints[0].IsReady() {
		t.Errorf("the endpoint is not back, after %v", w.kinds())
	}
	for _, p := range w.sortedPods() {
		if !p.IsReady() || p.Meta.IsEnding() || !w.nodes["a"].IsReady() || len(w.acts[markPod]) != 4 {
			t.Errorf("%s is not ready again, after %v", p.Meta.Name, w.kinds())
		}
	}
	w.calm(t)
}

// Invariants 4 and 5. In each of these cases the StatefulSet's pod stays untouched.
func TestWithoutProof(t *testing.T) {
	ends := func(state FenceState, after time.Duration) func(*world) {
		return func(w *world) {
			w.fence = func(*world, string) (FenceState, time.Duration) { return state, after }
		}
	}
	for name, c := range map[string]struct {
		prepare func(*world)
		fences  int
		want    FenceState
	}{
		"no command":       {func(w *world) { w.FenceCommand = "" }, 0, NotFenced},
		"never":            {func(w *world) { w.FenceCommand, w.EvictAfter = "", Never }, 0, NotFenced},
		"an unsure agent":  {func(w *world) { w.pair = PairUnsure }, 0, NotFenced},
		"a whole pair":     {func(w *world) { w.pair = PairWhole }, 0, NotFenced},
		"a hand-over":      {func(w *world) { w.pair = PairByPlan }, 0, Spared},
		"a cordon":         {func(w *world) { w.nodes["a"].Spec.Unschedulable = true }, 0, Spared},
		"a failed command": {ends(Failed, time.Second), 1, Failed},
		"a shutdown": {func(w *world) {
			w.beat(w.machine("a"), true)
			w.machine("a").watcher = nil
		}, 0, Spared},
		"a shutdown that only the kubelet has announced": {func(w *world) {
			ready := &w.nodes["a"].Status.Conditions[0]
			ready.Status, ready.Message = kube.False, "node is shutting down"
			w.EvictAfter = 2 * time.Minute
			w.after(50*time.Second, func() { ready.Status, ready.Message = kube.Unknown, "" })
		}, 0, Spared},
		"the watcher is killed": {func(w *world) {
			ends(Off, 20*time.Second)(w)
			w.after(25*time.Second, func() { w.startWatcher(w.machine("b")) })
		}, 1, Failed},
		"the node answers before the command has ended": {func(w *world) {
			ends(Off, 20*time.Second)(w)
			a := w.machine("a")
			w.after(25*time.Second, func() { a.cutOff, a.noKubelet, a.watcher = false, true, nil })
			w.after(28*time.Second, func() { a.cutOff = true })
		}, 1, Void},
	} {
		t.Run(name, func(t *testing.T) {
			w := started("a b")
			c.prepare(w)
			w.cut(w.machine("a"))
			w.run(5 * time.Minute)
			state := StateOf(*w.nodes["a"])
			if !state.Lost || state.Fence != c.want || len(w.acts[startFence]) != c.fences ||
				len(w.acts[deletePod])+len(w.acts[addTaint]) > 0 {
				t.Errorf("%+v after %v", state, w.kinds())
			}
			if evicted := len(w.acts[evictPod]) > 0; evicted == (w.EvictAfter == Never) {
				t.Errorf("%v", w.kinds())
			}
			w.calm(t)
		})
	}
}

// Invariant 6: the node boots at each moment after it was switched off, and no probe sees that.
func TestBootAfterTheFence(t *testing.T) {
	for delay := tick; delay < 10*time.Second; delay += tick {
		for seed := range 4 {
			w := started("a b")
			w.run(time.Duration(seed) * tick)
			a := w.machine("a")
			w.fence = func(w *world, _ string) (FenceState, time.Duration) {
				w.blocked[[2]string{"b", "a"}] = true
				w.after(delay, func() { w.powerOn(a) })
				return Off, time.Second
			}
			w.powerOff(a)
			w.run(40 * time.Second)
			if len(w.violations) > 0 {
				t.Fatalf("a boot after %v: %s", delay, w.violations[0])
			}
		}
	}
}

func TestRandomFaults(t *testing.T) {
	counts := map[actKind]int{}
	for seed := range uint64(*schedules) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			w := newWorld(seed, []string{"a b", "a b w", "a b c w", "a b c d e"}[seed%4])
			w.sluggish = seed%3 > 0
			w.FenceCommand = "/fence"
			w.fence = func(w *world, node string) (FenceState, time.Duration) {
				m, off := w.machine(node), w.upTo(4*time.Second)+tick
				if w.rand.IntN(4) == 0 {
					return Failed, w.upTo(time.Minute)
				}
				w.after(off, func() { w.powerOff(m) })
				w.after(off+tick+w.upTo(20*time.Second), func() { w.powerOn(m) })
				return Off, off + tick + w.upTo(4*time.Second)
			}
			for range 14 {
				w.run(w.upTo(20 * time.Second))
				w.randomFault()
			}
			w.calm(t)
			for kind, times := range w.acts {
				counts[kind] += len(times)
			}
		})
	}
	for kind := range reports {
		if counts[kind] == 0 {
			t.Errorf("no schedule has the act %s", kind)
		}
	}
}

func (w *world) randomFault() {
	m, other := w.machines[w.rand.IntN(len(w.machines))], w.machines[w.rand.IntN(len(w.machines))]
	lasts := w.upTo(time.Minute)
	switch w.rand.IntN(7) {
	case 0:
		w.powerOff(m)
		w.after(lasts, func() { w.powerOn(m) })
	case 1, 2:
		w.cut(m)
		w.after(lasts, func() {
			m.cutOff = false
			if m.nextRenewal.Before(w.now) && len(m.running) > 0 { // its kubelet backs off
				m.nextRenewal = w.now.Add(w.upTo(7 * time.Second))
			}
		})
	case 3:
		w.blocked[[2]string{m.name, other.name}] = true
	case 4: // a shutdown
		if w.hasAPI(m) {
			w.beat(m, true)
		}
		w.powerOff(m)
		w.after(lasts, func() { w.powerOn(m) })
	default:
		for range 3 {
			w.after(w.upTo(30*time.Second), func() { w.startWatcher(m) })
		}
	}
}

func TestWhenAHolderHasGivenUp(t *testing.T) {
	var lease kube.Lease
	lease.Meta.Name = "kube-scheduler"
	lease.Spec.Seconds = 60
	for arg, want := range map[string]time.Duration{
		"--leader-elect=true": 13 * time.Second, "--leader-elect-renew-deadline=40s": time.Minute,
		"--leader-elect-retry-period=9s": time.Minute, "--config=/etc/scheduler.yaml": time.Minute,
	} {
		mirror := kube.Pod{Meta: kube.Meta{Labels: map[string]string{"component": lease.Meta.Name},
			Annotations: map[string]string{"kubernetes.io/config.mirror": "1"}}}
		mirror.Spec.Containers = []kube.Container{{Command: []string{"kube-scheduler", arg}}}
		if got := givesUpAfter(lease, []kube.Pod{mirror}); got != want {
			t.Errorf("%s: %v, want %v", arg, got, want)
		}
	}
	if got := givesUpAfter(lease, nil); got != time.Minute {
		t.Errorf("without its flags: %v", got)
	}
}

// What another program has done to an annotation stops nothing.
func TestDamagedNotes(t *testing.T) {
	w := started("a b")
	for _, key := range []string{heartbeatAnnotation, suspicionsAnnotation, lossAnnotation} {
		w.nodes["a"].Meta.Annotate(key, `{"boot`)
	}
	w.run(5 * time.Second)
	w.powerOff(w.machine("a"))
	if w.run(time.Minute); !w.runs("stateful", "b") {
		t.Errorf("%v", w.kinds())
	}
	w.calm(t)
}

// A peer that is reached, and whose watcher is gone, vouches only for a while.
func TestPeerWithoutWatcher(t *testing.T) {
	w := started("a b c")
	w.machine("c").watcher = nil
	w.powerOff(w.machine("a"))
	if w.run(time.Minute); !w.runs("stateful", "b") && !w.runs("stateful", "c") {
		t.Errorf("%v", w.kinds())
	}
	w.calm(t)
}

// A node that is not reached, and has answered for long, gets the whole time from its last answer.
func TestLateAnswer(t *testing.T) {
	w := started("a b")
	a := w.machine("a")
	w.blocked[[2]string{"b", "a"}] = true
	w.run(time.Minute)
	a.cutOff = true
	w.run(9 * time.Second)
	a.cutOff = false
	if w.run(time.Minute); len(w.acts[evictPod])+len(w.acts[startFence]) > 0 {
		t.Errorf("%v", w.kinds())
	}
	w.calm(t)
}

// A pod whose replacements go to the lost node too is deleted a few times, and holds nothing up.
func TestPodThatReturnsToTheLostNode(t *testing.T) {
	w := started("a b")
	w.powerOff(w.machine("a"))
	for range 4 * 40 {
		isThere := func(p *kube.Pod) bool { return p.Meta.Name == "web" && p.Spec.NodeName == "a" && !p.Meta.IsEnding() }
		if !slices.ContainsFunc(w.sortedPods(), isThere) && !hasOwnTaint(*w.nodes["a"]) {
			w.create("web", "a")
		}
		w.run(tick)
	}
	if len(w.acts[evictPod]) != 1 || !w.runs("stateful", "b") {
		t.Errorf("%d evictions, and %v", len(w.acts[evictPod]), w.kinds())
	}
}

// Such a pod is always pending at a node that is back, and must not keep the taint there.
func TestPendingPodKeepsNoTaint(t *testing.T) {
	var pod kube.Pod
	for phase, want := range map[string]bool{"Pending": true, "Running": false} {
		pod.Status.Phase = phase
		if got := isClean(kube.Node{}, []kube.Pod{pod}); got != want {
			t.Errorf("with a pod in the phase %s: clean is %t", phase, got)
		}
	}
}

func TestWorkerThatStaysLost(t *testing.T) {
	w := started("a b w")
	w.EvictAfter = 2 * time.Minute
	w.powerOff(w.machine("a"))
	w.powerOff(w.machine("w"))
	w.run(time.Minute)
	w.powerOn(w.machine("a"))
	w.pair = PairWhole
	w.run(2 * time.Minute)
	if state := StateOf(*w.nodes["w"]); state.Fence != Off || len(w.acts[startFence]) != 1 {
		t.Errorf("%+v after %v", state, w.kinds())
	}
	w.calm(t)
}
