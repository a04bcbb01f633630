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
	// Its kubelet reports. It may get ready only without the taint, which keeps a network plugin off.
	reports := s.Status.Conditions.Ready().Status != kube.Unknown
	if hasOwnTaint(s.Node) && reports && isClean(s.Node, pods) {
		r.changeNode(s, act{kind: removeTaint, taints: withoutOwnTaint(s.Node)})
	}
	if s.hasLoss && s.IsReady() {
		r.changeNode(s, act{kind: declareBack, annotation: lossAnnotation})
	}
}

// restore takes the marks back, and says whether it has more to do. The node may need ten seconds
// until it has an API, and its kubelet ten more, in which Kubernetes alone would have used its
// pods. After a reboot, or once Kubernetes has noticed the loss too, only the kubelet knows what is
// ready.
func (r *round) restore(s *subject, pods []kube.Pod) bool {
	h := s.heartbeat
	memory, _ := s.Status.Conditions.Get("MemoryPressure")
	hasRunOn := h.Boot == s.loss.Boot && !h.Stopped && s.loss.Fence != Off && s.loss.Fence != Void
	answers := s.reach.LastProbeOK || h.Count != s.loss.Count && !s.reach.Lost()
	if !hasRunOn || !answers || memory.Status == kube.Unknown {
		return false
	}
	acts := len(r.acts)
	s.withdrawn = false
	if s.Status.Conditions.Ready().Reason == markReason {
		r.changeNode(s, act{kind: restoreNode, indexes: []int{readyIndex(s.Status.Conditions)}})
	}
	serving := map[string]bool{}
	for _, p := range pods {
		isMarked := p.Status.Conditions.Ready().Reason == markReason && !p.IsReady()
		serving[p.Meta.UID] = !p.Meta.IsEnding() && (isMarked || p.IsReady())
		if isMarked && !p.Meta.IsEnding() {
			r.change(s, restorePod, p.Meta, readyIndex(p.Status.Conditions))
		}
	}
	r.wantsServices = true
	if !r.triedServices {
		return true
	}
	r.changeEndpoints(s, republish,
		func(e kube.Endpoint) bool { return serving[e.Target.UID] && !e.IsReady() })
	return len(r.acts) > acts
}

// isClean says whether the pods that the taint has taken off a node are gone, with their volumes.
// A template that names the node gives it pending pods for as long as the taint deletes them.
func isClean(n kube.Node, pods []kube.Pod) bool {
	stays := func(p kube.Pod) bool { return Leaves(p) && !p.IsDone() && p.Status.Phase != "Pending" }
	detached := len(n.Status.VolumesAttached) == 0 || slices.ContainsFunc(pods, placement.HasDisk)
	return detached && !slices.ContainsFunc(pods, stays)
}

func withoutOwnTaint(n kube.Node) []kube.Taint {
	isOwn := func(t kube.Taint) bool { return t.Key == ownTaint.Key && t.Value == ownTaint.Value }
	return slices.DeleteFunc(append([]kube.Taint{}, n.Spec.Taints...), isOwn)
}
