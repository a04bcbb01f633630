package placement

import (
	"slices"

	"twok/internal/kube"
)

// Workloads are the ReplicaSets and Deployments, by UID.
type Workloads map[string]kube.Workload

// unshared are the keys of a volume that gives two pods no common disk.
var unshared = []string{
	"name", "configMap", "secret", "projected", "downwardAPI", "emptyDir", "hostPath", "image", "csi",
}

// HasDisk says whether a pod has a volume claim, or names a disk itself.
func HasDisk(pod kube.Pod) bool {
	for _, volume := range pod.Spec.Volumes {
		for key := range volume {
			if !slices.Contains(unshared, key) {
				return true
			}
		}
	}
	return false
}

// WhyOnlyOnce says why a pod must not be replaced while it may still run, or nothing.
func (w Workloads) WhyOnlyOnce(pod kube.Pod) string {
	owner := pod.Meta.Controller()
	set, known := w[owner.UID]
	deployment, knownToo := w[set.Meta.Controller().UID]
	unreachable := kube.Taint{Key: kube.Unreachable, Effect: kube.NoExecute}
	// The apiserver gives each pod a toleration with a time. A webhook may have added another one.
	forEver := func(t kube.Toleration) bool { return t.Seconds == nil && t.Tolerates(unreachable) }
	switch {
	case owner.Kind != "ReplicaSet" || !known:
		return "it is not of a ReplicaSet"
	case set.Spec.Template.Spec.NodeName != "":
		return "its template names the node"
	case HasDisk(pod):
		return "it has a volume"
	case set.Meta.Controller().Kind == "Deployment" && !knownToo:
		return "its Deployment is gone"
	case deployment.Spec.Strategy.Type == "Recreate":
		return "it has the strategy Recreate"
	case set.Spec.Template.Spec.Tolerates(unreachable),
		slices.ContainsFunc(pod.Spec.Tolerations, forEver):
		return "it has a toleration of its own"
	}
	return ""
}
