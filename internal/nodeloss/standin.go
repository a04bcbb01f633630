package nodeloss

import (
	"cmp"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"twok/internal/daemon"
	"twok/internal/kube"
	"twok/internal/nodeloss/placement"
)

// This file adds a stand-in for each lost pod that has asked for one, and removes it when the
// ReplicaSet's own pods serve (N4).

const (
	// steadyFor is how long such a pod must have been ready. Without a readiness probe, one that exits
	// at its start is ready for a moment.
	steadyFor = 10 * time.Second
	// standInPause is the least time between two stand-ins for one pod. A kubelet may reject each.
	standInPause = 5 * time.Second
	// returnPatience is how long twok waits for a pod to serve after its node's return. That pod may
	// be waiting too, for a lock that its stand-in holds.
	returnPatience = 10 * time.Minute
)

// replicas are the pods of one ReplicaSet.
type replicas struct {
	elsewhere, steady int  // of its own pods that are not on a lost node
	hasLostPod        bool // also one that Kubernetes has evicted
	standIns          int  // that stay, or that this round starts
}

func (r *round) replicasOf(set types.UID) *replicas {
	r.sets[set] = cmp.Or(r.sets[set], &replicas{})
	return r.sets[set]
}

// observeReplicas leaves out the ReplicaSets that no loss concerns.
func (r *round) observeReplicas() {
	for _, p := range r.pods { // the census may be older than a pod and its stand-in
		set := r.replicasOf(placement.ParentOf(p).UID)
		set.hasLostPod = set.hasLostPod || slices.Contains(r.lost, p.Spec.NodeName)
	}
	// Until its kubelet reports it, a pod has the status from before its node's reboot.
	outdated := map[types.UID]string{}
	for _, p := range r.standIns {
		o := placement.OriginOf(p)
		r.replicasOf(o.Set)
		if s := r.subjectNamed(o.Avoids[0]); s != nil && s.bootMark() != o.Boot {
			outdated[o.Pod] = o.Status
		}
	}
	for _, p := range r.census.pods {
		set := placement.ParentOf(p).UID
		if r.sets[set] == nil || slices.Contains(r.lost, p.Spec.NodeName) || kube.IsTerminating(p) {
			continue
		}
		r.replicasOf(set).elsewhere++
		if !kube.Serves(p) || r.isGone(p.Spec.NodeName) || outdated[p.UID] == placement.StatusMark(p) {
			continue
		}
		ready, _ := kube.PodReady(p)
		r.next.ready[p.UID] = r.before.ready[p.UID].Observe(ready.LastTransitionTime.String(), r.at)
		needed := max(steadyFor, time.Duration(r.catalog.Workloads[set].MinReadySeconds)*time.Second)
		if r.census.at.Sub(r.next.ready[p.UID].Since) >= needed {
			r.replicasOf(set).steady++
			r.steady[p.UID] = true
		}
	}
}

// bootMark changes as soon as the node's watcher or its kubelet writes after a reboot.
func (s *subject) bootMark() string { return s.heartbeat.Boot + " " + s.Status.NodeInfo.BootID }

// reviewStandIns keeps those that serve first. Each controller chooses the same ones, because the
// API lists them in order.
func (r *round) reviewStandIns() {
	active := slices.DeleteFunc(slices.Clone(r.standIns), kube.IsTerminating)
	if len(active) == 0 {
		return
	}
	r.busy = true
	r.wantsCatalog = true
	r.wantsCensus = true
	for _, serving := range []bool{true, false} {
		for _, p := range active {
			if kube.Serves(p) == serving && r.cluster != nil {
				r.review(p, placement.OriginOf(p))
			}
		}
	}
}

func (r *round) review(p *corev1.Pod, o placement.Origin) {
	r.next.standIn[o.Pod] = r.before.standIn[o.Pod].Observe(string(p.UID), r.at)
	if !r.replicasOf(o.Set).hasLostPod {
		r.next.backSince[o.Set] = cmp.Or(r.before.backSince[o.Set], r.at)
	}
	why := cmp.Or(r.whyUnfit(p, o), r.whyNeedless(p, o))
	if why == "" {
		r.replicasOf(o.Set).standIns++
		r.standInFor[o.Pod] = p
		return
	}
	s := cmp.Or(r.subjectNamed(o.Avoids[0]), r.subjectNamed(r.self), r.subjects[0])
	r.propose(s, act{kind: removeStandIn, object: p, detail: kube.NameOf(p) + " (" + why + ")"})
}

// mayHost does not rely on taints, because a stand-in may tolerate them all.
func (r *round) mayHost(node string) bool {
	s := r.subjectNamed(node)
	return s != nil && kube.IsNodeReady(s.Node) && !r.isGone(node)
}

// oldPod returns nil if the pod is gone, or its node is not lost any more.
func (r *round) oldPod(o placement.Origin) *corev1.Pod {
	if i := slices.IndexFunc(r.pods, func(p *corev1.Pod) bool { return p.UID == o.Pod }); i >= 0 {
		return r.pods[i]
	}
	return nil
}

// whyUnfit says why another stand-in might do better, or nothing.
func (r *round) whyUnfit(p *corev1.Pod, o placement.Origin) string {
	isBack := func(node string) bool { return r.reach[node].LastProbeOK && r.mayHost(node) }
	wouldRetry := r.Mode == daemon.Enforce && !slices.Contains(r.lost, r.self)
	old := r.oldPod(o)
	switch host := r.subjectNamed(p.Spec.NodeName); {
	case kube.IsDone(p):
		return "it has ended"
	case old != nil && placement.MissingContainer(p, old) != "":
		return "it lacks a container"
	case host == nil && slices.ContainsFunc(o.Avoids, isBack) && wouldRetry:
		return "it is not scheduled, and a node is back"
	case host == nil:
	case host.isLost(), !kube.IsNodeReady(host.Node):
		return "its node does not respond"
	// A probe alone does not end a pod that has started, because its clients may still reach it.
	case host.reach.Lost() && p.Status.StartTime == nil && wouldRetry:
		return "its node has not started it"
	}
	return ""
}

func (r *round) whyNeedless(p *corev1.Pod, o placement.Origin) string {
	patience := returnPatience
	if !kube.Serves(p) { // such as the stand-in of a broken rollout
		patience = steadyFor
	}
	switch set := r.replicasOf(o.Set); {
	case r.steady[o.Pod]:
		return "the old pod serves again"
	case set.steady+set.standIns >= r.catalog.Workloads[o.Set].Replicas:
		return "its ReplicaSet has enough pods"
	case !r.catalog.AsksForStandIn(r.oldPod(o), p, o.Set):
		return "the label " + placement.PolicyLabel + " no longer asks for it"
	case !set.hasLostPod && r.at.Sub(r.next.backSince[o.Set]) >= patience:
		return "the loss is over"
	}
	return ""
}

func (r *round) addStandIns(s *subject) {
	avoids := []string{s.Name}
	for _, n := range r.nodes {
		if n != s.Node && !r.mayHost(n.Name) {
			avoids = append(avoids, n.Name)
		}
	}
	for _, p := range s.pods {
		last := cmp.Or(r.next.standIn[p.UID], r.before.standIn[p.UID])
		r.next.standIn[p.UID] = last
		isReplaced := kube.IsTerminating(p) || r.standInFor[p.UID] != nil
		if isReplaced || r.at.Sub(last.Since) < standInPause {
			continue
		}
		o := placement.Origin{Pod: p.UID, Set: placement.ParentOf(p).UID, Avoids: avoids,
			Boot: s.bootMark(), Status: placement.StatusMark(p)}
		name := placement.StandInName(p, r.standIns)
		if r.propose(s, act{kind: addStandIn, object: p, standIn: name, origin: o}) {
			r.replicasOf(o.Set).standIns++
		}
	}
}

// awaitsScheduler says whether it is not known yet if there is room for a pod's stand-in.
func (r *round) awaitsScheduler(old *corev1.Pod) bool {
	p := r.standInFor[old.UID]
	return p != nil && p.Spec.NodeName == "" && !r.lacksRoom(old)
}

// lacksRoom says whether a quota or the scheduler keeps a pod's stand-in from starting.
func (r *round) lacksRoom(old *corev1.Pod) bool {
	if p := r.standInFor[old.UID]; p != nil {
		return slices.ContainsFunc(p.Status.Conditions,
			func(c corev1.PodCondition) bool { return c.Reason == corev1.PodReasonUnschedulable })
	}
	err := r.rejected[actKey{addStandIn, old.UID}]
	return err != nil && strings.Contains(err.Error(), "exceeded quota")
}
