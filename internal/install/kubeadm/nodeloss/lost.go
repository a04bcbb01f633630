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
	// After a restart of the whole cluster, an old verdict may be about a node that is booting.
	if !unreached || !s.reach.Lost() && s.loss.Fence != Off {
		return
	}
	pods := r.podsOf(s)
	r.freeLeases(s, pods)
	if !r.mark(s) {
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
		for _, slice := range r.services.slices {
			if indexes := r.services.endpointsOn(s.name, slice); len(indexes) > 0 {
				r.change(s, withdraw, slice.Meta, indexes...)
			}
		}
		s.withdrawn = len(r.acts) == acts
	}
	r.wantsServices = r.wantsServices || !s.withdrawn
}

// endpointsOn returns the ready endpoints that the controller would make unready.
func (all *services) endpointsOn(node string, slice kube.EndpointSlice) (indexes []int) {
	service := slice.Meta.Namespace + "/" + slice.Meta.Labels[kube.ServiceLabel]
	if slice.Meta.Labels[kube.SliceManagerLabel] != sliceController || all.keepUnready[service] {
		return nil
	}
	for i, e := range slice.Endpoints {
		if e.NodeName == node && e.IsReady() {
			indexes = append(indexes, i)
		}
	}
	return indexes
}

func (r *round) freeLeases(s *subject, pods []kube.Pod) {
	for _, l := range r.leaders {
		givenUp := s.loss.Fence == Off || r.at.Sub(l.seenAt) >= givesUpAfter(l.Lease, pods)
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
	if r.EvictAfter == Never || r.at.Sub(s.reach.SilentSince) < r.EvictAfter {
		return
	}
	pods = slices.DeleteFunc(pods, func(p kube.Pod) bool {
		return p.Meta.IsEnding() || p.IsDone() || p.Meta.Controller().Kind != "ReplicaSet"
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
