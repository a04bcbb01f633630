package nodeloss

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"twok/internal/kube"
)

// This file fences a lost node, and lets its other pods move when it is off.

const (
	// settleTime is the moment of invariant 6.
	settleTime = 2 * time.Second
	// resultMargin is how much longer than its timeout another watcher's command may have no result.
	resultMargin = time.Minute
)

// beginFence only notes that this watcher fences. The command starts when that has been read back.
func (r *round) beginFence(s *subject) {
	after := r.EvictAfter
	if after == Never {
		after = DefaultEvictAfter
	}
	// The node controller overwrites the kubelet's last word, so that is noted at once.
	isDue := r.silence(s) >= after || isShuttingDown(s.Node)
	mayLive := r.pair == PairUnsure || r.pair == PairWhole && s.IsControlPlane()
	if r.FenceCommand == "" || !isDue || mayLive {
		return
	}
	l := s.loss
	if why := r.whyByPlan(s); why != "" {
		l.Fence = Spared
		r.writeLoss(s, spare, l, why)
		return
	}
	l.Fence = Fencing
	l.By = r.self
	l.Process = r.process
	r.writeLoss(s, noteProgress, l, "")
}

// whyByPlan says what shows that a person has taken the node away, or nothing.
func (r *round) whyByPlan(s *subject) string {
	switch {
	case r.pair == PairByPlan:
		return "the pair is paused, or its member has handed over or is drained"
	case s.Spec.Unschedulable:
		return "it is cordoned"
	case s.heartbeat.Stopped:
		return "its watcher has stopped in order, as at a shutdown"
	case isShuttingDown(s.Node):
		return "its kubelet has announced a shutdown"
	}
	return ""
}

// isShuttingDown reads what a kubelet with a shutdownGracePeriod reports before it ends its pods.
// etcd is one of those, so no hand-over follows, and the watcher may find no API for its last word.
func isShuttingDown(n kube.Node) bool {
	ready := n.Status.Conditions.Ready()
	return ready.Status == kube.False && strings.Contains(ready.Message, "node is shutting down")
}

// followFence starts the command that this watcher has announced, and notes what came of one.
func (r *round) followFence(s *subject) {
	l := s.loss
	c, started := r.commands[s.name]
	started = started && c.sign == s.sign
	mayHaveProof := l.Fence == Fencing || l.Fence == Off && !hasOwnTaint(s.Node)
	switch {
	case mayHaveProof && s.reach.LastProbeOK:
		l.Fence = Void
		r.writeLoss(s, noteFenceFailed, l, "the node answers again")
	case l.Fence != Fencing:
	case l.Process != r.process:
		overdue := r.at.Sub(s.nodeHistory.loss.Since) > r.FenceTimeout+resultMargin
		if l.By == r.self || overdue {
			l.Fence = Failed
			r.writeLoss(s, noteFenceFailed, l, "the watcher of "+l.By+" has not reported its result")
		}
	case !started:
		r.fencing = append(r.fencing, s.name)
		r.acts = append(r.acts, act{kind: startFence, node: s.Meta, object: s.Meta, sign: s.sign,
			detail: r.FenceCommand + " " + s.name})
	case c.state == Fencing:
		r.fencing = append(r.fencing, s.name)
	case c.state == Off:
		l.Fence = Off
		r.writeLoss(s, noteOff, l, "")
	default:
		l.Fence = Failed
		r.writeLoss(s, noteFenceFailed, l, c.err)
	}
}

// Leaves says whether the taint takes a pod off its node.
func Leaves(p kube.Pod) bool { return !p.IsStatic() && !p.Spec.Tolerates(ownTaint) }

// actOnProof keeps invariant 6. Kubernetes deletes by force too, as soon as the taint is there.
func (r *round) actOnProof(s *subject, pods []kube.Pod) {
	var settled []kube.Pod
	s.atProof = firstOf(s.atProof, pods)
	pods = slices.DeleteFunc(pods, func(p kube.Pod) bool {
		return !Leaves(p) || !s.atProof[p.Meta.UID] && p.Meta.Controller().Kind != "StatefulSet"
	})
	for _, p := range pods {
		if !p.Meta.IsEnding() {
			r.end(s, deletePod, p)
			continue
		}
		since := cmp.Or(r.before.endingSince[p.Meta.UID], r.at)
		r.next.endingSince[p.Meta.UID] = since
		if r.began.Sub(since) >= settleTime+10*r.roundTrip {
			settled = append(settled, p)
		}
	}
	if _, tainted := s.Taint(ownTaint.Key, ownTaint.Effect); !tainted {
		if len(settled) == len(pods) {
			r.changeNode(s, act{kind: addTaint, taints: append(slices.Clone(s.Spec.Taints), ownTaint)})
		}
		return
	}
	for _, p := range settled {
		if len(p.Meta.Finalizers) == 0 { // else the object stays, however it is deleted
			r.change(s, forcePod, p.Meta)
		}
	}
}
