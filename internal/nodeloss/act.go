package nodeloss

import (
	"cmp"
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"twok/internal/nodeloss/placement"
)

// actKind is the label of an act's metric.
type actKind string

const (
	noteSuspicion   actKind = "suspect"
	noteProgress    actKind = "note"
	declareLost     actKind = "declare-lost"
	markPod         actKind = "mark-pod"
	withdraw        actKind = "withdraw-endpoints"
	disconnect      actKind = "disconnect"
	freeLease       actKind = "free-lease"
	spare           actKind = "spare"
	stopScheduling  actKind = "stop-scheduling"
	addStandIn      actKind = "replace-pod"
	removeStandIn   actKind = "remove-stand-in"
	announceFence   actKind = "announce-fence"
	startFence      actKind = "fence"
	noteOff         actKind = "fenced"
	noteFenceFailed actKind = "fence-failed"
	markNode        actKind = "mark-node"
	deletePod       actKind = "delete-pod"
	addTaint        actKind = "taint"
	forcePod        actKind = "force-delete-pod"
	announcePowerOn actKind = "announce-power-on"
	startPowerOn    actKind = "power-on"
	noteOn          actKind = "powered-on"
	noteOnFailed    actKind = "power-on-failed"
	noteFalseProof  actKind = "false-proof"
	restorePod      actKind = "restore-pod"
	republish       actKind = "restore-endpoints"
	removeTaint     actKind = "remove-taint"
	declareBack     actKind = "declare-back"
)

// effect groups the kinds for the table of refusals. A kind without one is always refused.
type effect int

const (
	tidies    effect = 1 << iota // notes what has happened, or takes back a change of twok's
	accuses                      // leads to the verdict
	withdraws                    // takes work from the node, and gives it back by itself
	adds
	fences
	needsProof
	powersOn

	changes = withdraws | adds | fences | needsProof | powersOn
)

// kinds has the effect of each act, the reason of its Event, and the text before the names of its
// objects. An act without a reason is not reported.
var kinds = map[actKind]struct {
	effect
	reason, text string
	isWarning    bool
}{
	noteSuspicion:   {effect: accuses},
	noteProgress:    {effect: tidies},
	declareLost:     {accuses, "NodeLost", "the node is lost", true},
	markPod:         {withdraws, "PodsMarked", "marked pods not ready", false},
	withdraw:        {withdraws, "EndpointsWithdrawn", "removed pods from EndpointSlices", false},
	disconnect:      {withdraws, "PodsDisconnected", "closed the connections to pods", false},
	freeLease:       {withdraws, "LeaseFreed", "freed Leases that the node no longer renews", false},
	spare:           {accuses, "NotFenced", "the node keeps its pods, and is not fenced", false},
	stopScheduling:  {needsProof, "SchedulingStopped", "set the taint twok/lost", false},
	addStandIn:      {adds, "PodsReplaced", "created stand-ins for pods", false},
	removeStandIn:   {tidies, "StandInsRemoved", "deleted stand-ins", false},
	announceFence:   {effect: fences},
	startFence:      {fences, "Fencing", "started the fence command", true},
	noteOff:         {tidies, "Fenced", "the fence command reports that the node is off", true},
	noteFenceFailed: {tidies, "FenceFailed", "the node is not confirmed to be off", true},
	markNode:        {needsProof, "NodeMarked", "marked the node not ready", true},
	deletePod:       {needsProof, "PodsDeleted", "deleted pods that can move", false},
	addTaint:        {needsProof, "OutOfService", "set the taint " + outOfService.Key, true},
	forcePod:        {needsProof, "PodsForceDeleted", "force-deleted pods", false},
	announcePowerOn: {effect: powersOn},
	startPowerOn:    {powersOn, "PoweringOn", "started the power-on command", false},
	noteOn:          {tidies, "PoweredOn", "the power-on command has succeeded", false},
	noteOnFailed:    {tidies, "PowerOnFailed", "the node may still be off", true},
	noteFalseProof:  {tidies, "FalseProof", "the node was reported off, but has not rebooted", true},
	restorePod:      {tidies, "PodsRestored", "removed the not-ready marks from pods", false},
	republish:       {tidies, "EndpointsRestored", "put pods back into EndpointSlices", false},
	removeTaint:     {tidies, "InService", "removed twok's taints", false},
	declareBack:     {tidies, "NodeBack", "the node is back", false},
}

// act is one write, the start of a command, or the closing of connections.
type act struct {
	kind actKind
	node *corev1.Node // that it is about
	// object is what it changes, as it was read: that Node, a pod, a slice or a Lease.
	object metav1.Object
	detail string // for people; empty: the object's name

	annotations map[string]string // an empty text deletes one
	taints      []corev1.Taint    // all that the Node is to have
	indexes     []int             // of the endpoints
	addresses   []netip.Addr      // of the pods to disconnect
	run         run               // of a command
	standIn     string            // the name of the pod to create, for the one that is object
	origin      placement.Origin  // of that pod
}

// actKey is the same for an act and its repetitions.
type actKey struct {
	kind   actKind
	object types.UID
}

func (a act) key() actKey { return actKey{a.kind, a.object.GetUID()} }

// target is the object that an act writes. A stand-in has no UID yet.
func (a act) target() types.UID { return cmp.Or(types.UID(a.standIn), a.object.GetUID()) }

// pod is nil for an act on another object.
func (a act) pod() *corev1.Pod {
	p, _ := a.object.(*corev1.Pod)
	return p
}

// propose is the only way into a plan. It says whether the table of refusals lets the act pass.
func (r *round) propose(s *subject, a act) bool {
	a.node = s.Node
	if a.object == nil {
		a.object = s.Node
	}
	if why := (proposal{r, s, a}).refusal(); why != nil {
		r.refused = append(r.refused, refusedAct{a, why})
		return false
	}
	r.acts = append(r.acts, a)
	return true
}

func (r *round) writeLoss(s *subject, kind actKind, l loss, detail string) {
	r.propose(s,
		act{kind: kind, annotations: map[string]string{lossAnnotation: textOf(l)}, detail: detail})
}

// awaits says whether the plan has an act for a node that the API has not rejected before. One
// object that a policy protects must not hold the others back.
func (r *round) awaits(s *subject, kinds ...actKind) bool {
	return slices.ContainsFunc(r.acts, func(a act) bool {
		return a.node == s.Node && slices.Contains(kinds, a.kind) && r.rejected[a.key()] == nil
	})
}
