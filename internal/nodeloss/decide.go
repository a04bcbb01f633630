package nodeloss

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/types"

	"twok/internal/kube"
	"twok/internal/nodeloss/placement"
	"twok/internal/suspicion"
)

// view is what one round knows. All times are by the local clock.
type view struct {
	began, at time.Time // of the reads
	self      string
	process   string // tells this controller from an earlier one of its node
	Settings
	roundTrip time.Duration // of a read from etcd

	// These are read in each round, in this order.
	nodes     []*corev1.Node
	standIns  []*corev1.Pod
	slices    []*discoveryv1.EndpointSlice
	hasSlices bool          // they were wanted, whether or not the read has failed
	pods      []*corev1.Pod // of the nodes that are lost, or have something of a loss left
	leaders   []leaderLease
	// apiservers has the renewTime of each apiserver's Lease, by the name of its host.
	apiservers map[string]string
	// renewed has the renewTime of each kubelet's Lease. It is read last, because it shows that a
	// node was still silent when its pods were as read.
	renewed map[string]string

	// These are read beside the loop, and only around a loss. The zero value means not known.
	catalog *placement.Catalog
	census  census
	etcd    Etcd

	reach map[string]suspicion.Reachability
	// workerInterval is the time between two probes of a worker.
	workerInterval time.Duration
	commands       map[string]command // the last one that this process has started, by node
	rejected       map[actKey]error   // the acts that keep failing
}

// census has the pods of all nodes.
type census struct {
	at   time.Time // when its read began
	pods []*corev1.Pod
}

// history is what decide carries from one round to the next. The zero value is a controller that
// has just started, and it is the most careful one.
type history struct {
	suspicions, challenges suspicion.Open
	nodes                  map[string]nodeHistory
	// terminatingSince is when each pod of a lost node was first seen to be deleted.
	terminatingSince map[types.UID]time.Time
	// ready has the last transition of each ready pod, and standIn each lost pod's latest stand-in.
	ready, standIn map[types.UID]suspicion.Tracked
	// backSince is since when a ReplicaSet with stand-ins has no pod on a lost node.
	backSince map[types.UID]time.Time
}

// nodeHistory begins anew at each sign of life.
type nodeHistory struct {
	sign suspicion.Tracked
	// withdrawn says that no Service has a ready endpoint on the lost node any more.
	withdrawn bool
	// disconnected are the pods to which this node has closed its connections.
	disconnected []types.UID
	// atProof has the node's pods at the proof. A later pod has been put on the lost node in spite of
	// its taint, and its successor would be too.
	atProof    map[types.UID]bool
	askedSince time.Time // when an open suspicion was first seen
	heldAt     time.Time // when a pod last waited for Kubernetes to mark another node not ready
	lasting
}

// lasting is the history of a node that outlasts a sign of life.
type lasting struct {
	// step is how far the fence is, and times its back-off.
	step       suspicion.Tracked
	answeredAt time.Time // when the node has last answered a suspicion
	hasWritten bool      // its sign has changed since this controller started
	// apiserver is the renewTime of its apiserver's Lease, and stall its stallSign.
	apiserver, stall suspicion.Tracked
}

// plan is the result of decide.
type plan struct {
	acts    []act
	refused []refusedAct
	// The next round has to know these too. The catalog comes with the state of etcd.
	wantsCatalog, wantsCensus, wantsSlices bool
	// commanded are the nodes whose command may go on.
	commanded []string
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
	subjects     []*subject
	cluster      *placement.Cluster // nil without the catalog or the census
	// dispensable are the pods without which a Service is better off, and steady those that have shown
	// that they work.
	dispensable, steady map[types.UID]bool
	sets                map[types.UID]*replicas
	standInFor          map[types.UID]*corev1.Pod // those that stay
}

// subject is a Node with its notes.
type subject struct {
	*corev1.Node
	pods         []*corev1.Pod
	heartbeat    heartbeat
	hasHeartbeat bool
	sign         sign
	suspicions   suspicions
	challenge    sign
	loss         loss
	hasLoss      bool
	reach        suspicion.Reachability
	nodeHistory
}

// isLost says whether the verdict still holds.
func (s *subject) isLost() bool {
	if s.loss.Stalled {
		return s.loss.sign == s.stallSign()
	}
	return s.hasLoss && s.loss.sign == s.sign
}

// silence is the time since a node was last reached, or has last answered.
func (r *round) silence(s *subject) time.Duration {
	return min(r.at.Sub(s.reach.SilentSince), r.at.Sub(s.answeredAt))
}

// absence is the time since the fault, as far as that is known.
func (r *round) absence(s *subject) time.Duration {
	if s.loss.Stalled {
		return r.at.Sub(s.stall.Since)
	}
	return r.silence(s)
}

// isGone says whether a node has stopped answering, with a verdict or without.
func (r *round) isGone(node string) bool {
	return r.reach[node].Lost() || slices.Contains(r.lost, node)
}

func (r *round) isGoneNode(n *corev1.Node) bool { return r.isGone(n.Name) }

func decide(v view, h history) (plan, history) {
	r := newRound(v, h)
	r.reviewStandIns()
	for _, s := range r.subjects {
		isSuspect := kube.IsControlPlane(s.Node) && (s.reach.Suspect() || s.isUnheard())
		r.busy = r.busy || isSuspect || isConcerned(s.Node)
		// The verdict must not wait for the catalog. A node behind a firewall is suspect for ever.
		r.wantsCatalog = r.wantsCatalog || isSuspect && r.at.Sub(s.reach.SilentSince) < quickFor
		r.judge(s)
		r.judgeStall(s)
		if s.hasLoss {
			r.actOnLoss(s)
		}
		if !s.isLost() {
			r.actOnReturn(s)
		}
		r.next.nodes[s.Name] = s.nodeHistory
	}
	return r.plan, r.next
}

// actOnLoss proposes all that could be done, and leaves it to the table of refusals what may be.
// Of several acts on one object the first is carried out.
func (r *round) actOnLoss(s *subject) {
	r.wantsCatalog = true
	r.wantsCensus = true
	r.followFence(s)
	r.notePlannedAbsence(s)
	r.freeLeases(s)
	r.actOnProof(s)
	r.withdraw(s)
	r.disconnect(s)
	r.addStandIns(s)
	r.beginFence(s)
	r.powerOn(s)
}

func newRound(v view, h history) *round {
	r := &round{view: v, before: h, steady: map[types.UID]bool{}, sets: map[types.UID]*replicas{},
		standInFor: map[types.UID]*corev1.Pod{}}
	r.next = history{nodes: map[string]nodeHistory{},
		terminatingSince: map[types.UID]time.Time{}, backSince: map[types.UID]time.Time{},
		ready: map[types.UID]suspicion.Tracked{}, standIn: map[types.UID]suspicion.Tracked{}}
	for _, n := range r.nodes {
		s := r.subjectOf(n)
		r.subjects = append(r.subjects, s)
		if s.isLost() {
			r.lost = append(r.lost, s.Name)
		}
	}
	if v.catalog != nil && !v.census.at.IsZero() {
		r.cluster = placement.Of(v.nodes, v.census.pods, v.catalog)
		r.observeReplicas()
	}
	r.observeSuspicions()
	r.observeChallenges()
	r.observeTerminations()
	r.dispensable = r.dispensablePods()
	return r
}

func (r *round) subjectOf(n *corev1.Node) *subject {
	s := &subject{Node: n, reach: r.reach[n.Name], nodeHistory: r.before.nodes[n.Name]}
	s.heartbeat, s.hasHeartbeat = noteOf[heartbeat](n, heartbeatAnnotation)
	s.suspicions, _ = noteOf[suspicions](n, suspicionsAnnotation)
	s.challenge, _ = noteOf[sign](n, challengeAnnotation)
	s.loss, s.hasLoss = noteOf[loss](n, lossAnnotation)
	s.sign = sign{s.heartbeat.Boot, s.heartbeat.Count, r.renewed[n.Name]}
	renewal := r.apiserverRenewal(n.Name)
	if renewal == "" && s.loss.Stalled { // Kubernetes deletes the Lease after an hour
		renewal = s.loss.Renewed
	}
	s.apiserver = s.apiserver.Observe(renewal, r.at)
	if s.nodeHistory.sign.Text != s.sign.String() {
		s.hasWritten = s.nodeHistory.sign.Text != ""
		s.nodeHistory = nodeHistory{lasting: s.lasting}
		if _, wasAsked := r.before.suspicions.Since(n.Name); wasAsked {
			s.answeredAt = r.at
		}
	}
	s.nodeHistory.sign = s.nodeHistory.sign.Observe(s.sign.String(), r.at)
	s.step = s.step.Observe(s.loss.step(), r.at)
	s.stall = s.stall.Observe(s.stallSign().String(), r.at)
	for _, p := range r.pods {
		if p.Spec.NodeName == n.Name {
			s.pods = append(s.pods, p)
		}
	}
	return s
}

// subjectNamed returns nil if there is no such Node.
func (r *round) subjectNamed(name string) *subject {
	if i := slices.IndexFunc(r.subjects, func(s *subject) bool { return s.Name == name }); i >= 0 {
		return r.subjects[i]
	}
	return nil
}
