package check

import (
	"slices"

	corev1 "k8s.io/api/core/v1"

	"twok/internal/daemon"
	"twok/internal/kube"
	"twok/internal/kubeadm/facts"
	"twok/internal/nodeloss"
	"twok/internal/nodeloss/placement"
)

// forecast says what the watchers would do with a pod if its node were lost.
type forecast struct {
	*facts.Facts
	scheduler *placement.Cluster
	// replaced has the cluster after each node's replacements have started. It is filled on demand.
	replaced map[string]*placement.Cluster
	// whyNoStandIn is by node and pod, and is filled likewise.
	whyNoStandIn map[string]map[string]string
}

func forecastOf(f *facts.Facts) forecast {
	return forecast{f, placement.Of(f.Cluster.Objects, f.Survey.Pods, f.Survey.Catalog),
		map[string]*placement.Cluster{}, map[string]map[string]string{}}
}

// watcherOf prefers this node's settings to its heartbeat, which follows them a moment later.
func watcherOf(f *facts.Facts, n *corev1.Node) nodeloss.State {
	state := nodeloss.StateOf(n)
	if n.Name == f.Node.Name {
		state.Watched = state.Watched || f.Watcher.IsPresent()
		state.Mode = f.Loss.Mode
		state.Fences = f.Loss.FenceCommand != ""
		state.PowersOn = f.Loss.PowerOnCommand != ""
	}
	return state
}

func enforces(s nodeloss.State) bool { return s.Mode != daemon.Off && s.Mode != daemon.Observe }
func fences(s nodeloss.State) bool   { return s.Fences }
func powersOn(s nodeloss.State) bool { return s.PowersOn }

// survivorsOf says whether a watcher that outlasts a node would act, and has a property.
func (f forecast) survivorsOf(node string, has func(nodeloss.State) bool) bool {
	return slices.ContainsFunc(f.Cluster.Objects, func(n *corev1.Node) bool {
		w := watcherOf(f.Facts, n)
		return n.Name != node && kube.IsControlPlane(n) && w.Watched && enforces(w) && has(w)
	})
}

func (f forecast) nodeOf(p *corev1.Pod) *corev1.Node {
	for _, n := range f.Cluster.Objects {
		if n.Name == p.Spec.NodeName {
			return n
		}
	}
	return &corev1.Node{}
}

// whyNowhereElse takes the pod's whole zone for lost, unless that has all of the control plane.
func (f forecast) whyNowhereElse(p *corev1.Pod) string {
	zone := f.nodeOf(p).Labels[kube.ZoneLabel]
	isSite := zone != "" && slices.ContainsFunc(f.Cluster.Nodes,
		func(n facts.ClusterNode) bool { return n.ControlPlane && n.Zone != zone })
	gone := func(n *corev1.Node) bool { return isSite && n.Labels[kube.ZoneLabel] == zone }
	node := p.Spec.NodeName
	switch f.Survey.Catalog.TreatmentOf(p).Way {
	case placement.Replaced:
		if f.whyNoStandIn[node] == nil {
			f.whyNoStandIn[node] = f.scheduler.WhyNoStandIns(node, gone)
		}
		return f.whyNoStandIn[node][kube.NameOf(p)]
	case placement.Stays:
		return f.scheduler.WhyNowhereElse(p, gone)
	}
	if f.replaced[node] == nil {
		f.replaced[node] = f.scheduler.AfterReplacing(f.podsOn(node), gone)
	}
	return f.replaced[node].WhyNowhereElse(p, gone)
}

// callsForFence says whether a pod is a reason to fence its node.
func (f forecast) callsForFence(p *corev1.Pod) bool {
	t := f.Survey.Catalog.TreatmentOf(p)
	gains := t.AsksForFence() || t.NeedsFence && f.whyNowhereElse(p) == ""
	return gains && p.Spec.NodeName != "" && !nodeloss.IsExempt(f.nodeOf(p))
}

// movesByFence leaves out a pod that asks for a fence by its label, and stays where it is.
func (f forecast) movesByFence(p *corev1.Pod) bool {
	moves := f.Survey.Catalog.TreatmentOf(p).Way == placement.Moves
	return moves && f.callsForFence(p) && f.whyNowhereElse(p) == ""
}

func (f forecast) podsOn(node string) []*corev1.Pod {
	return slices.DeleteFunc(slices.Clone(f.Survey.Pods),
		func(p *corev1.Pod) bool { return p.Spec.NodeName != node })
}

// undeclaredOn names the CSI drivers that keep a node from being fenced.
func (f forecast) undeclaredOn(node string) []string {
	return f.Survey.Catalog.UndeclaredDrivers(f.podsOn(node))
}

// missingDeclarations names those drivers, of the nodes that a pod would have fenced.
func (f forecast) missingDeclarations() []string {
	var pods []*corev1.Pod
	for _, n := range f.Cluster.Objects {
		there := f.podsOn(n.Name)
		if f.survivorsOf(n.Name, fences) && slices.ContainsFunc(there, f.callsForFence) {
			pods = append(pods, there...)
		}
	}
	if len(pods) == 0 {
		return nil
	}
	return f.Survey.Catalog.UndeclaredDrivers(pods)
}

const ofWorker = "it is on a worker, and moves early only if a control-plane node is lost too"

// whyStays says why a pod would wait for Kubernetes, or nothing. A missing label comes last,
// because it is worth adding only if nothing else is in the way.
func (f forecast) whyStays(p *corev1.Pod) string {
	t := f.Survey.Catalog.TreatmentOf(p)
	nowhere := f.whyNowhereElse(p)
	rejected := f.Survey.Rejected[kube.NameOf(p)]
	switch node := f.nodeOf(p); {
	case t.Way == placement.Stays && !t.LacksLabel:
		return t.Why
	case nowhere != "":
		return nowhere
	case nodeloss.IsExempt(node):
		return "its node has the label " + placement.PolicyLabel
	case node.Spec.Unschedulable:
		return "its node is cordoned"
	case !f.survivorsOf(node.Name, enforces):
		return "no other watcher is in enforce mode"
	case !kube.IsControlPlane(node) && t.Way == placement.Replaced:
		return ofWorker
	case t.Way != placement.Moves && f.Loss.EvictAfter == nodeloss.Never && !t.Immediate:
		return "--evict-after is never"
	case rejected != nil:
		return "its stand-in has not passed a dry run: " + rejected.Error()
	case t.Way != placement.Moves:
		return t.Why
	case !f.callsForFence(p):
		return t.Why
	case !f.survivorsOf(node.Name, fences):
		return t.Why + ", so it needs a fence command"
	case len(f.undeclaredOn(node.Name)) > 0:
		return "a CSI driver is not declared safe for a fence"
	case !kube.IsControlPlane(node):
		return ofWorker
	}
	return ""
}

// stranded are the pods that would be down on a fenced node until a person switches it on.
func (f forecast) stranded() (names []string) {
	staysOff := map[string]bool{}
	for _, p := range f.Survey.Pods {
		if node := p.Spec.NodeName; !staysOff[node] && f.callsForFence(p) {
			staysOff[node] = f.survivorsOf(node, fences) && !f.survivorsOf(node, powersOn)
		}
	}
	for _, p := range f.Survey.Pods {
		t := f.Survey.Catalog.TreatmentOf(p)
		isConcerned := staysOff[p.Spec.NodeName] && !t.OfNode && !kube.IsTerminating(p)
		if isConcerned && (t.Way == placement.Stays || f.whyNowhereElse(p) != "") {
			names = append(names, kube.NameOf(p))
		}
	}
	return names
}
