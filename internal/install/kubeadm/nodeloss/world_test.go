package nodeloss

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/resource"

	"twok/internal/install/kubeadm/placement"
	"twok/internal/kube"
	"twok/internal/suspicion"
)

// This file simulates machines with their kubelets and watchers, an API, and those controllers of
// Kubernetes that act on what a watcher writes. It checks the invariants of doc.go at each tick.

const (
	tick     = 250 * time.Millisecond
	takeover = 6 * time.Second
)

type world struct {
	rand *rand.Rand
	now  time.Time
	Settings
	pair     Pair
	fence    func(w *world, node string) (FenceState, time.Duration) // its result, and when
	sluggish bool                                                    // watchers pause between steps

	machines []*machine
	blocked  map[[2]string]bool // probes
	apiAt    time.Time          // the end of an outage of the API
	later    map[time.Time][]func()

	version   int
	nodes     map[string]*kube.Node
	pods      map[string]*kube.Pod
	renewed   map[string]string
	slice     kube.EndpointSlice
	leader    kube.Lease
	renewedAt time.Time // of that

	acts       map[actKind][]time.Time
	fenced     map[string]bool // since the node last wrote
	violations []string
}

type machine struct {
	name         string
	controlPlane bool
	on, cutOff   bool
	noKubelet    bool
	awaySince    time.Time // of the last fault
	boot         int
	running      map[string]time.Time // pods by UID; with a time: they are being killed until then
	nextRenewal  time.Time
	reached      map[string]bool // outlasts the watcher
	watcher      *watcher        // nil: none runs
}

type watcher struct {
	process  string
	reach    map[string]suspicion.Reachability
	commands map[string]command
	history  history
	plan     plan
	seen     suspicion.Tracked // the leader's Lease
	view     *view             // read but for the kubelets' Leases
	queue    []act
}

// newWorld has control-plane nodes with these names, and workers whose names begin with w. The first
// node has the leader, and one pod of each kind.
func newWorld(seed uint64, names string) *world {
	w := &world{rand: rand.New(rand.NewPCG(seed, 1)), now: time.Unix(1e9, 0), Settings: Defaults(),
		blocked: map[[2]string]bool{}, later: map[time.Time][]func(){}, nodes: map[string]*kube.Node{},
		pods: map[string]*kube.Pod{}, renewed: map[string]string{}, acts: map[actKind][]time.Time{},
		fenced: map[string]bool{}}
	for name := range strings.FieldsSeq(names) {
		m := &machine{name: name, controlPlane: name[0] != 'w'}
		n := &kube.Node{Meta: kube.Meta{Name: name, UID: name}.Copy()}
		n.Status.Allocatable = kube.Resources{"pods": resource.MustParse("110")}
		n.Status.Conditions = kube.Conditions{{Type: kube.Ready, Status: kube.True}}
		if m.controlPlane {
			n.Meta.Labels[kube.ControlPlaneLabel] = ""
		}
		w.machines = append(w.machines, m)
		w.nodes[name] = n
		w.powerOn(m)
	}
	first := w.machines[0].name
	for _, kind := range []string{"stateful", "web", "recreate", "pinned"} {
		w.create(kind, first)
	}
	w.slice.Meta = kube.Meta{Name: "web", Labels: map[string]string{kube.SliceManagerLabel: sliceController}}
	w.slice.Endpoints = []kube.Endpoint{{NodeName: first, Target: kube.Reference{UID: w.sortedPods()[0].Meta.UID}}}
	w.leader.Meta.Name = "kube-scheduler"
	w.leader.Spec.Holder = first + ".example_1"
	w.leader.Spec.Seconds = 15
	return w
}

func (w *world) machine(name string) *machine {
	return w.machines[slices.IndexFunc(w.machines, func(m *machine) bool { return m.name == name })]
}

func (w *world) violation(format string, args ...string) {
	w.violations = append(w.violations,
		w.now.UTC().Format("04:05.0 ")+strings.ReplaceAll(format, "%s", strings.Join(args, " ")))
}

func (w *world) touch(m *kube.Meta) {
	w.version++
	m.ResourceVersion = fmt.Sprint(w.version)
}

func (w *world) after(d time.Duration, f func()) {
	at := w.now.Add(max(d.Truncate(tick), tick))
	w.later[at] = append(w.later[at], f)
}

func (w *world) upTo(d time.Duration) time.Duration { return time.Duration(w.rand.Int64N(int64(d))) }

func (w *world) create(kind, node string) {
	p := &kube.Pod{Meta: kube.Meta{Name: kind, UID: fmt.Sprint(kind, "-", w.version),
		Owners: []kube.Reference{{Kind: "ReplicaSet", UID: kind, Controller: true}}}}
	switch kind {
	case "stateful":
		p.Meta.Owners[0].Kind = "StatefulSet"
	case "pinned":
		p.Spec.NodeSelector = map[string]string{"no": "node"}
	}
	p.Spec.NodeName = node
	p.Status.Conditions = kube.Conditions{{Type: kube.Ready, Status: kube.False}}
	w.touch(&p.Meta)
	w.pods[p.Meta.UID] = p
}

var workloads = func() placement.Workloads {
	var set, deployment kube.Workload
	set.Meta.Owners = []kube.Reference{{Kind: "Deployment", UID: "d", Controller: true}}
	deployment.Spec.Strategy.Type = "Recreate"
	return placement.Workloads{"web": {}, "pinned": {}, "recreate": set, "d": deployment}
}()

func (w *world) powerOn(m *machine) {
	if !m.on {
		m.on = true
		m.boot++
		m.running = map[string]time.Time{}
		m.reached = map[string]bool{}
		m.nextRenewal = w.now.Add(w.upTo(time.Second)) // a moment after it has read its pods
		m.watcher = nil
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
	if m.on && !m.cutOff {
		m.awaySince = w.now
		if m.controlPlane {
			w.apiAt = w.now.Add(takeover)
		}
	}
}

func (w *world) cut(m *machine) {
	w.goAway(m)
	m.cutOff = true
}

func (w *world) startWatcher(m *machine) {
	if m.on {
		w.version++
		m.watcher = &watcher{process: fmt.Sprint(w.version),
			reach: map[string]suspicion.Reachability{}, commands: map[string]command{}}
	}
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
			w.stepKubelet(m)
			w.stepWatcher(m)
		}
		if slices.ContainsFunc(w.machines, w.hasAPI) {
			w.stepControllers()
		}
		var runs []string
		for _, m := range w.machines {
			for uid := range m.running {
				if strings.HasPrefix(uid, "stateful") {
					runs = append(runs, m.name)
				}
			}
		}
		if len(runs) > 1 {
			w.violation("the StatefulSet's pod runs on %s", runs...)
		}
	}
}

func (w *world) sortedPods() (pods []*kube.Pod) {
	for _, uid := range slices.Sorted(maps.Keys(w.pods)) {
		pods = append(pods, w.pods[uid])
	}
	return pods
}

func (w *world) setReady(m *kube.Meta, all kube.Conditions, status, reason string) {
	if all[0].Status != status || all[0].Reason != reason {
		all[0].Status, all[0].Reason = status, reason
		w.touch(m)
	}
}

func (w *world) stepKubelet(m *machine) {
	maps.DeleteFunc(m.running, func(_ string, end time.Time) bool { return !end.IsZero() && w.now.After(end) })
	if !w.hasAPI(m) || m.noKubelet {
		return
	}
	n := w.nodes[m.name]
	for uid, end := range m.running {
		if p := w.pods[uid]; (p == nil || p.Meta.IsEnding()) && end.IsZero() {
			m.running[uid] = w.now.Add(5 * time.Second)
		}
	}
	reports := !w.now.Before(m.nextRenewal)
	for _, p := range w.sortedPods() {
		_, runs := m.running[p.Meta.UID]
		switch {
		case p.Spec.NodeName != m.name:
		case p.Meta.IsEnding() && !runs && reports:
			delete(w.pods, p.Meta.UID)
		case p.Meta.IsEnding():
		case !runs && !hasOwnTaint(*n):
			m.running[p.Meta.UID] = time.Time{}
		case runs && reports:
			w.setReady(&p.Meta, p.Status.Conditions, kube.True, "")
		}
	}
	if reports {
		m.nextRenewal = w.now.Add(10 * time.Second)
		w.renewed[m.name] = w.now.String()
		w.fenced[m.name] = false
		w.setReady(&n.Meta, n.Status.Conditions, kube.True, "KubeletReady")
	}
	if isHeldBy(w.leader, *n) && w.now.Sub(w.renewedAt) >= retryPeriod {
		w.renewedAt = w.now
		w.touch(&w.leader.Meta)
	}
}

// stepControllers acts at once, which is the worst case for a StatefulSet.
func (w *world) stepControllers() {
	var fit []string
	for _, m := range w.machines {
		n := w.nodes[m.name]
		if _, has := n.Taint(kube.Unreachable, kube.NoSchedule); has && n.IsReady() {
			n.Spec.Taints = slices.DeleteFunc(n.Spec.Taints, func(t kube.Taint) bool { return t.Key == kube.Unreachable })
			w.touch(&n.Meta)
		}
		if len(n.Spec.Taints) == 0 && w.hasAPI(m) {
			fit = append(fit, m.name)
		}
	}
	exists := map[string]bool{}
	for _, p := range w.sortedPods() {
		n := w.nodes[p.Spec.NodeName]
		if hasOwnTaint(*n) && !p.Meta.IsEnding() {
			p.Meta.Deleted = "now"
			w.touch(&p.Meta)
		}
		if hasOwnTaint(*n) && !n.IsReady() && w.rand.IntN(4) == 0 {
			delete(w.pods, p.Meta.UID)
		}
		exists[p.Meta.Name] = exists[p.Meta.Name] || p.Meta.Name == "stateful" || !p.Meta.IsEnding()
	}
	for _, kind := range []string{"stateful", "web"} {
		if !exists[kind] && len(fit) > 0 {
			w.create(kind, fit[w.rand.IntN(len(fit))])
		}
	}
}

var errSilent = errors.New("no answer")

func (w *world) stepWatcher(m *machine) {
	x := m.watcher
	if x == nil {
		return
	}
	everySecond := w.now.Nanosecond() == 0
	if w.hasAPI(m) && everySecond {
		w.beat(m, false)
	}
	if !m.controlPlane {
		return
	}
	if everySecond {
		x.seen = x.seen.Observe(w.leader.Meta.ResourceVersion, w.now)
		w.probe(m, x)
	}
	switch {
	case w.sluggish && w.rand.IntN(3) == 0:
	case !w.hasAPI(m):
		x.view, x.queue = nil, nil
	case len(x.queue) > 0:
		for len(x.queue) > 0 && (!w.sluggish || w.rand.IntN(3) > 0) {
			w.apply(m, x.queue[0])
			x.queue = x.queue[1:]
		}
	case x.view == nil:
		x.view = w.read(m, x)
	default:
		v := *x.view
		v.renewed, v.at = maps.Clone(w.renewed), w.now
		v.reach, v.commands = maps.Clone(x.reach), maps.Clone(x.commands)
		x.plan, x.history = decide(v, x.history)
		x.view, x.queue = nil, x.plan.acts
	}
}

func (w *world) beat(m *machine, stopped bool) {
	n := w.nodes[m.name]
	if next, due := nextHeartbeat(*n, heartbeat{Boot: fmt.Sprint(m.boot), Stopped: stopped}); due {
		n.Meta.Annotate(heartbeatAnnotation, textOf(next))
		w.touch(&n.Meta)
		w.fenced[m.name] = false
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

func (w *world) read(m *machine, x *watcher) *view {
	v := &view{began: w.now, self: m.name, process: x.process, Settings: w.Settings, pair: w.pair}
	for _, o := range w.machines {
		n := *w.nodes[o.name]
		n.Meta = n.Meta.Copy()
		n.Spec.Taints = slices.Clone(n.Spec.Taints)
		n.Status.Conditions = slices.Clone(n.Status.Conditions)
		v.nodes = append(v.nodes, n)
	}
	for _, stored := range w.sortedPods() {
		p := *stored
		p.Status.Conditions = slices.Clone(p.Status.Conditions)
		v.pods = append(v.pods, p)
	}
	mirror := kube.Pod{Meta: kube.Meta{Labels: map[string]string{"component": w.leader.Meta.Name},
		Annotations: map[string]string{"kubernetes.io/config.mirror": "1"}}}
	mirror.Spec.NodeName = w.machines[0].name
	mirror.Spec.Containers = []kube.Container{{}}
	v.pods = append(v.pods, mirror)
	if x.plan.wantsWorkloads {
		v.workloads = workloads
	}
	if v.triedServices = x.plan.wantsServices; v.triedServices {
		v.services = &services{slices: []kube.EndpointSlice{w.slice}}
		v.services.slices[0].Endpoints = slices.Clone(w.slice.Endpoints)
	}
	x.seen = x.seen.Observe(w.leader.Meta.ResourceVersion, w.now)
	v.leaders = []leaderLease{{w.leader, x.seen.Since}}
	return v
}

// apply does what write has the API do.
func (w *world) apply(by *machine, a act) {
	n, p, m := w.nodes[a.node.Name], w.pods[a.object.UID], w.machine(a.node.Name)
	stored := &n.Meta
	switch a.kind {
	case markPod, restorePod, evictPod, deletePod, forcePod:
		if p == nil {
			return
		}
		stored = &p.Meta
	case withdraw, republish:
		stored = &w.slice.Meta
	case freeLease:
		stored = &w.leader.Meta
	}
	byUID := slices.Contains([]actKind{evictPod, deletePod, forcePod, startFence}, a.kind)
	if !byUID && stored.ResourceVersion != a.object.ResourceVersion {
		return
	}
	w.acts[a.kind] = append(w.acts[a.kind], w.now)
	switch a.kind {
	case startFence:
		w.startFence(by.watcher, m, a.sign)
		return
	case markNode:
		w.setReady(stored, n.Status.Conditions, kube.Unknown, markReason)
	case restoreNode:
		w.setReady(stored, n.Status.Conditions, kube.True, "KubeletReady")
	case markPod:
		w.setReady(stored, p.Status.Conditions, kube.False, markReason)
	case restorePod:
		w.setReady(stored, p.Status.Conditions, kube.True, "")
	case stopScheduling, addTaint, removeTaint:
		n.Spec.Taints = a.taints
	case withdraw, republish:
		w.slice.Endpoints[a.indexes[0]].Conditions.Ready = new(a.kind == republish)
	case freeLease:
		if m.on && w.now.Sub(w.renewedAt) < retryPeriod+renewDeadline && !w.fenced[m.name] {
			w.violation("the Lease is freed while %s may lead", m.name)
		}
		w.leader.Spec.Holder = ""
	case evictPod:
		if p.Meta.Name != "web" || w.EvictAfter == Never {
			w.violation("%s is evicted", p.Meta.Name)
		}
		fallthrough
	case deletePod, forcePod:
		p.Meta.Deleted = "now"
		if a.graceSeconds == 0 {
			delete(w.pods, p.Meta.UID)
		}
	default:
		n.Meta.Annotate(a.annotation, a.text)
	}
	w.touch(stored)
}

func (w *world) startFence(x *watcher, m *machine, s sign) {
	if w.fenced[m.name] && s.Renewed == w.renewed[m.name] {
		w.violation("%s is fenced twice for one loss", m.name)
	}
	w.fenced[m.name] = s.Renewed == w.renewed[m.name]
	x.commands[m.name] = command{sign: s, state: Fencing}
	state, took := w.fence(w, m.name)
	w.after(took, func() {
		if x.commands[m.name].sign == s {
			x.commands[m.name] = command{sign: s, state: state}
		}
	})
}
