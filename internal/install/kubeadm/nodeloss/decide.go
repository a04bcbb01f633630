package nodeloss

import (
	"time"

	"twok/internal/install/kubeadm/placement"
	"twok/internal/kube"
	"twok/internal/suspicion"
)

// view is what one round has read, in the order of these fields. All times are by the local clock.
type view struct {
	began, at time.Time // of the reads
	self      string
	process   string // tells this watcher from an earlier one of its node
	Settings
	roundTrip time.Duration // of a read from etcd

	nodes []kube.Node
	// pods are those of the nodes with a loss or with twok's taint. With workloads they are all.
	pods          []kube.Pod
	workloads     placement.Workloads // nil: not read
	services      *services           // nil: not read
	triedServices bool                // also if that has failed
	leaders       []leaderLease
	// renewed has the renewTime of each kubelet's Lease. It is read last, because it shows that a
	// node was still silent when its pods were as read.
	renewed map[string]string

	reach map[string]suspicion.Reachability
	// workerInterval is the time between two probes of a worker.
	workerInterval time.Duration
	pair           Pair
	commands       map[string]command // the fence commands of this process, by node
}

type services struct {
	slices []kube.EndpointSlice
	// keepUnready has NAMESPACE/NAME of those that publish pods which are not ready.
	keepUnready map[string]bool
}

// leaderLease is that of the controller manager or of the scheduler.
type leaderLease struct {
	kube.Lease
	seenAt time.Time // when this version was first seen
}

// command is one run of the fence command.
type command struct {
	sign
	state FenceState // Fencing, Off or Failed
	err   string
}

// history is what decide carries from one round to the next. The zero value is a watcher that has
// just started, and it is the most careful one.
type history struct {
	suspicions suspicion.Open
	nodes      map[string]nodeHistory
	// endingSince is when each pod of a lost node was first seen to be deleted, by UID.
	endingSince map[string]time.Time
}

type nodeHistory struct {
	sign suspicion.Tracked
	loss suspicion.Tracked // the annotation
	// withdrawn says that no Service has a ready endpoint on the lost node any more.
	withdrawn bool
	// nextEviction spaces the reads of all pods, for a pod that can run nowhere else.
	nextEviction time.Time
	// The UIDs of the node's pods at the first eviction, and at the proof. A later pod has been put on
	// the lost node in spite of its taint, and its replacement would be too.
	atEviction, atProof map[string]bool
	askedSince          time.Time // when an open suspicion was first seen
	// answeredAt is when the node has last answered a suspicion. It outlasts a change of the sign.
	answeredAt time.Time
}

// plan is the result of decide.
type plan struct {
	acts []act
	// The next round has to read these too.
	wantsWorkloads, wantsServices bool
	// fencing are the nodes whose command may go on.
	fencing []string
	// busy says that a control-plane node is not reached, or that a loss has not ended.
	busy bool
	// awaitsAnswer says that the time for an answer runs, which it does only between quick rounds.
	awaitsAnswer bool
	lost         []string
}

// round is one call of decide.
type round struct {
	view
	plan
	before, next history
	cluster      *placement.Cluster // with the evictions so far; nil: there were none
}

// subject is a Node with its notes.
type subject struct {
	kube.Node
	name         string
	heartbeat    heartbeat
	hasHeartbeat bool
	sign         sign
	suspicions   suspicions
	loss         loss
	hasLoss      bool
	reach        suspicion.Reachability
	nodeHistory
}

// isLost says whether the verdict still holds.
func (s *subject) isLost() bool { return s.hasLoss && s.loss.sign == s.sign }

// silence is the time since a node was last reached, or has last answered.
func (r *round) silence(s *subject) time.Duration {
	return min(r.at.Sub(s.reach.SilentSince), r.at.Sub(s.answeredAt))
}

func decide(v view, h history) (plan, history) {
	r := &round{view: v, before: h,
		next: history{nodes: map[string]nodeHistory{}, endingSince: map[string]time.Time{}}}
	all := r.subjects()
	r.observeSuspicions(all)
	for _, s := range all {
		r.busy = r.busy || s.hasLoss || hasOwnTaint(s.Node) || s.IsControlPlane() && s.reach.Suspect()
		if s.name != r.self {
			r.judge(s, all)
		}
		if s.isLost() {
			r.lost = append(r.lost, s.name)
			r.actOnLoss(s, all)
		} else {
			r.actOnReturn(s)
		}
		r.next.nodes[s.name] = s.nodeHistory
	}
	return r.plan, r.next
}

func (r *round) subjects() (all []*subject) {
	for _, n := range r.nodes {
		name := n.Meta.Name
		s := &subject{Node: n, name: name, reach: r.reach[name], nodeHistory: r.before.nodes[name]}
		s.heartbeat, s.hasHeartbeat = noteOf[heartbeat](n, heartbeatAnnotation)
		s.suspicions, _ = noteOf[suspicions](n, suspicionsAnnotation)
		s.loss, s.hasLoss = noteOf[loss](n, lossAnnotation)
		s.sign = sign{s.heartbeat.Boot, s.heartbeat.Count, r.renewed[name]}
		if s.nodeHistory.sign.Text != s.sign.String() {
			s.nodeHistory = nodeHistory{answeredAt: s.answeredAt}
			if _, wasAsked := r.before.suspicions.Since(name); wasAsked {
				s.answeredAt = r.at
			}
		}
		s.nodeHistory.sign = s.nodeHistory.sign.Observe(s.sign.String(), r.at)
		s.nodeHistory.loss = s.nodeHistory.loss.Observe(n.Meta.Annotations[lossAnnotation], r.at)
		all = append(all, s)
	}
	return all
}

func (r *round) podsOf(s *subject) (pods []kube.Pod) {
	for _, p := range r.pods {
		if p.Spec.NodeName == s.name {
			pods = append(pods, p)
		}
	}
	return pods
}

// firstOf returns the UIDs of the pods, unless they are known from an earlier round.
func firstOf(known map[string]bool, pods []kube.Pod) map[string]bool {
	if known != nil {
		return known
	}
	known = map[string]bool{}
	for _, p := range pods {
		known[p.Meta.UID] = true
	}
	return known
}
