package placement

import (
	"cmp"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	scheduling "k8s.io/component-helpers/scheduling/corev1"
	"k8s.io/klog/v2"
	"k8s.io/utils/ptr"

	"twok/internal/kube"
)

// PolicyLabel is for a pod, a namespace or a node. A pod's own comes before its namespace's.
const PolicyLabel = "twok/failover"

// Policy is a value of [PolicyLabel].
type Policy string

// The policies. Any other value counts as Never.
const (
	Default   Policy = ""
	Never     Policy = "never"
	StandIn   Policy = "stand-in"
	Immediate Policy = "immediate"
)

// IsValid says whether a person has written the policy correctly.
func (p Policy) IsValid() bool { return p == Never || !p.refuses() }

func (p Policy) refuses() bool { return p != Default && p != StandIn && p != Immediate }

var (
	// LostTaint keeps the successors of deleted pods off a fenced node.
	LostTaint = corev1.Taint{Key: "twok/lost", Effect: corev1.TaintEffectNoSchedule}

	unreachable = corev1.Taint{Key: corev1.TaintNodeUnreachable, Effect: corev1.TaintEffectNoExecute}
	fenced      = corev1.Taint{Key: corev1.TaintNodeOutOfService, Value: "twok",
		Effect: corev1.TaintEffectNoExecute}
)

// Way is how a pod leaves a lost node before Kubernetes evicts it.
type Way int

// The ways.
const (
	Stays    Way = iota
	Replaced     // its owner lets it run twice, so it gets a stand-in
	Moves        // it is deleted when the node is proved off, if another node takes it
)

// Treatment is what may be done to a pod. The zero value allows nothing.
type Treatment struct {
	Way Way
	Why string // for people: why it is not Replaced
	// LacksLabel says that the label StandIn is all that it needs to be Replaced.
	LacksLabel bool
	// Managed says that twok may change the pod at all.
	Managed bool
	// Withdrawn says that it may be marked not ready without proof that its node is off.
	Withdrawn bool
	// Watched says that a controller acts on its readiness, so that only its label withdraws it.
	Watched bool
	// Immediate says that its label asks for a failover at once.
	Immediate bool
	// NeedsFence says that the pod is reason enough for a fence, if another node takes it.
	NeedsFence bool
	// OfNode says that it serves only its own node, as the pod of a DaemonSet does.
	OfNode bool
}

// lineage is what a pod belongs to.
type lineage struct {
	parent, top metav1.OwnerReference
	// direct is the workload that has made the pod, and deployment the one above that.
	direct, deployment Workload
	known, byOperator  bool
}

func isApps(o metav1.OwnerReference) bool { return strings.HasPrefix(o.APIVersion, "apps/") }

func (l lineage) is(kind string) bool { return isApps(l.parent) && l.parent.Kind == kind }

// ParentOf is the pod's controller, or the zero value.
func ParentOf(p *corev1.Pod) metav1.OwnerReference {
	return ptr.Deref(metav1.GetControllerOfNoCopy(p), metav1.OwnerReference{})
}

func (c *Catalog) lineageOf(p *corev1.Pod) lineage {
	l := lineage{parent: ParentOf(p), top: ownerOf(p), known: true, byOperator: namesOperator(p)}
	l.direct = c.Workloads[l.parent.UID]
	l.deployment = c.Workloads[l.direct.Owner.UID]
	const deepest = 4 // owners may form a circle
	for depth := 0; isApps(l.top) && depth < deepest; depth++ {
		w, known := c.Workloads[l.top.UID]
		l.known = known
		l.byOperator = l.byOperator || w.ByOperator
		if w.Owner.UID == "" {
			return l
		}
		l.top = w.Owner
	}
	isBuiltIn := l.top.Kind == "" || l.top.Kind == "Node" || l.top.Kind == "ReplicationController"
	l.byOperator = l.byOperator || !isBuiltIn
	return l
}

// WorkloadName is KIND NAMESPACE/NAME of what a pod is a replica of. An operator may own several
// Deployments, which do not stand in for each other.
func (c *Catalog) WorkloadName(p *corev1.Pod) string {
	owner := cmp.Or(ParentOf(p), ownerOf(p), metav1.OwnerReference{Kind: "Pod", Name: p.Name})
	if owner.Kind == "ReplicaSet" {
		owner = cmp.Or(c.Workloads[owner.UID].Owner, owner)
	}
	return owner.Kind + " " + p.Namespace + "/" + owner.Name
}

// PolicyOf is the label that holds for a pod.
func (c *Catalog) PolicyOf(p *corev1.Pod) Policy {
	namespace := c.Namespaces[p.Namespace]
	if namespace == nil {
		return Never
	}
	return Policy(cmp.Or(p.Labels[PolicyLabel], namespace.Labels[PolicyLabel]))
}

// policyIn is PolicyOf for a pod of this Deployment. A refusal in its template counts at once,
// because the rollout may never end.
func (c *Catalog) policyIn(p *corev1.Pod, deployment Workload) Policy {
	if deployment.Policy.refuses() {
		return deployment.Policy
	}
	return c.PolicyOf(p)
}

// asksForStandIn is the consent without which no pod gets one, or keeps it.
func (p Policy) asksForStandIn(pod *corev1.Pod) bool {
	return !p.refuses() && (p != Default || IsClusterDNS(pod))
}

// AsksForStandIn says whether a stand-in still has that consent. Only the old pod has every label
// that may have given it. So when that pod is nil, it takes a refusal to end the stand-in.
func (c *Catalog) AsksForStandIn(old, standIn *corev1.Pod, set types.UID) bool {
	policy := c.policyIn(cmp.Or(old, standIn), c.Workloads[c.Workloads[set].Owner.UID])
	if old == nil {
		return !policy.refuses()
	}
	return policy.asksForStandIn(old)
}

// IsClusterDNS finds CoreDNS, the one workload of which twok knows that it may run twice.
func IsClusterDNS(p *corev1.Pod) bool {
	return p.Namespace == metav1.NamespaceSystem && p.Labels["k8s-app"] == "kube-dns"
}

// TreatmentOf may be called on nil, which knows no pod.
func (c *Catalog) TreatmentOf(p *corev1.Pod) Treatment {
	if c == nil {
		return Treatment{Why: "its owners were not read"}
	}
	l := c.lineageOf(p)
	t := Treatment{OfNode: kube.IsStatic(p) || l.is("DaemonSet")}
	policy := c.policyIn(p, l.deployment)
	switch {
	case policy.refuses():
		t.Why = "it has the label " + PolicyLabel + "=" + string(policy)
		return t
	case IsStandIn(p):
		t.Why = "it is a stand-in"
		return t
	case !l.known:
		t.Why = "its owner is not known"
		return t
	}
	t.Managed = true
	// A pod that somebody runs by hand in such a namespace must not get its node fenced.
	isPassing := l.top.Kind == "" || l.parent.Kind == "Job"
	t.Immediate = policy == Immediate && (!isPassing || p.Labels[PolicyLabel] != "")
	// A DaemonSet's rollout deletes the pods that are not ready, even if no new one works.
	t.Watched = l.byOperator || l.direct.Updating
	t.Withdrawn = t.Immediate || !t.Watched
	stays := c.whyStays(p, l, t)
	once := whyOnlyOnce(p, l)
	t.Why = cmp.Or(stays, once, whyNotReplaced(p, l, t.Immediate))
	switch {
	case t.Why == "" && !policy.asksForStandIn(p):
		// A fence for another pod does not move it either, because it may have data in an emptyDir.
		t.LacksLabel = true
		t.Why = "it does not have the label " + PolicyLabel + "=" + string(StandIn)
	case t.Why == "":
		t.Way = Replaced
	case stays != "":
	case ToleratesLoss(p):
		t.Why = "it tolerates the taints of a lost node"
	default:
		t.Way = Moves
		t.NeedsFence = once != ""
	}
	return t
}

// AsksForFence says whether the pod's label is reason enough for a fence, even if it cannot move.
func (t Treatment) AsksForFence() bool { return t.Immediate && t.Way != Replaced && !t.OfNode }

func (c *Catalog) whyStays(p *corev1.Pod, l lineage, t Treatment) string {
	switch {
	case t.OfNode:
		return "it belongs to its node"
	case l.parent.UID == "":
		return "nothing would recreate it"
	case l.parent.Kind == "Job":
		return "its Job would count a failure"
	case l.direct.NamesNode:
		return "its template sets nodeName"
	case slices.Contains(c.volumesOf(p), nil):
		return "one of its PersistentVolumeClaims has no volume"
	case l.is("StatefulSet") && p.Labels[appsv1.StatefulSetRevisionLabel] != l.direct.Revision &&
		!t.Immediate:
		return "its StatefulSet would start another revision"
	case c.hasHostData(p) && !t.Immediate:
		return "it has data in a hostPath"
	}
	return ""
}

// noSurge is a reason for a fence only with one replica. With several, it mostly spares capacity.
const noSurge = "its maxSurge is 0"

func whyOnlyOnce(p *corev1.Pod, l lineage) string {
	switch {
	case hasDisk(p):
		return "it has a volume"
	case l.is("StatefulSet"):
		return "it belongs to a StatefulSet"
	case l.deployment.Recreate:
		return "it uses the Recreate strategy"
	case l.deployment.NoSurge && l.deployment.Replicas == 1:
		return noSurge
	}
	return ""
}

func whyNotReplaced(p *corev1.Pod, l lineage, immediate bool) string {
	hasHash := p.Labels[appsv1.DefaultDeploymentUniqueLabelKey] != ""
	switch {
	case l.byOperator && !immediate:
		return "an operator manages it"
	case !l.is("ReplicaSet") || l.direct.Owner.Kind != "Deployment" || !hasHash:
		return "it does not belong to a Deployment"
	case l.deployment.NoSurge && !immediate:
		return noSurge
	}
	return ""
}

// ToleratesLoss says whether a pod's successor could be scheduled to a fenced node.
func ToleratesLoss(p *corev1.Pod) bool {
	return tolerates(p.Spec.Tolerations, LostTaint) || tolerates(p.Spec.Tolerations, fenced)
}

// EvictedAfter is how many seconds Kubernetes leaves a pod on an unreachable node.
func EvictedAfter(p *corev1.Pod) (seconds int64, isEvicted bool) {
	for _, t := range p.Spec.Tolerations {
		switch {
		case !tolerates([]corev1.Toleration{t}, unreachable):
		case t.TolerationSeconds == nil:
			return 0, false
		default:
			return *t.TolerationSeconds, true
		}
	}
	return 0, !kube.IsStatic(p)
}

func tolerates(all []corev1.Toleration, taint corev1.Taint) bool {
	return scheduling.TolerationsTolerateTaint(klog.Logger{}, all, &taint, true)
}
