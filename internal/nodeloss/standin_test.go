package nodeloss

import (
	"slices"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"twok/internal/daemon"
	"twok/internal/kube"
	"twok/internal/nodeloss/placement"
)

// withStandIn has lost a, whose only app has a stand-in that serves.
func withStandIn(t *testing.T, nodes string) *world {
	t.Helper()
	w := started(nodes)
	w.undeploy("stateful", "recreate", "operated", "pinned", "fragile", "local", "bare", "hostpath")
	w.cut(w.machine("a"))
	if w.run(40 * time.Second); w.standIn() == nil || !kube.Serves(w.standIn()) {
		t.Fatalf("no stand-in serves after %v", w.trace)
	}
	return w
}

func (w *world) standIn() *corev1.Pod {
	for _, p := range w.pods {
		if placement.IsStandIn(p) && !kube.IsTerminating(p) {
			return p
		}
	}
	return nil
}

func (w *world) editSet(edit func(*placement.Workload)) {
	set := w.catalog.Workloads["web"]
	edit(&set)
	w.catalog.Workloads["web"] = set
}

func TestWhenAStandInGoes(t *testing.T) {
	heal := func(w *world) { w.machine("a").cutOff = false }
	for name, c := range map[string]struct {
		change   func(*world)
		from, to float64
	}{
		"the node returns":  {heal, 10, 15},
		"Kubernetes evicts": {func(w *world) { w.terminate(w.pod("web")) }, 10, 25},
		"minReadySeconds": {func(w *world) {
			w.editSet(func(s *placement.Workload) { s.MinReadySeconds = 40 })
			heal(w)
		}, 40, 45},
		"another replica never works": {func(w *world) {
			w.editSet(func(s *placement.Workload) { s.Replicas = 2 })
			heal(w)
		}, 10, 15},
		"the old pod never serves": {func(w *world) {
			w.machine("a").noKubelet = true
			heal(w)
		}, 600, 605},
		"neither pod serves": {func(w *world) {
			w.machine("a").noKubelet = true
			w.machine("b").noKubelet = true
			w.setPodReady(w.standIn(), corev1.ConditionFalse, "")
			heal(w)
		}, 10, 15},
		"the old pod is ready for moments": {func(w *world) {
			heal(w)
			for i := range 6 {
				w.after(time.Duration(10*i+5)*time.Second,
					func() { w.setPodReady(w.pod("web"), corev1.ConditionFalse, "") })
			}
		}, 65, 75},
		"scaled to zero": {func(w *world) {
			w.editSet(func(s *placement.Workload) { s.Replicas = 0 })
		}, 0, 2},
		"the namespace says never": {func(w *world) {
			w.catalog.Namespaces[""].Labels[placement.PolicyLabel] = "never"
		}, 0, 2},
		"the namespace loses its label": {func(w *world) {
			delete(w.catalog.Namespaces[""].Labels, placement.PolicyLabel)
		}, 0, 2},
		"only the old pod asks, and its node returns": {func(w *world) {
			w.editPod(w.pod("web")).Labels[placement.PolicyLabel] = string(placement.StandIn)
			delete(w.catalog.Namespaces[""].Labels, placement.PolicyLabel)
			heal(w)
		}, 10, 15},
		"the old pod says never": {func(w *world) {
			w.editPod(w.pod("web")).Labels[placement.PolicyLabel] = "never"
		}, 0, 2},
		"the template says never": {func(w *world) {
			w.catalog.Workloads["dweb"] = placement.Workload{Policy: placement.Never}
		}, 0, 2},
	} {
		t.Run(name, func(t *testing.T) {
			w := withStandIn(t, "a b")
			w.run(time.Minute)
			w.startWatcher(w.machine("b"))
			w.run(5 * time.Second)
			since := w.now
			c.change(w)
			w.run(time.Duration(c.to+20) * time.Second)
			w.requireFirst(t, removeStandIn, since, c.from, c.to)
			if w.count(addStandIn) != 1 || w.standIn() != nil {
				t.Errorf("%v", w.trace)
			}
		})
	}
}

func TestNeverInATemplateFencesNoNode(t *testing.T) {
	w := started("a b")
	w.undeploy("stateful", "recreate", "operated", "pinned", "fragile", "local", "bare", "hostpath")
	w.catalog.Namespaces[""].Labels[placement.PolicyLabel] = string(placement.Immediate)
	w.cut(w.machine("a"))
	if w.run(40 * time.Second); w.standIn() == nil || w.count(startFence) > 0 {
		t.Fatalf("a stand-in should be all that happens: %v", w.trace)
	}
	w.catalog.Workloads["dweb"] = placement.Workload{Policy: placement.Never}
	if w.run(2 * time.Minute); w.standIn() != nil || w.count(startFence, deletePod) > 0 {
		t.Errorf("%v", w.trace)
	}
}

// The node is back before its pod was marked not ready, and its kubelet is slow.
func TestStandInOutlastsAStatusFromBeforeTheReboot(t *testing.T) {
	w := started("a b")
	w.undeploy("stateful", "recreate", "operated", "pinned", "fragile", "local", "bare", "hostpath")
	a := w.machine("a")
	w.powerOff(a)
	w.run(25 * time.Second)
	a.noKubelet = true
	w.powerOn(a)
	w.run(5 * time.Second)
	ready := &w.editPod(w.pod("web")).Status.Conditions[0]
	ready.Status = corev1.ConditionTrue
	ready.Reason = ""
	if w.run(14 * time.Second); w.standIn() == nil {
		t.Fatalf("no pod serves after %v", w.trace)
	}
	a.noKubelet = false
	if w.run(30 * time.Second); w.standIn() != nil {
		t.Errorf("the stand-in stays after %v", w.trace)
	}
}

func TestWhenAStandInIsTriedAgain(t *testing.T) {
	for name, c := range map[string]struct {
		change func(w *world, p *corev1.Pod)
		within time.Duration // zero: it stays
	}{
		"its kubelet evicts it": {func(_ *world, p *corev1.Pod) { p.Status.Phase = corev1.PodFailed }, 3},
		"it is preempted":       {(*world).terminate, 3},
		"it lacks a sidecar":    {func(_ *world, p *corev1.Pod) { p.Spec.Containers = nil }, 3},
		"it lands on a dead worker": {func(w *world, p *corev1.Pod) {
			p.Spec.NodeName = "w"
			w.powerOff(w.machine("w"))
		}, 8},
		"its worker dies later": {func(w *world, p *corev1.Pod) {
			p.Spec.NodeName = "w"
			p.Status.StartTime = &metav1.Time{}
			w.powerOff(w.machine("w"))
		}, 55},
		"its worker answers, and is not ready": {func(w *world, p *corev1.Pod) {
			p.Spec.NodeName = "w"
			w.machine("w").nextRenewal = w.now.Add(70 * time.Second)
			w.setNodeReady("w", corev1.ConditionFalse)
			w.after(3*time.Second, func() {
				w.require(slices.Contains(placement.OriginOf(w.standIn()).Avoids, "w"), "w is not avoided")
			})
		}, 3},
		"an observer misses its worker": {func(w *world, p *corev1.Pod) {
			p.Spec.NodeName = "w"
			w.Mode = daemon.Observe
			w.blocked[[2]string{"b", "w"}] = true
		}, 0},
		"only the probes of its worker fail": {func(w *world, p *corev1.Pod) {
			p.Spec.NodeName = "w"
			p.Status.StartTime = &metav1.Time{}
			w.blocked[[2]string{"b", "w"}] = true
		}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			w := withStandIn(t, "a b w")
			first := w.editPod(w.standIn())
			c.change(w, first)
			w.run(c.within * time.Second)
			next := w.standIn()
			w.run(time.Minute)
			last := w.standIn()
			if next == nil || last == nil || last.UID != next.UID || !kube.Serves(last) ||
				(last.UID == first.UID) != (c.within == 0) {
				t.Errorf("%v", w.trace)
			}
			w.calm(t)
		})
	}
}

func TestKubeletThatRejectsEachStandIn(t *testing.T) {
	w := withStandIn(t, "a b")
	for range time.Minute / tick {
		if p := w.standIn(); p != nil && !kube.IsDone(p) {
			w.editPod(p).Status.Phase = corev1.PodFailed
		}
		w.run(tick)
	}
	if n := w.count(addStandIn); n < 8 || n > 13 {
		t.Errorf("%d stand-ins in a minute", n)
	}
}

func TestNoStandInWithoutConsent(t *testing.T) {
	w := started("a b")
	w.undeploy("stateful", "recreate")
	w.catalog.Namespaces[""].Labels = nil
	w.cut(w.machine("a"))
	w.run(3 * time.Minute)
	if w.count(addStandIn, startFence, deletePod) != 0 || w.count(markPod) == 0 {
		t.Errorf("%v", w.trace)
	}
	w.calm(t)
}
