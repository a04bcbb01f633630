package nodeloss

import (
	"slices"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"twok/internal/kube"
	"twok/internal/nodeloss/placement"
)

// This file replaces the pods that may run twice, and makes before it breaks (N4). A pod is
// released from its ReplicaSet, which then creates another one. It keeps running, and keeps the
// labels that its Services select. It is evicted when the replacement is ready, and put back when
// the node returns.

const (
	hashLabel = appsv1.DefaultDeploymentUniqueLabelKey
	// steadyFor is how long a replacement must have been ready. Without a readiness probe, a pod that
	// exits at its start is ready for a moment.
	steadyFor = 10 * time.Second
	// releaseAgainAfter is for a ReplicaSet that could not create a pod. Its own back-off grows to a
	// quarter of an hour.
	releaseAgainAfter = 30 * time.Second
	// contestPatience is how long a pod stays released after the return, so that its ReplicaSet
	// chooses well. Meanwhile it runs and serves.
	contestPatience = 5 * time.Minute
	// lowestCost makes a pod the first that its ReplicaSet deletes, of those that are as ready.
	lowestCost = "-2147483647"
)

type failedCreation struct {
	at          time.Time
	quotaIsFull bool
}

func isReleased(p *corev1.Pod) bool { return placement.IsReleased(p) && !kube.IsTerminating(p) }

// releasedBySet has the released ones of some pods, by their ReplicaSet.
func releasedBySet(pods []*corev1.Pod) map[types.UID][]*corev1.Pod {
	bySet := map[types.UID][]*corev1.Pod{}
	for _, p := range pods {
		if set := placement.ParentOf(p).UID; isReleased(p) {
			bySet[set] = append(bySet[set], p)
		}
	}
	return bySet
}

// observeReplacements finds the surplus. Each controller chooses the same pods, because the API
// lists them in order.
func (r *round) observeReplacements() {
	r.surplus = map[types.UID]bool{}
	r.steady = map[types.UID]bool{}
	if r.cluster == nil {
		return
	}
	released := releasedBySet(r.pods)
	steady := map[types.UID]int{}
	for _, p := range r.census.pods {
		set := placement.ParentOf(p).UID
		if released[set] == nil || placement.IsReleased(p) || !kube.Serves(p) {
			continue
		}
		ready, _ := kube.PodReady(p)
		r.next.ready[p.UID] = r.before.ready[p.UID].Observe(ready.LastTransitionTime.String(), r.at)
		needed := max(steadyFor, time.Duration(r.catalog.Workloads[set].MinReadySeconds)*time.Second)
		if r.census.at.Sub(r.next.ready[p.UID].Since) >= needed && !r.isGone(p.Spec.NodeName) {
			steady[set]++
			r.steady[p.UID] = true
		}
	}
	for set, pods := range released {
		missing := max(0, r.catalog.Workloads[set].Replicas-steady[set])
		// One of them may be the replacement of another, and only one of the two may work.
		onSeveralNodes := slices.ContainsFunc(pods,
			func(p *corev1.Pod) bool { return p.Spec.NodeName != pods[0].Spec.NodeName })
		if missing > 0 && onSeveralNodes {
			continue
		}
		for _, p := range pods[min(missing, len(pods)):] {
			r.surplus[p.UID] = true
		}
	}
}

// observeInstances also counts a worker that has no verdict.
func (r *round) observeInstances() {
	silent := map[string]bool{}
	for _, s := range r.subjects {
		silent[s.Name] = (s.isLost() || s.reach.Suspect() || s.isUnheard()) && !s.loss.Proved
	}
	for _, p := range r.census.pods {
		_, isInstance := r.catalog.DatabaseOf(p)
		if isInstance && silent[p.Spec.NodeName] && !kube.IsTerminating(p) {
			r.silentInstances = append(r.silentInstances, p)
		}
	}
}

func (r *round) replace(s *subject) {
	if !kube.HasTaint(s.Node, placement.LostTaint.Key) {
		r.propose(s,
			act{kind: stopScheduling, taints: append(slices.Clone(s.Spec.Taints), placement.LostTaint)})
	}
	if r.catalog == nil {
		return
	}
	refused := map[types.UID]int{} // how many pods each ReplicaSet gets back
	for set := range releasedBySet(s.pods) {
		if count := r.catalog.Workloads[set].Refused; count > 0 && r.mayTry(s, set) {
			s.givenBack[set] = failedCreation{r.at, r.catalog.Workloads[set].QuotaIsFull}
			refused[set] = count
		}
	}
	for _, p := range s.pods {
		switch set := placement.ParentOf(p).UID; {
		case isReleased(p) && refused[set] > 0:
			refused[set]--
			r.propose(s, act{kind: putBackPod, object: p})
		case isReleased(p):
			r.propose(s, act{kind: evictPod, object: p})
		case !kube.IsTerminating(p) && r.mayTry(s, set):
			r.propose(s, act{kind: releasePod, object: p})
		}
	}
}

func (r *round) mayTry(s *subject, set types.UID) bool {
	return r.at.Sub(s.givenBack[set].at) >= releaseAgainAfter
}

// mayReplace also holds for a pod that is not scheduled yet, or is released itself.
func mayReplace(p, old *corev1.Pod) bool {
	return placement.ParentOf(p).UID == placement.ParentOf(old).UID &&
		old.CreationTimestamp.Before(&p.CreationTimestamp) && p.Spec.NodeName != old.Spec.NodeName
}

// rivals are the replacements that a ReplicaSet might keep in place of a pod that is put back,
// although they do not work. The old pod may not be ready either, until its kubelet has reported.
func rivals(old *corev1.Pod, all []*corev1.Pod) (pods []*corev1.Pod) {
	for _, p := range all {
		fails := !kube.IsPodReady(p) && !kube.IsTerminating(p) && !isMarked(p)
		if mayReplace(p, old) && fails && p.Annotations[corev1.PodDeletionCost] == "" {
			pods = append(pods, p)
		}
	}
	return pods
}

// isContested says whether a ReplicaSet could keep a pod that has not shown that it works, in place
// of the old one. It looks at the phase and at readiness before the deletion cost.
func (r *round) isContested(old *corev1.Pod) bool {
	return slices.ContainsFunc(r.census.pods, func(p *corev1.Pod) bool {
		isInSet := !placement.IsReleased(p) && !kube.IsTerminating(p)
		isFurther := p.Status.Phase == corev1.PodRunning && old.Status.Phase != corev1.PodRunning
		outranks := kube.IsPodReady(p) || isFurther
		return mayReplace(p, old) && isInSet && outranks && !r.steady[p.UID]
	})
}

// putBack gives the ReplicaSets one pod too many. Each keeps the ready ones.
func (r *round) putBack(s *subject) {
	for _, p := range s.pods {
		if !isReleased(p) {
			continue
		}
		r.wantsCatalog = true
		r.wantsCensus = true
		// A census from before the return may lack the replacement.
		waits := !r.census.at.After(s.nodeHistory.sign.Since) || r.isContested(p)
		for _, rival := range rivals(p, r.census.pods) {
			demotion := act{kind: demotePod, object: rival}
			r.propose(s, demotion)
			waits = waits || !r.rejected[demotion.key()]
		}
		if !waits || r.sinceStep(s) >= contestPatience {
			r.propose(s, act{kind: putBackPod, object: p})
		}
	}
}
