package nodeloss

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"twok/internal/kube"
	"twok/internal/nodeloss/placement"
	"twok/internal/suspicion"
)

// This file simulates all of a watcher but decide and nextHeartbeat.

type watcher struct {
	process  string
	reach    map[string]suspicion.Reachability
	commands map[string]command
	history  history
	plan     plan
	census   census
	seen     suspicion.Tracked // the leader's Lease
	view     *view             // read but for the kubelets' Leases
	queue    []act
}

var errSilent = errors.New("no answer")

func (w *world) startWatcher(m *machine) {
	if m.on {
		w.version++
		m.watcher = &watcher{process: fmt.Sprint(w.version),
			reach: map[string]suspicion.Reachability{}, commands: map[string]command{}}
	}
}

func (w *world) stepWatcher(m *machine) {
	x := m.watcher
	if x == nil {
		return
	}
	everySecond := w.now.Nanosecond() == 0
	if w.hasAPI(m) && everySecond && !(m.hangs && isChallenged(w.nodes[m.name])) {
		w.beat(m, false)
	} else if w.hasAPI(m) && everySecond {
		if next, due := hangingHeartbeat(w.nodes[m.name]); due {
			annotateNode(w.editNode(m.name), heartbeatAnnotation, textOf(next))
		}
	}
	if !m.controlPlane {
		return
	}
	if everySecond {
		x.seen = x.seen.Observe(w.leader.ResourceVersion, w.now)
		w.probe(m, x)
	}
	switch {
	case w.sluggish && w.rand.IntN(3) == 0:
	case !w.hasAPI(m):
		x.view = nil
		x.queue = nil
	case len(x.queue) > 0:
		for len(x.queue) > 0 && (!w.sluggish || w.rand.IntN(8) > 0) {
			w.apply(m, x.queue[0])
			x.queue = x.queue[1:]
		}
	case x.view == nil:
		x.view = w.read(m, x)
	default:
		w.finishRound(m, x)
	}
}

func (w *world) finishRound(m *machine, x *watcher) {
	v := *x.view
	v.apiservers = w.apiservers
	v.renewed = w.renewed
	v.at = w.now
	v.reach = x.reach
	v.commands = x.commands
	x.plan, x.history = decide(v, x.history)
	x.view = nil
	for node, c := range x.commands {
		if !c.ended && !slices.Contains(x.plan.commanded, node) {
			x.commands[node] = command{c.run, true, context.Canceled}
		}
	}
	for _, a := range x.plan.acts {
		isTaken := slices.ContainsFunc(x.queue, func(o act) bool { return o.target() == a.target() })
		if a.run.effect != 0 {
			w.startCommand(m, a)
		} else if a.kind == disconnect {
			w.record(m, a)
		} else if !isTaken {
			x.queue = append(x.queue, a)
		}
	}
	// The writes run side by side.
	w.rand.Shuffle(len(x.queue), func(i, j int) { x.queue[i], x.queue[j] = x.queue[j], x.queue[i] })
	if !x.plan.wantsCensus {
		x.census = census{}
	} else if w.now.Sub(x.census.at) >= quickRefresh {
		x.census = census{w.now, slices.Clone(w.pods)}
	}
}

func (w *world) beat(m *machine, stopped bool) {
	own := heartbeat{Boot: fmt.Sprint(m.boot), Stopped: stopped, Mode: w.Mode, StandIns: true,
		MayBeDown: m.inPod}
	if next, due := nextHeartbeat(w.nodes[m.name], own); due {
		annotateNode(w.editNode(m.name), heartbeatAnnotation, textOf(next))
	}
}

func (w *world) probe(m *machine, x *watcher) {
	for _, o := range w.machines {
		var err error
		silent := !o.on || o.cutOff || m.cutOff || o.noKubelet && !o.controlPlane
		if silent || w.blocked[[2]string{m.name, o.name}] {
			err = errSilent
		}
		m.reached[o.name] = m.reached[o.name] || err == nil
		if r := x.reach[o.name].After(err, w.now); o != m {
			r.EverReached = m.reached[o.name]
			x.reach[o.name] = r
		}
	}
}

var mirrorPod = schedulerPod()

func (w *world) read(m *machine, x *watcher) *view {
	v := &view{began: w.now, self: m.name, process: x.process, Settings: w.Settings,
		census: x.census, pods: []*corev1.Pod{mirrorPod}}
	for _, o := range w.machines {
		v.nodes = append(v.nodes, w.nodes[o.name])
		isRead := isConcerned(w.nodes[o.name])
		for _, p := range w.pods {
			if p.Spec.NodeName == o.name && isRead {
				v.pods = append(v.pods, p)
			}
		}
	}
	v.standIns = slices.DeleteFunc(slices.Clone(w.pods),
		func(p *corev1.Pod) bool { return !placement.IsStandIn(p) })
	if x.plan.wantsCatalog {
		v.catalog = w.catalog
		v.etcd = w.etcd
	}
	if x.plan.wantsSlices {
		v.hasSlices = true
		v.slices = slices.Clone(w.slices)
	}
	x.seen = x.seen.Observe(w.leader.ResourceVersion, w.now)
	v.leaders = []leaderLease{{w.leader, x.seen.Since}}
	return v
}

// isCurrent is the precondition of each write (N2).
func (w *world) isCurrent(o metav1.Object) bool {
	switch o := o.(type) {
	case *corev1.Pod:
		return slices.Contains(w.pods, o)
	case *discoveryv1.EndpointSlice:
		return slices.Contains(w.slices, o)
	}
	return o == w.leader || o == w.nodes[o.GetName()]
}

// apply does what write has the API do.
func (w *world) apply(by *machine, a act) {
	exists := slices.ContainsFunc(w.pods, func(p *corev1.Pod) bool { return p.Name == a.standIn })
	if exists || a.kind != addStandIn && !w.isCurrent(a.object) {
		return
	}
	w.record(by, a)
	switch p := a.pod(); a.kind {
	case markNode:
		w.setNodeReady(a.node.Name, corev1.ConditionUnknown)
	case markPod:
		w.setPodReady(p, corev1.ConditionFalse, markReason)
	case restorePod:
		w.setPodReady(p, corev1.ConditionTrue, "")
	case stopScheduling, addTaint, removeTaint:
		w.editNode(a.node.Name).Spec.Taints = a.taints
	case withdraw, republish:
		at := slices.Index(w.slices, a.object.(*discoveryv1.EndpointSlice))
		w.slices[at] = w.slices[at].DeepCopy()
		for _, i := range a.indexes {
			w.slices[at].Endpoints[i].Conditions.Ready = new(a.kind == republish)
		}
	case freeLease:
		w.editLeader().Spec.HolderIdentity = nil
	case addStandIn:
		w.createStandIn(a)
	case removeStandIn, deletePod:
		w.terminate(p)
	case forcePod:
		w.removePods(func(o *corev1.Pod) bool { return o == p })
	default:
		for key, text := range a.annotations {
			annotateNode(w.editNode(a.node.Name), key, text)
		}
	}
}

// record checks an act that takes effect.
func (w *world) record(by *machine, a act) {
	w.acts[a.kind] = append(w.acts[a.kind], w.now)
	w.trace = append(w.trace, fmt.Sprintf("%s %s: %s %s on %s", w.now.UTC().Format("04:05.0"),
		by.name, a.kind, a.object.GetUID(), a.node.Name))
	m := w.machine(a.node.Name)
	l, _ := noteOf[loss](a.node, lossAnnotation)
	require := func(holds bool, otherwise string) {
		w.require(holds, string(a.kind), string(a.object.GetUID()), "on", m.name, otherwise)
	}
	require(by != m || kinds[a.kind].effect == tidies, "by its own watcher")
	switch p := a.pod(); a.kind {
	case markPod:
		require(m.proved[l.sign] || p.Name != "operated" && p.Name != "local", "without proof (N3)")
	case markNode, stopScheduling, addTaint:
		require(m.proved[l.sign], "without proof (N3)")
	case freeLease:
		require(w.now.Sub(w.renewedAt) >= retryPeriod+renewDeadline, "while it may lead (N3)")
	case addStandIn:
		require(slices.Contains([]string{"web", "pinned", "fragile"}, p.Name), "may not run twice")
		require(l.Fence != Spared, "after it has left by plan (N4)")
	case removeStandIn:
		require(strings.Contains(string(p.UID), "-stand-in-"), "is not twok's (N4)")
	case deletePod:
		require(appNamed(p.Name).moves, "cannot move (N5)")
		require(m.proved[l.sign], "without proof (N7)")
	case forcePod:
		require(m.proved[l.sign], "without proof (N7)")
		require(kube.IsTerminating(p) && w.now.Sub(p.DeletionTimestamp.Time) >= 2*time.Second,
			"too early (N7)")
	case restorePod:
		h, _ := noteOf[heartbeat](a.node, heartbeatAnnotation)
		require(h.Boot == l.Boot && h.Count > l.Count, "without an answer from the same boot (N8)")
	case startFence:
		require(!l.Stalled && by.reached[m.name], "was not seen to fall silent (N5)")
		require(w.now.Sub(m.fencedAt[l.sign]) >= firstRetry, "without a back-off (N5)")
		m.fencedAt[l.sign] = w.now
	}
}

func (w *world) startCommand(by *machine, a act) {
	w.record(by, a)
	play := w.fence
	if a.kind == startPowerOn {
		play = w.switchOn
	}
	results := by.watcher.commands
	results[a.node.Name] = command{run: a.run}
	succeeds, took := play(w, a.node.Name)
	w.after(took, func() {
		result := command{run: a.run, ended: true}
		if !succeeds {
			result.err = errSilent
		} else if a.kind == startFence {
			w.machine(a.node.Name).proved[a.run.sign] = true
		}
		if results[a.node.Name] == (command{run: a.run}) {
			results[a.node.Name] = result
		}
	})
}
