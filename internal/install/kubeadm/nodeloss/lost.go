package nodeloss

import (
	"slices"
	"strings"
	"time"

	"twok/internal/install/kubeadm/placement"
	"twok/internal/kube"
	"twok/internal/suspicion"
)

// This file does, without proof that a node is off, what Kubernetes would do later.

const (
	// evictionInterval is the time until pods that could not be evicted are looked at again.
	evictionInterval = 30 * time.Second
	sliceController  = "endpointslice-controller.k8s.io"

	// A leader that has renewed its Lease waits for the retry period, and then tries for the renew
	// deadline. These are the defaults. The margin is for the answer to its last renewal.
	retryPeriod   = 2 * time.Second
	renewDeadline = 10 * time.Second
	renewMargin   = time.Second
)

func (r *round) actOnLoss(s *subject, all []*subject) {
	unreached := s.reach.Silent() && !suspicion.VouchedFor(r.peers(s, all))
	r.followFence(s)
	if s.reach.LastProbeOK {
		r.restore(s, r.podsOf(s))
	}
	// After a restart of the whole cluster, an old verdict may be about a node that is booting.
	if !unreached || !s.reach.Lost() && s.loss.Fence != Off {
		return
	}
	pods := r.podsOf(s)
	r.freeLeases(s, pods)
	if !r.mark(s) {
		r.wantsServices = true
		return
	}
	r.withdraw(s, pods)
	switch s.loss.Fence {
	case Off:
		r.actOnProof(s, pods)
		return
	case NotFenced:
		r.beginFence(s)
	}
	r.evict(s, pods)
}

// mark says whether the Node is not ready already. The scheduler heeds only the taint, which a new
// controller manager may set later than it replaces a pod.
func (r *round) mark(s *subject) bool {
	if s.IsReady() {
		r.changeNode(s, act{kind: markNode, indexes: []int{readyIndex(s.Status.Conditions)}})
		return false
	}
	_, has := s.Taint(kube.Unreachable, kube.NoSchedule)
	if !has && s.Status.Conditions.Ready().Status == kube.Unknown {
		taint := kube.Taint{Key: kube.Unreachable, Effect: kube.NoSchedule}
		r.changeNode(s, act{kind: stopScheduling, taints: append(slices.Clone(s.Spec.Taints), taint)})
	}
	return true
}

// withdraw takes the node's pods out of their Services. Kubernetes marks the pods only if it has
// marked the Node itself, and its controller of the slices may have been on this node.
func (r *round) withdraw(s *subject, pods []kube.Pod) {
	acts := len(r.acts)
	for _, p := range pods {
		if p.IsReady() {
			r.change(s, markPod, p.Meta, readyIndex(p.Status.Conditions))
		}
	}
	if r.services != nil && !s.withdrawn {
		r.changeEndpoints(s, withdraw, kube.Endpoint.IsReady)
		s.withdrawn = len(r.acts) == acts
	}
	r.wantsServices = r.wantsServices || !s.withdrawn
}

// changeEndpoints does for some endpoints on a node what the controller of the slices would do.
func (r *round) changeEndpoints(s *subject, kind actKind, chosen func(kube.Endpoint) bool) {
	if r.services == nil {
		return
	}
	for _, slice := range r.services.slices {
		var indexes []int
		for i, e := range slice.Endpoints {
			if e.NodeName == s.name && chosen(e) {
				indexes = append(indexes, i)
			}
		}
		service := slice.Meta.Namespace + "/" + slice.Meta.Labels[kube.ServiceLabel]
		followsPods := slice.Meta.Labels[kube.SliceManagerLabel] == sliceController &&
			!r.services.keepUnready[service]
		if followsPods && len(indexes) > 0 {
			r.change(s, kind, slice.Meta, indexes...)
		}
	}
}

func (r *round) freeLeases(s *subject, pods []kube.Pod) {
	for _, l := range r.leaders {
		givenUp := r.at.Sub(l.seenAt) >= givesUpAfter(l.Lease, pods)
		if isHeldBy(l.Lease, s.Node) && givenUp {
			r.change(s, freeLease, l.Meta)
		}
	}
}

// isHeldBy compares host names, because a holder is HOST_UUID.
func isHeldBy(l kube.Lease, n kube.Node) bool {
	short := func(host string) string {
		host, _, _ = strings.Cut(strings.ToLower(host), ".")
		return host
	}
	host, _, isHeld := strings.Cut(l.Spec.Holder, "_")
	return isHeld && short(host) == short(n.Meta.Name)
}

// givesUpAfter is how long a holder leads after its last renewal. Without its flags that is the
// time which the Lease itself names.
func givesUpAfter(l kube.Lease, pods []kube.Pod) time.Duration {
	named := time.Duration(l.Spec.Seconds) * time.Second
	i := slices.IndexFunc(pods, func(p kube.Pod) bool {
		return p.IsStatic() && p.Meta.Labels["component"] == l.Meta.Name && len(p.Spec.Containers) > 0
	})
	changesTimers := func(arg string) bool {
		return strings.HasPrefix(arg, "--leader-elect-re") || strings.HasPrefix(arg, "--config")
	}
	if i < 0 || slices.ContainsFunc(pods[i].Spec.Containers[0].Argv(), changesTimers) {
		return named
	}
	return retryPeriod + renewDeadline + renewMargin
}

func (r *round) evict(s *subject, pods []kube.Pod) {
	if r.EvictAfter == Never || r.silence(s) < r.EvictAfter {
		return
	}
	s.atEviction = firstOf(s.atEviction, pods)
	pods = slices.DeleteFunc(pods, func(p kube.Pod) bool {
		runs := s.atEviction[p.Meta.UID] && !p.Meta.IsEnding() && !p.IsDone()
		return !runs || p.Meta.Controller().Kind != "ReplicaSet"
	})
	if len(pods) == 0 || r.at.Before(s.nextEviction) {
		return
	}
	r.wantsWorkloads = true
	if r.workloads == nil {
		return
	}
	if r.cluster == nil {
		r.cluster = new(placement.Of(r.nodes, r.pods))
	}
	silent := func(n kube.Node) bool { return r.reach[n.Meta.Name].Lost() }
	acts := len(r.acts)
	for _, p := range pods {
		if r.workloads.WhyOnlyOnce(p) != "" {
			continue
		}
		if to := r.cluster.Elsewhere(p, silent); to != "" {
			r.cluster.Move(p, to)
			r.end(s, evictPod, p)
		}
	}
	if len(r.acts) == acts {
		s.nextEviction = r.at.Add(evictionInterval)
	}
}
