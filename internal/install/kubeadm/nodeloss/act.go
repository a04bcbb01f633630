package nodeloss

import (
	"slices"

	"twok/internal/kube"
)

// actKind is the label of an act's metric.
type actKind string

// The first two only keep notes, and are not reported.
const (
	noteSuspicion actKind = "suspect"
	noteProgress  actKind = "note"

	declareLost     actKind = "declare-lost"
	markNode        actKind = "mark-node"
	stopScheduling  actKind = "stop-scheduling"
	markPod         actKind = "mark-pod"
	withdraw        actKind = "withdraw-endpoints"
	freeLease       actKind = "free-lease"
	evictPod        actKind = "evict-pod"
	spare           actKind = "spare"
	startFence      actKind = "fence"
	noteOff         actKind = "fenced"
	noteFenceFailed actKind = "fence-failed"
	deletePod       actKind = "delete-pod"
	addTaint        actKind = "taint"
	forcePod        actKind = "force-delete-pod"
	restorePod      actKind = "restore-pod"
	republish       actKind = "restore-endpoints"
	restoreNode     actKind = "restore-node"
	removeTaint     actKind = "remove-taint"
	declareBack     actKind = "declare-back"
)

// act is one write, or the start of the fence command.
type act struct {
	kind actKind
	node kube.Meta // the Node that it is about
	// object is what it changes, as it was read: that Node, a pod, a slice or a Lease.
	object kube.Meta
	detail string // for people; empty: the object's name

	annotation, text string       // an empty text deletes the annotation
	taints           []kube.Taint // all that the Node is to have
	indexes          []int        // of the condition Ready, or of the endpoints
	sign             sign         // of the loss, for the fence command
	graceSeconds     int          // of a deletion
}

// changeNode adds an act on the Node itself. A second one would only meet a conflict, so it is left
// to the next round.
func (r *round) changeNode(s *subject, a act) {
	isOnNode := func(o act) bool { return o.object.UID == s.Meta.UID && o.kind != startFence }
	if !slices.ContainsFunc(r.acts, isOnNode) {
		a.node = s.Meta
		a.object = s.Meta
		r.acts = append(r.acts, a)
	}
}

func (r *round) change(s *subject, kind actKind, object kube.Meta, indexes ...int) {
	r.acts = append(r.acts, act{kind: kind, node: s.Meta, object: object, indexes: indexes})
}

// end deletes a pod gracefully. With a grace period of zero it would be gone, and replaced, at
// once.
func (r *round) end(s *subject, kind actKind, p kube.Pod) {
	r.acts = append(r.acts,
		act{kind: kind, node: s.Meta, object: p.Meta, graceSeconds: max(p.Spec.GraceSeconds, 1)})
}

func (r *round) writeLoss(s *subject, kind actKind, l loss, detail string) {
	r.changeNode(s, act{kind: kind, annotation: lossAnnotation, text: textOf(l), detail: detail})
}

func readyIndex(all kube.Conditions) int {
	_, i := all.Get(kube.Ready)
	return i
}
