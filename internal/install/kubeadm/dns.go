package kubeadm

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"twok/internal/install/kubeadm/nodeloss"
	"twok/internal/install/kubeadm/placement"
	"twok/internal/kube"
)

// kubeadm starts both replicas of CoreDNS before a second node has joined, and an eviction brings
// them together again. The Deployment prefers to keep them apart, so it is enough to delete one.

const dnsPodsPath = systemPath + "/pods?labelSelector=k8s-app=kube-dns"

// whereabouts says what one fault would take all of some pods with it.
type whereabouts struct {
	node string // empty: they are on several
	zone string // likewise, or the cluster has no other zone
}

func whereaboutsOf(pods []kube.Pod, nodes []kube.Node) (w whereabouts) {
	var names, zones []string
	for _, n := range nodes {
		if slices.ContainsFunc(pods, func(p kube.Pod) bool { return p.Spec.NodeName == n.Meta.Name }) {
			names = append(names, n.Meta.Name)
			zones = append(zones, n.Meta.Labels[kube.ZoneLabel])
		}
	}
	if len(names) == 1 {
		w.node = names[0]
	}
	zones = slices.Compact(zones)
	isElsewhere := func(n kube.Node) bool { return n.Meta.Labels[kube.ZoneLabel] != zones[0] }
	if len(zones) == 1 && slices.ContainsFunc(nodes, isElsewhere) {
		w.zone = zones[0]
	}
	return w
}

func serving(pods []kube.Pod) []kube.Pod {
	return slices.DeleteFunc(slices.Clone(pods),
		func(p kube.Pod) bool { return !p.IsReady() || p.Meta.IsEnding() })
}

// dnsIsCrowded says whether a replica should move, if a node takes it. All of them have to serve,
// so that at most one is away at a time, however many watchers act.
func (c cluster) dnsIsCrowded() bool {
	isChanging := func(p kube.Pod) bool {
		isAway := func(n kube.Node) bool { return n.Meta.Name == p.Spec.NodeName && !n.IsReady() }
		serves := p.IsReady() && !p.Meta.IsEnding()
		return !serves && !p.IsDone() && !slices.ContainsFunc(c.objects, isAway)
	}
	ready := serving(c.dns)
	return len(ready) > 1 && !slices.ContainsFunc(c.dns, isChanging) &&
		whereaboutsOf(ready, c.objects) != whereabouts{}
}

// decideDNS returns the replica to delete, or nil.
func decideDNS(c cluster, allPods []kube.Pod) *kube.Pod {
	if !c.dnsIsCrowded() {
		return nil
	}
	ready := serving(c.dns)
	pod := slices.MaxFunc(ready,
		func(a, b kube.Pod) int { return cmp.Compare(a.Meta.Name, b.Meta.Name) })
	w := whereaboutsOf(ready, c.objects)
	isTooNear := func(n kube.Node) bool {
		return w.node == "" && n.Meta.Labels[kube.ZoneLabel] == w.zone
	}
	if pod.Meta.Controller().Kind != "ReplicaSet" ||
		placement.Of(c.objects, allPods).Elsewhere(pod, isTooNear) == "" {
		return nil
	}
	return &pod
}

// spreadDNS carries that out. It returns the pod that it has deleted, or nil.
func spreadDNS(ctx context.Context, a api, c cluster) (*kube.Pod, error) {
	pods, err := kube.List[kube.Pod](ctx, a.Client, nodeloss.AllPodsPath)
	pod := decideDNS(c, pods)
	if err != nil || pod == nil {
		return nil, err
	}
	return pod, a.Delete(ctx, kube.PodPath(pod.Meta), kube.OnlyThis(pod.Meta))
}

func spreadText(pod *kube.Pod) string {
	return fmt.Sprintf("deleted %s on %s, so that CoreDNS spreads", pod.Meta, pod.Spec.NodeName)
}
