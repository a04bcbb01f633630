package nodeloss

import (
	"cmp"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"twok/internal/kube"
	"twok/internal/nodeloss/placement"
)

// This file moves the pods that may run only once, when their node is proved off.

// settleTime is the moment of N7.
const settleTime = 2 * time.Second

func (r *round) observeTerminations() {
	for _, p := range r.pods {
		if kube.IsTerminating(p) {
			r.next.terminatingSince[p.UID] = cmp.Or(r.before.terminatingSince[p.UID], r.at)
		}
	}
}

// isSettled says whether a kubelet that has read a pod before its deletion would have given a sign
// of life by now.
func (r *round) isSettled(p *corev1.Pod) bool {
	since, isTerminating := r.next.terminatingSince[p.UID]
	return isTerminating && r.began.Sub(since) >= settleTime+10*r.roundTrip
}

func (r *round) awaitsSettling(s *subject) bool {
	return slices.ContainsFunc(s.pods,
		func(p *corev1.Pod) bool { return kube.IsTerminating(p) && !r.isSettled(p) })
}

// canMove says whether a pod would run on another node if it were deleted. That is also the way of
// a pod that may run twice, if there is no room for its stand-in.
func (r *round) canMove(p *corev1.Pod) bool {
	way := r.catalog.TreatmentOf(p).Way
	moves := way == placement.Moves ||
		way == placement.Replaced && r.lacksRoom(p) && !placement.ToleratesLoss(p)
	return moves && r.cluster != nil && r.cluster.WhyNowhereElse(p, r.isGoneNode) == ""
}

// wouldStrand says whether the successor of a fenced node's pod could be scheduled to another node
// that is down. That ends in any case: either that node writes, or Kubernetes marks it not ready.
func (r *round) wouldStrand(s *subject, p *corev1.Pod) bool {
	hasSuccessor := r.canMove(p) ||
		kube.IsTerminating(p) && r.catalog.TreatmentOf(p).Way != placement.Replaced
	return hasSuccessor && slices.ContainsFunc(r.subjects, func(o *subject) bool {
		wroteSinceProof := o.nodeHistory.sign.Since.After(s.step.Since)
		isDown := o.isLost() && !o.loss.Stalled || r.isGone(o.Name) && !wroteSinceProof
		return o != s && isDown && (r.cluster == nil || r.cluster.MayGoTo(p, o.Node))
	})
}

func (r *round) awaitsOtherLoss(s *subject) bool {
	return slices.ContainsFunc(s.pods, func(p *corev1.Pod) bool { return r.wouldStrand(s, p) })
}

func (r *round) actOnProof(s *subject) {
	if s.loss.Fence != Off || s.atProof == nil {
		s.atProof = map[types.UID]bool{}
		for _, p := range s.pods {
			s.atProof[p.UID] = true
		}
	}
	if s.loss.Fence == Off && r.awaitsOtherLoss(s) {
		s.heldAt = r.at
	}
	if !kube.HasTaint(s.Node, placement.LostTaint.Key) {
		r.propose(s,
			act{kind: stopScheduling, taints: append(slices.Clone(s.Spec.Taints), placement.LostTaint)})
	}
	for _, p := range s.pods {
		switch {
		case kube.IsTerminating(p):
			if len(p.Finalizers) == 0 { // else the object stays, however it is deleted
				r.propose(s, act{kind: forcePod, object: p})
			}
		case s.atProof[p.UID] || placement.ParentOf(p).Kind == "StatefulSet":
			r.propose(s, act{kind: deletePod, object: p})
		}
	}
	if kube.IsNodeReady(s.Node) {
		r.propose(s, act{kind: markNode})
	}
	if !kube.HasTaint(s.Node, outOfService.Key) {
		r.propose(s, act{kind: addTaint, taints: append(slices.Clone(s.Spec.Taints), outOfService)})
	}
}
