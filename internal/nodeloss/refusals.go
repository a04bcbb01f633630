package nodeloss

import (
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"twok/internal/daemon"
	"twok/internal/kube"
	"twok/internal/nodeloss/placement"
	"twok/internal/suspicion"
)

// proposal is an act with all that is known in its round.
type proposal struct {
	*round
	s *subject
	a act
}

// refusal is a row of the table.
type refusal struct {
	name   string
	covers func(actKind) bool
	holds  func(proposal) bool
	text   string // for the log; empty: it is in the ordinary course of a loss
}

type refusedAct struct {
	act
	by *refusal
}

func all(e effect) func(actKind) bool {
	return func(k actKind) bool { return kinds[k].effect&e != 0 }
}

func only(some ...actKind) func(actKind) bool {
	return func(k actKind) bool { return slices.Contains(some, k) }
}

// refusals is the table through which every act passes. The first row that holds names the cause.
// The zero value of each fact refuses, because what is not known is no permission.
var refusals = []refusal{
	{"off", all(accuses | changes), proposal.isOff, ""},
	{"own-node", all(accuses | changes), proposal.isOwnNode, ""},
	{"not-lost", all(changes), proposal.isNotLost, ""},
	{"reached", all(changes), proposal.mayBeReached, ""},
	{"starting", all(withdraws | adds), proposal.mayStartSoon, ""},
	{"exempt", all(changes), proposal.isExempt, "the node has the label " + placement.PolicyLabel},
	{"left-alone", all(changes), proposal.isLeftAlone, ""},
	{"operator", only(markPod), proposal.keepsReadiness, ""},
	{"last-endpoint", only(markPod), proposal.helpsNoService, ""},

	{"no-command", all(fences | powersOn), proposal.lacksCommand, ""},
	{"only-once", only(addStandIn), proposal.runsOnlyOnce, ""},
	{"too-early", only(addStandIn, announceFence), proposal.isTooEarly, ""},
	{"cordoned", all(adds | fences | powersOn), proposal.isCordoned, cordoned},
	{"shut-down", all(adds | fences), proposal.hasShutDown, shutDown},
	{"etcd-unknown", all(adds | fences), proposal.lacksEtcd, "the state of etcd is not known"},
	{"maintenance", all(adds | fences), proposal.isMaintenance, maintenance},
	{"spared", all(adds | fences), proposal.isSpared, "its outage is planned"},
	{"enough", only(addStandIn), proposal.needsNoStandIn, "its ReplicaSet has enough pods"},

	{"by-hand", all(fences | powersOn), proposal.isFencedByHand, "it was fenced manually"},
	{"no-gain", all(fences), proposal.helpsNoPod, "fencing it would not allow any pod to move"},
	{"csi-driver", all(fences), proposal.mayLoseVolume, "a CSI driver lacks the label " +
		placement.FenceLabel + "=" + placement.FenceSafe},
	{"never-reached", all(fences | powersOn), proposal.mayBeBooting,
		"it has not been reachable since this machine booted"},
	{"stalled", all(fences), proposal.isStalled, "it is stalled, but still responds"},
	{"voter", all(fences), proposal.hasVoter, "its etcd member is still a voter"},
	{"false-proof", all(fences), proposal.hadFalseProof, "the fence command was wrong about it"},

	{"no-proof", all(needsProof), proposal.lacksProof, ""},
	{"schedulable", only(deletePod, addTaint), proposal.takesPods, ""},
	{"cannot-move", only(deletePod), proposal.cannotMove, ""},
	{"stranded", only(deletePod, forcePod), proposal.strandsSuccessor,
		"its replacement could be scheduled to another lost node"},
	{"not-settled", only(forcePod, addTaint), proposal.mayStartPods, ""},
	{"would-evict", only(markNode), proposal.wouldEvict, "that would affect pods that stay"},
	{"fence-pending", all(powersOn), proposal.mayGoOff, "a fence command may still take effect"},
	{"stale-apiserver", all(powersOn), proposal.mayReadStalePods,
		"the node could read outdated pods from the apiserver of another lost node"},
	{"readiness-unknown", only(restorePod), proposal.cannotKnowReadiness, ""},

	{"observe", all(changes), proposal.onlyObserves, "the mode is observe"},
}

// isAboutPod says whether a row can only refuse the stand-in for a single pod, or its deletion.
func (r *refusal) isAboutPod() bool {
	return (r.covers(addStandIn) || r.covers(deletePod)) && !r.covers(announceFence)
}

// byObserver is the last row, so an observer logs only what would otherwise be done.
var byObserver = &refusals[len(refusals)-1]

// The signs of a planned absence.
const (
	cordoned    = "it is cordoned"
	shutDown    = "it was shut down gracefully, or its watcher was stopped"
	maintenance = "the pair is paused, or a member has handed over or is drained"
)

// refusal returns nil for an act that may be carried out.
func (p proposal) refusal() *refusal {
	if kinds[p.a.kind].effect == 0 {
		return &refusal{name: "unknown-act", text: "the action is unknown"}
	}
	for i, row := range refusals {
		if row.covers(p.a.kind) && row.holds(p) {
			return &refusals[i]
		}
	}
	return nil
}

func (p proposal) treatment() placement.Treatment { return p.catalog.TreatmentOf(p.a.pod()) }

func (p proposal) isOff() bool        { return p.Mode != daemon.Enforce && !p.onlyObserves() }
func (p proposal) onlyObserves() bool { return p.Mode == daemon.Observe }
func (p proposal) isOwnNode() bool    { return p.s.Name == p.self }
func (p proposal) isNotLost() bool    { return !p.s.isLost() }
func (p proposal) isExempt() bool     { return IsExempt(p.s.Node) }
func (p proposal) isLeftAlone() bool  { return p.a.pod() != nil && !p.treatment().Managed }

func (p proposal) mayBeReached() bool {
	if p.s.loss.Stalled {
		// A holder that stands still gives nothing up, and a connection may still work.
		return p.a.kind == freeLease || p.a.kind == disconnect
	}
	return !p.s.reach.Silent() || suspicion.VouchedFor(p.peers(p.s))
}

func (p proposal) isStalled() bool { return p.s.loss.Stalled }

// mayStartSoon is for a restart of the whole cluster, which finds an old verdict.
func (p proposal) mayStartSoon() bool { return p.mayBeBooting() && p.absence(p.s) < kubeletPause }

// mayBeBooting keeps a fence from a node that is slow to boot. A power-on disturbs no boot.
func (p proposal) mayBeBooting() bool {
	return !p.s.reach.EverReached && p.s.loss.Fence != Off && p.s.loss.Fence != PoweringOn &&
		p.a.kind != announcePowerOn
}

// asksForMark ignores the label on a stalled node. A pod there may still work, and an operator that
// reaches its primary promotes no other.
func (p proposal) asksForMark() bool { return p.treatment().Immediate && !p.isStalled() }

func (p proposal) keepsReadiness() bool {
	return p.lacksProof() && p.treatment().Watched && !p.asksForMark()
}

func (p proposal) helpsNoService() bool {
	return p.lacksProof() && !p.asksForMark() && !p.dispensable[p.a.object.GetUID()]
}

func (p proposal) lacksCommand() bool { return p.commandFor(kinds[p.a.kind].effect) == "" }
func (p proposal) runsOnlyOnce() bool { return p.treatment().Way != placement.Replaced }

func (p proposal) isTooEarly() bool {
	switch {
	case p.a.kind == addStandIn && p.cluster == nil: // the other replicas are not known yet
		return true
	case p.a.kind == addStandIn && (p.treatment().Immediate || p.s.loss.Proved):
		return false
	case p.EvictAfter == Never:
		return p.a.kind == addStandIn || p.absence(p.s) < DefaultEvictAfter
	}
	return p.absence(p.s) < p.EvictAfter
}

func (p proposal) isCordoned() bool    { return p.s.Spec.Unschedulable }
func (p proposal) lacksEtcd() bool     { return len(p.etcd.Voters) == 0 }
func (p proposal) isMaintenance() bool { return p.etcd.Maintenance }
func (p proposal) isSpared() bool      { return p.s.loss.Fence == Spared }

// hasShutDown also reads what a kubelet with a shutdownGracePeriod reports before it ends its pods.
// etcd is one of those, so no hand-over follows, and the watcher may find no API for its last word.
// After a fence command, a shutdown may be that command's work.
func (p proposal) hasShutDown() bool {
	announced := announcesShutdown(p.s.Node)
	return (announced || p.s.heartbeat.Stopped) && p.s.loss.Attempts == 0
}

func announcesShutdown(n *corev1.Node) bool {
	ready, _ := kube.NodeReady(n)
	return ready.Status == corev1.ConditionFalse &&
		strings.Contains(ready.Message, "node is shutting down")
}

// takesPods says whether the successor of a deleted pod could be scheduled to the lost node.
func (p proposal) takesPods() bool { return p.awaits(p.s, stopScheduling) }

func (p proposal) needsNoStandIn() bool {
	uid := p.a.origin.Set
	set := p.replicasOf(uid)
	return p.cluster == nil || set.elsewhere+set.standIns >= p.catalog.Workloads[uid].Replicas
}

func (p proposal) mayLoseVolume() bool {
	return p.catalog == nil || len(p.catalog.UndeclaredDrivers(p.s.pods)) > 0
}

func (p proposal) isFencedByHand() bool {
	return slices.ContainsFunc(p.s.Spec.Taints, func(t corev1.Taint) bool {
		isOwn := t.Value == outOfService.Value && t.Effect == outOfService.Effect
		return t.Key == outOfService.Key && !isOwn
	})
}

func (p proposal) helpsNoPod() bool    { return !p.fenceHelps(p.s) }
func (p proposal) hasVoter() bool      { return p.etcd.dependsOn(p.s.Node) }
func (p proposal) hadFalseProof() bool { return StateOf(p.s.Node).FalseProof }
func (p proposal) lacksProof() bool    { return p.s.loss.Fence != Off }
func (p proposal) cannotMove() bool    { return !p.canMove(p.a.pod()) }

func (p proposal) strandsSuccessor() bool { return p.wouldStrand(p.s, p.a.pod()) }

// mayStartPods keeps N7. With the taint, Kubernetes deletes each terminating pod by force.
func (p proposal) mayStartPods() bool {
	if p.a.kind == forcePod {
		return !p.isSettled(p.a.pod())
	}
	return p.cluster == nil || p.awaits(p.s, deletePod) || p.awaitsOtherLoss(p.s) ||
		p.awaitsSettling(p.s)
}

// wouldEvict says whether a pod that stays has a toleration that would end during a boot. The node
// controller also marks no pods of a Node that another program has marked.
func (p proposal) wouldEvict() bool {
	const usualSeconds = 300
	return slices.ContainsFunc(p.s.pods, func(pod *corev1.Pod) bool {
		seconds, isEvicted := placement.EvictedAfter(pod)
		endsEarly := isEvicted && seconds < usualSeconds
		return !kube.IsTerminating(pod) && (endsEarly || !p.catalog.TreatmentOf(pod).Managed)
	})
}

func (p proposal) mayGoOff() bool { return p.s.loss.Pending }

// mayReadStalePods knows that an apiserver without a quorum answers a kubelet from its cache, which
// still has the pods that have moved. One that has rebooted has no cache.
func (p proposal) mayReadStalePods() bool {
	return slices.ContainsFunc(p.subjects, func(o *subject) bool {
		isOther := o != p.s && o.Name != p.self && kube.IsControlPlane(o.Node)
		return isOther && !o.reach.LastProbeOK && !(o.isLost() && o.loss.Proved)
	})
}

func (p proposal) cannotKnowReadiness() bool { return !p.s.hasRunOn() }
