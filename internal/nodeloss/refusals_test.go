package nodeloss

import (
	"maps"
	"slices"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"twok/internal/daemon"
	"twok/internal/nodeloss/placement"
	"twok/internal/suspicion"
)

// permitted returns a proposal about the lost node a that no row refuses. app may be empty.
func permitted(kind actKind, app string) proposal {
	w := started("a b c")
	w.PowerOnCommand = "/on"
	b := w.machine("b")
	b.watcher.plan = plan{wantsCatalog: true, wantsSlices: true}
	w.editNode("a").Spec.Taints = []corev1.Taint{placement.LostTaint}
	clear(w.editNode("b").Annotations) // so that no peer vouches
	clear(w.editNode("c").Annotations)
	v := w.read(b, b.watcher)
	v.at = w.now
	v.census = census{w.now, w.pods}
	v.reach = b.watcher.reach
	v.reach["a"] = suspicion.Reachability{EverReached: true, Misses: 9}
	r := newRound(*v, history{})
	s := r.subjects[0]
	s.loss = s.nextLoss()
	s.hasLoss = true
	a := act{kind: kind, node: s.Node, object: s.Node}
	if app != "" {
		a.object = w.pod(app)
	}
	if kinds[kind].effect&(needsProof|powersOn) != 0 {
		s.loss.Fence = Off
	}
	if kind == restorePod {
		s.heartbeat.Count++
	}
	a.origin.Set = "web"
	clear(r.sets)
	r.next.terminatingSince[a.object.GetUID()] = w.now.Add(-settleTime)
	return proposal{r, s, a}
}

func causes(p proposal) (names []string) {
	for _, row := range refusals {
		if row.covers(p.a.kind) && row.holds(p) {
			names = append(names, row.name)
		}
	}
	return names
}

func TestEachRefusalIsASoleCause(t *testing.T) {
	const label = placement.PolicyLabel
	cases := map[string]struct {
		kind   actKind
		app    string
		change func(proposal)
	}{
		"off":           {declareLost, "", func(p proposal) { p.Mode = daemon.Off }},
		"observe":       {startFence, "", func(p proposal) { p.Mode = daemon.Observe }},
		"own-node":      {startFence, "", func(p proposal) { p.self = "a" }},
		"not-lost":      {forcePod, "stateful", func(p proposal) { p.s.sign.Renewed = "later" }},
		"reached":       {startFence, "", func(p proposal) { p.s.reach.Misses = 1 }},
		"never-reached": {startFence, "", func(p proposal) { p.s.reach.EverReached = false }},
		"starting": {markPod, "web",
			func(p proposal) { p.s.reach = suspicion.Reachability{Misses: 9, SilentSince: p.at} }},
		"stalled": {startFence, "", func(p proposal) { p.s.loss = loss{sign: p.s.stallSign(), Stalled: true} }},
		"csi-driver": {startFence, "", func(p proposal) {
			p.s.pods[1].Spec.Volumes = []corev1.Volume{
				{VolumeSource: corev1.VolumeSource{CSI: &corev1.CSIVolumeSource{Driver: "replicated"}}}}
		}},
		"exempt":     {freeLease, "", func(p proposal) { p.s.Labels[label] = "never" }},
		"left-alone": {markPod, "web", func(p proposal) { p.a.pod().Labels[label] = "never" }},
		"operator": {markPod, "web", func(p proposal) {
			p.a.pod().Labels["app.kubernetes.io/managed-by"] = "operator"
		}},
		"last-endpoint": {markPod, "web", func(p proposal) { clear(p.dispensable) }},
		"no-command":    {announcePowerOn, "", func(p proposal) { p.PowerOnCommand = "" }},
		"only-once": {addStandIn, "web",
			func(p proposal) { p.a.pod().Spec = appNamed("hostpath").spec }},
		"too-early":    {announceFence, "", func(p proposal) { p.s.answeredAt = p.at }},
		"cordoned":     {startPowerOn, "", func(p proposal) { p.s.Spec.Unschedulable = true }},
		"shut-down":    {addStandIn, "web", func(p proposal) { p.s.heartbeat.Stopped = true }},
		"etcd-unknown": {startFence, "", func(p proposal) { p.etcd = Etcd{} }},
		"maintenance":  {startFence, "", func(p proposal) { p.etcd.Maintenance = true }},
		"spared":       {announceFence, "", func(p proposal) { p.s.loss.Fence = Spared }},
		"enough":       {addStandIn, "web", func(p proposal) { p.replicasOf("web").elsewhere++ }},
		"schedulable": {deletePod, "stateful",
			func(p proposal) { p.propose(p.s, act{kind: stopScheduling}) }},
		"by-hand": {startFence, "",
			func(p proposal) { p.s.Spec.Taints[0].Key = outOfService.Key }},
		"no-gain": {startFence, "", func(p proposal) { p.lost = []string{"a", "b", "c"} }},
		"voter":   {startFence, "", func(p proposal) { p.etcd = wholePair }},
		"false-proof": {startFence, "",
			func(p proposal) { p.s.Annotations[FalseProofAnnotation] = "b" }},
		"no-proof": {addTaint, "", func(p proposal) { p.s.loss.Fence = Void }},
		"cannot-move": {deletePod, "stateful",
			func(p proposal) { p.a.pod().OwnerReferences = nil }},
		"stranded": {deletePod, "stateful", func(p proposal) {
			c := p.subjects[2]
			c.loss = c.nextLoss()
			c.hasLoss = true
		}},
		"not-settled":       {forcePod, "stateful", func(p proposal) { p.began = p.began.Add(-tick) }},
		"would-evict":       {markNode, "", func(p proposal) { p.s.pods[1].Spec.Tolerations = nil }},
		"fence-pending":     {announcePowerOn, "", func(p proposal) { p.s.loss.Pending = true }},
		"stale-apiserver":   {startPowerOn, "", func(p proposal) { p.subjects[2].reach = p.s.reach }},
		"readiness-unknown": {restorePod, "web", func(p proposal) { p.s.heartbeat.Boot = "next" }},
	}
	for name, c := range cases {
		p := permitted(c.kind, c.app)
		if p.refusal() != nil {
			t.Errorf("%s: refused before the change, by %v", name, causes(p))
		}
		if c.change(p); !slices.Equal(causes(p), []string{name}) || p.propose(p.s, p.a) {
			t.Errorf("%s: refused by %v", name, causes(p))
		}
	}
	for _, row := range refusals {
		if _, has := cases[row.name]; !has {
			t.Errorf("the row %s has no case", row.name)
		}
	}
}

func TestZeroViewRefuses(t *testing.T) {
	for _, kind := range append(slices.Collect(maps.Keys(kinds)), "unknown") {
		if kinds[kind].effect == tidies && kind != restorePod {
			continue
		}
		p := proposal{newRound(view{}, history{}), &subject{Node: nodeNamed("a")},
			act{kind: kind, object: &corev1.Pod{}}}
		if p.refusal() == nil {
			t.Errorf("%s passes", kind)
		}
		p.Settings = Settings{Mode: daemon.Enforce, FenceCommand: "/fence", PowerOnCommand: "/on"}
		if p.refusal() == nil && kinds[kind].effect != accuses {
			t.Errorf("%s passes on the settings alone", kind)
		}
	}
}
