package nodeloss

import (
	"time"

	corev1 "k8s.io/api/core/v1"

	"twok/internal/kube"
)

// heartbeatPatience is how long the note of a loss waits for the watcher of a node whose kubelet is
// back.
const heartbeatPatience = time.Minute

// actOnReturn takes back what is left of a loss, on a node that is not lost.
func (r *round) actOnReturn(s *subject) {
	for _, p := range s.pods {
		if isMarked(p) && !kube.IsTerminating(p) {
			r.propose(s, act{kind: restorePod, object: p})
		}
	}
	// A person may have set the taint out-of-service on a node that twok has not found lost.
	ready, _ := kube.NodeReady(s.Node)
	lives := s.hasLoss || s.Name == r.self || s.reach.LastProbeOK
	if hasOwnTaint(s.Node) && lives && ready.Status != corev1.ConditionUnknown {
		r.propose(s, act{kind: removeTaint, taints: withoutOwnTaints(s.Node)})
	}
	if s.hasLoss {
		r.wantsSlices = true
		r.followPods(s, republish)
		r.endLoss(s)
	}
}

// endLoss keeps the note for as long as a step needs it.
func (r *round) endLoss(s *subject) {
	l := s.loss
	isAnswered := !l.asksFor(s.heartbeat) || r.sinceStep(s) >= heartbeatPatience
	isTidy := r.hasSlices && !r.awaits(s, restorePod, republish) && !hasOwnTaint(s.Node)
	switch {
	case l.Proved && s.answersFromSameBoot():
		l.Proved = false
		l.ReadySince = ""
		r.propose(s, act{kind: noteFalseProof,
			annotations: map[string]string{lossAnnotation: textOf(l), FalseProofAnnotation: l.By}})
	case !l.Back:
		l.Back = true
		r.writeLoss(s, declareBack, l, "")
	case isAnswered && isTidy && !l.mayTakeEffect():
		r.propose(s, act{kind: noteProgress, annotations: map[string]string{lossAnnotation: ""}})
	}
}

func (s *subject) answersFromSameBoot() bool {
	return s.hasLoss && s.heartbeat.Boot == s.loss.Boot && s.heartbeat.Count != s.loss.Count
}

// hasRunOn says whether a node's pods would be ready now, had twok not marked them: the node has
// not rebooted, and Kubernetes has not noticed the loss. Otherwise only the kubelet knows (N8).
func (s *subject) hasRunOn() bool {
	unnoticed := s.loss.ReadySince != "" && s.loss.ReadySince == readySince(s.Node)
	return s.answersFromSameBoot() && !s.heartbeat.Stopped && !s.loss.Proved && unnoticed
}

// readySince is empty for a Node that is not ready. It is compared with itself, never with a clock.
func readySince(n *corev1.Node) string {
	if ready, _ := kube.NodeReady(n); ready.Status == corev1.ConditionTrue {
		return ready.LastTransitionTime.UTC().Format(time.RFC3339)
	}
	return ""
}

func isMarked(p *corev1.Pod) bool {
	ready, _ := kube.PodReady(p)
	return ready.Reason == markReason && ready.Status == corev1.ConditionFalse
}
