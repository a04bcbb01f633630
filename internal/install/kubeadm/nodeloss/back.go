package nodeloss

import (
	"slices"

	"twok/internal/install/kubeadm/placement"
	"twok/internal/kube"
)

// actOnReturn tidies up after a node that has written again.
func (r *round) actOnReturn(s *subject) {
	if !s.hasLoss && !hasOwnTaint(s.Node) {
		return
	}
	pods := r.podsOf(s)
	if s.hasLoss && r.restore(s, pods) {
		return
	}
	if hasOwnTaint(s.Node) && s.IsReady() && isClean(s.Node, pods) {
		r.changeNode(s, act{kind: removeTaint, taints: withoutOwnTaint(s.Node)})
	}
	if s.hasLoss && s.IsReady() {
		r.changeNode(s, act{kind: declareBack, annotation: lossAnnotation})
	}
}

// restore takes the marks back, and says whether there are any. The kubelet would need up to ten
// seconds for that, in which Kubernetes alone would have used the pods. After a reboot, or once
// Kubernetes has noticed the loss too, only the kubelet knows what is ready.
func (r *round) restore(s *subject, pods []kube.Pod) bool {
	h := s.heartbeat
	answered := h.Boot == s.loss.Boot && h.Count != s.loss.Count && !h.Stopped
	memory, _ := s.Status.Conditions.Get("MemoryPressure")
	if !answered || memory.Status == kube.Unknown || s.reach.Lost() {
		return false
	}
	acts := len(r.acts)
	if s.Status.Conditions.Ready().Reason == markReason {
		r.changeNode(s, act{kind: restoreNode, indexes: []int{readyIndex(s.Status.Conditions)}})
	}
	for _, p := range pods {
		if p.Status.Conditions.Ready().Reason == markReason && !p.IsReady() && !p.Meta.IsEnding() {
			r.change(s, restorePod, p.Meta, readyIndex(p.Status.Conditions))
		}
	}
	return len(r.acts) > acts
}

// isClean says whether the pods that the taint has taken off a node are gone, with their volumes.
func isClean(n kube.Node, pods []kube.Pod) bool {
	stays := func(p kube.Pod) bool { return leaves(p) && !p.IsDone() }
	detached := len(n.Status.VolumesAttached) == 0 || slices.ContainsFunc(pods, placement.HasDisk)
	return detached && !slices.ContainsFunc(pods, stays)
}

func withoutOwnTaint(n kube.Node) []kube.Taint {
	isOwn := func(t kube.Taint) bool { return t.Key == ownTaint.Key && t.Value == ownTaint.Value }
	return slices.DeleteFunc(append([]kube.Taint{}, n.Spec.Taints...), isOwn)
}
