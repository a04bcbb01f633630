package nodeloss

import (
	"errors"
	"fmt"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"twok/internal/daemon"
)

// N3 to N6. In each of these cases the StatefulSet's pod stays.
func TestWithoutProof(t *testing.T) {
	slowOnce := func(w *world, _ string) (bool, time.Duration) {
		w.fence = fails
		return true, 20 * time.Second
	}
	for name, c := range map[string]struct {
		prepare  func(*world)
		fences   int
		want     FenceState
		replaces bool
	}{
		"no command": {func(w *world) { w.FenceCommand = "" }, 0, NotFenced, true},
		"never": {func(w *world) {
			w.FenceCommand = ""
			w.EvictAfter = Never
		}, 0, NotFenced, false},
		"an observer":     {func(w *world) { w.Mode = daemon.Observe }, 0, NotFenced, false},
		"no pod gains":    {func(w *world) { w.undeploy("stateful", "recreate") }, 0, NotFenced, true},
		"an unknown etcd": {func(w *world) { w.etcd = Etcd{} }, 0, NotFenced, false},
		"a whole pair":    {func(w *world) { w.etcd = wholePair }, 0, NotFenced, true},
		"a hand-over":     {func(w *world) { w.etcd.Maintenance = true }, 0, Spared, false},
		"a cordon": {func(w *world) {
			w.editNode("a").Spec.Unschedulable = true
		}, 0, Spared, false},
		"a failed command": {func(w *world) { w.fence = fails }, 6, Failed, true},
		"a shutdown": {func(w *world) {
			w.beat(w.machine("a"), true)
			w.machine("a").watcher = nil
		}, 0, Spared, false},
		"a shutdown that only the kubelet has announced": {func(w *world) {
			w.setNodeReady("a", corev1.ConditionFalse)
			w.editNode("a").Status.Conditions[0].Message = "node is shutting down"
			w.EvictAfter = 2 * time.Minute
		}, 0, Spared, false},
		"the watcher is killed": {func(w *world) {
			w.fence = slowOnce
			w.after(25*time.Second, func() { w.startWatcher(w.machine("b")) })
		}, 6, Failed, true},
		"the node answers before the command has ended": {func(w *world) {
			w.fence = slowOnce
			a := w.machine("a")
			w.after(25*time.Second, func() { a.cutOff, a.noKubelet, a.watcher = false, true, nil })
			w.after(28*time.Second, func() { a.cutOff = true })
		}, 6, Failed, true},
	} {
		t.Run(name, func(t *testing.T) {
			w := started("a b")
			c.prepare(w)
			w.cut(w.machine("a"))
			w.run(5 * time.Minute)
			state := StateOf(w.nodes["a"])
			if !state.Lost || state.Fence != c.want || w.count(startFence) != c.fences {
				t.Errorf("%+v after %d fences", state, w.count(startFence))
			}
			if w.count(deletePod, addTaint, markNode) > 0 || (w.count(addStandIn) > 0) != c.replaces {
				t.Errorf("%v", w.kinds())
			}
			w.calm(t)
		})
	}
}

// N7: the node boots at each moment after it was switched off, and no probe sees that.
func TestBootAfterTheFence(t *testing.T) {
	for delay := tick; delay < 10*time.Second; delay += tick {
		for seed := range 4 {
			w := started("a b")
			w.run(time.Duration(seed) * tick)
			a := w.machine("a")
			w.fence = func(w *world, _ string) (bool, time.Duration) {
				w.blocked[[2]string{"b", "a"}] = true
				w.after(delay, func() { w.powerOn(a) })
				return true, time.Second
			}
			w.powerOff(a)
			w.run(40 * time.Second)
			if len(w.violations) > 0 {
				t.Fatalf("a boot after %v: %s", delay, w.violations[0])
			}
		}
	}
}

func TestWorkerThatStaysLost(t *testing.T) {
	w := started("a b w")
	w.EvictAfter = 2 * time.Minute
	w.editPod(w.pod("stateful")).Spec.NodeName = "w"
	w.powerOff(w.machine("a"))
	w.powerOff(w.machine("w"))
	w.run(time.Minute)
	w.powerOn(w.machine("a"))
	w.etcd = wholePair
	w.run(2 * time.Minute)
	if state := StateOf(w.nodes["w"]); state.Fence != Off || w.count(startFence) != 1 {
		t.Errorf("%+v after %v", state, w.kinds())
	}
	w.calm(t)
}

// N7: a site has two nodes, and only one has pods that move. Kubernetes takes the other for ready.
func TestSuccessorAvoidsTheOtherLostNode(t *testing.T) {
	for name, c := range map[string]struct {
		host    string
		prepare func(*world)
	}{
		"on the worker":             {"w", func(*world) {}},
		"on the control-plane node": {"a", func(*world) {}},
		"the worker gets no verdict": {"a", func(w *world) {
			w.cut(w.machine("w"))
			w.run(15 * time.Second)
		}},
		"the pod is deleted by hand": {"w", func(w *world) {
			w.after(25*time.Second, func() { w.terminate(w.pod("stateful")) })
		}},
	} {
		for seed := range uint64(8) {
			t.Run(fmt.Sprint(name, " ", seed), func(t *testing.T) {
				w := newWorld(seed, "a b w")
				w.PowerOnCommand = "/on"
				w.undeploy("recreate", "operated")
				w.editPod(w.pod("stateful")).Spec.NodeName = c.host
				w.run(25 * time.Second)
				c.prepare(w)
				w.cut(w.machine("a"))
				w.cut(w.machine("w"))
				w.run(70 * time.Second)
				if !w.runs("stateful", "b") || w.count(startFence) != 1 {
					t.Fatalf("it runs on %v after %d fences", w.hosts("stateful"), w.count(startFence))
				}
				if w.count(deletePod) > 0 && w.acts[addTaint][0].Before(w.acts[deletePod][0]) {
					t.Error("the taint lets Kubernetes delete the pod by force at once")
				}
				w.calm(t)
			})
		}
	}
}

// N7: Kubernetes never marks a node behind a firewall, so a pod waits only for its next write.
func TestSuccessorWaitsForNoNodeThatWrites(t *testing.T) {
	w := started("a b w")
	w.blocked[[2]string{"b", "w"}] = true
	w.cut(w.machine("a"))
	if w.run(40 * time.Second); w.runs("stateful", "a") || len(w.hosts("stateful")) != 1 {
		t.Error(w.kinds())
	}
}

// N7: a watcher that has just started has not read the other nodes' pods yet.
func TestNoForcedDeletionWithoutTheCensus(t *testing.T) {
	p := permitted(forcePod, "stateful")
	p.a.pod().DeletionTimestamp = new(p.a.pod().CreationTimestamp)
	p.cluster = nil
	if p.strandsSuccessor() {
		t.Error("it waits although no other node is down")
	}
	c := p.subjects[2]
	c.loss = c.nextLoss()
	c.hasLoss = true
	if !p.strandsSuccessor() {
		t.Error("it does not wait for a lost node")
	}
}

// A deletion that admission rejects is retried for deletionPatience after the wait has ended.
func TestProofOutlastsTheWait(t *testing.T) {
	p := permitted(announcePowerOn, "")
	p.s.step.Since = p.at.Add(-2 * deletionPatience)
	deletion := act{kind: deletePod, node: p.s.Node, object: p.s.pods[0]}
	p.acts = append(p.acts, deletion)
	p.rejected = map[actKey]error{deletion.key(): errors.New("a webhook is down")}
	if !p.fenceIsOver(p.s) {
		t.Error("the proof is kept without a wait")
	}
	if p.s.heldAt = p.at.Add(-time.Second); p.fenceIsOver(p.s) {
		t.Error("the proof is given up a second after the wait")
	}
}

// N7: a pod waits for no lost node that it cannot be scheduled to.
func TestSuccessorWaitsForNoTaintedNode(t *testing.T) {
	w := started("a b w")
	w.editNode("w").Spec.Taints = []corev1.Taint{{Key: "gpu", Effect: corev1.TaintEffectNoSchedule}}
	w.cut(w.machine("a"))
	w.cut(w.machine("w"))
	if w.run(30 * time.Second); !w.runs("stateful", "b") {
		t.Error(w.kinds())
	}
}

// N5: a command fails and takes effect later, while the link heals at some time.
func TestPowerOnFollowsALateFence(t *testing.T) {
	for late := time.Second; late < time.Minute; late += 8 * time.Second {
		for _, heals := range []time.Duration{tick, 3 * time.Second, 20 * time.Second} {
			t.Run(fmt.Sprint(late, heals), func(t *testing.T) {
				w := started("a b")
				w.PowerOnCommand = "/on"
				a := w.machine("a")
				w.fence = func(w *world, node string) (bool, time.Duration) {
					w.fence = switchesOff
					w.after(late, func() { w.powerOff(a) })
					w.after(heals, func() { a.cutOff = false })
					return fails(w, node)
				}
				w.cut(a)
				if w.run(4 * time.Minute); !a.on || !w.runs("stateful", "b") {
					t.Errorf("on: %t, after %v", a.on, w.kinds())
				}
				w.calm(t)
			})
		}
	}
}

// N10.
func TestRestartAtAnyMoment(t *testing.T) {
	for at := time.Second; at < 30*time.Second; at += 3 * tick {
		t.Run(at.String(), func(t *testing.T) {
			w := started("a b")
			w.PowerOnCommand = "/on"
			w.powerOff(w.machine("a"))
			w.after(at, func() { w.startWatcher(w.machine("b")) })
			if w.run(150 * time.Second); !w.machine("a").on || !w.runs("stateful", "b") {
				t.Errorf("%+v after %v", StateOf(w.nodes["a"]), w.kinds())
			}
			w.calm(t)
		})
	}
}

func TestFalseProof(t *testing.T) {
	w := started("a b")
	w.lies = true
	w.fence = func(*world, string) (bool, time.Duration) { return true, time.Second }
	w.cut(w.machine("a"))
	w.run(30 * time.Second)
	w.machine("a").cutOff = false
	w.run(time.Minute)
	if w.nodes["a"].Annotations[FalseProofAnnotation] != "b" || w.count(noteFalseProof) != 1 {
		t.Errorf("%v after %v", w.nodes["a"].Annotations, w.kinds())
	}
	annotateNode(w.editNode("a"), FalseProofAnnotation, "")
	w.calm(t)
}

func TestCordonEndsARunningCommand(t *testing.T) {
	w := started("a b")
	w.fence = func(w *world, node string) (bool, time.Duration) {
		w.editNode(node).Spec.Unschedulable = true
		return true, 20 * time.Second
	}
	w.cut(w.machine("a"))
	if w.run(time.Minute); StateOf(w.nodes["a"]).Fence != Failed || w.count(startFence) != 1 {
		t.Errorf("%+v after %v", StateOf(w.nodes["a"]), w.kinds())
	}
}

// N5: b has room for one pod, which a stand-in takes.
func TestNoFenceForRoomThatIsTaken(t *testing.T) {
	w := started("a b")
	w.editNode("b").Status.Allocatable = corev1.ResourceList{"pods": resource.MustParse("1")}
	w.cut(w.machine("a"))
	if w.run(time.Minute); w.count(announceFence) > 0 || !w.runs("web", "b") {
		t.Error(w.kinds())
	}
}
