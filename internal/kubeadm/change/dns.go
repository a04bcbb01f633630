package change

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"twok/internal/kube"
	"twok/internal/kubeadm/facts"
	"twok/internal/nodeloss/placement"
)

// kubeadm starts both replicas of CoreDNS before a second node has joined, and an eviction brings
// them together again. The Deployment prefers to keep them apart, so it is enough to delete one.

// DNSIsCrowded says whether a replica should move, if a node takes it. All of them have to serve,
// so that at most one is away at a time, however many watchers act.
func DNSIsCrowded(c facts.Cluster) bool {
	isChanging := func(p *corev1.Pod) bool {
		isAway := func(n *corev1.Node) bool { return n.Name == p.Spec.NodeName && !facts.IsUp(n) }
		if slices.ContainsFunc(c.Objects, isAway) {
			return kube.Serves(p) // it only seems to
		}
		return !kube.Serves(p) && !kube.IsDone(p) || placement.IsStandIn(p)
	}
	ready := facts.Serving(c.DNS)
	return len(ready) > 1 && !slices.ContainsFunc(c.DNS, isChanging) &&
		facts.WhereaboutsOf(ready, c.Objects) != facts.Whereabouts{}
}

// decideDNS returns the replica to delete, or nil.
func decideDNS(c facts.Cluster, allPods []*corev1.Pod, catalog *placement.Catalog) *corev1.Pod {
	if !DNSIsCrowded(c) {
		return nil
	}
	ready := facts.Serving(c.DNS)
	pod := slices.MaxFunc(ready,
		func(a, b *corev1.Pod) int { return cmp.Compare(a.Name, b.Name) })
	w := facts.WhereaboutsOf(ready, c.Objects)
	// If the image is missing there, the other replicas still serve, and the check dns shows it.
	pod = pod.DeepCopy()
	pod.Status.ContainerStatuses = nil
	isTooNear := func(n *corev1.Node) bool {
		return !facts.IsUp(n) || w.Node == "" && n.Labels[kube.ZoneLabel] == w.Zone
	}
	if !catalog.TreatmentOf(pod).Managed || placement.ParentOf(pod).Kind != "ReplicaSet" ||
		placement.Of(c.Objects, allPods, catalog).WhyNowhereElse(pod, isTooNear) != "" {
		return nil
	}
	return pod
}

// SpreadDNS carries that out. It returns the pod that it has deleted, or nil.
func SpreadDNS(ctx context.Context, a facts.API, c facts.Cluster) (*corev1.Pod, error) {
	catalog, err := placement.ReadCatalog(ctx, a.Client)
	if err != nil {
		return nil, err
	}
	pods, err := placement.ReadPods(ctx, a.Client)
	pod := decideDNS(c, pods, catalog)
	if err != nil || pod == nil {
		return nil, err
	}
	return pod, a.Delete(ctx, kube.PodPath(pod), kube.OnlyThis(pod.ObjectMeta))
}

// SpreadText says what SpreadDNS has done.
func SpreadText(pod *corev1.Pod) string {
	return fmt.Sprintf("deleted %s on %s to spread CoreDNS across nodes", kube.NameOf(pod),
		pod.Spec.NodeName)
}
