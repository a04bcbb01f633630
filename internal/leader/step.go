package leader

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// minPollInterval is the shortest time between two polls.
const minPollInterval = 50 * time.Millisecond

// Decision is the result of a poll.
type Decision struct {
	Reason Reason
	Detail string // the reason with the members' names

	Leader uint64                 // zero: no member names one
	States map[uint64]MemberState // of the voters
	Hold   time.Duration          // in force now

	// The next poll is due after NextPoll. It also probes the peer ports if Probe is set, and reads
	// the members' metrics if Metrics is set.
	NextPoll       time.Duration
	Probe, Metrics bool
}

// Transfer says that the caller must request a transfer from Leader at once, and then call
// State.AfterTransfer.
func (d Decision) Transfer() bool { return d.Reason == Rescue || d.Reason == Preferred }

// Step decides what the local member does after a poll.
func Step(s State, obs Observation, settings DecisionSettings) (State, Decision) {
	s = s.observe(obs)
	e := evaluation{State: s, obs: obs, settings: settings, Decision: Decision{
		Leader: obs.leader(), Hold: s.hold(settings), NextPoll: settings.Interval,
		States: make(map[uint64]MemberState, len(s.voters)),
	}}
	for _, v := range s.voters {
		e.States[v.ID] = v.state
	}
	cutOff := e.votersWhere(func(v voter) bool { return v.state.CutOff() })
	if e.requireFollower() {
		if len(cutOff) > 0 {
			e.rescue(cutOff)
		} else {
			e.transferByWeight()
		}
	}
	if e.Reason == Leading {
		e.requestEvidence(cutOff)
	}
	if e.Transfer() && settings.Observe {
		e.setReason(ModeObserve, "would request a transfer: %s", e.Detail)
	}
	return s, e.Decision
}

// evaluation is one decision under way. Its guards are the methods named require…. A guard that
// fails sets the reason and returns false. A guard may also bring the next poll forward, or ask it
// for more evidence.
type evaluation struct {
	State
	Decision
	obs      Observation
	settings DecisionSettings
}

// setReason sets the reason and the detail. It returns false, for a guard to pass on.
func (e *evaluation) setReason(r Reason, format string, args ...any) bool {
	e.Reason = r
	e.Detail = fmt.Sprintf(format, args...)
	return false
}

func (e *evaluation) votersWhere(match func(voter) bool) (vs []voter) {
	for _, v := range e.voters {
		if match(v) {
			vs = append(vs, v)
		}
	}
	return vs
}

// requireFollower passes if the local member is a voter that follows a leader which answers it.
func (e *evaluation) requireFollower() bool {
	self := e.obs.Self
	leader := e.obs.member(e.Leader)
	switch {
	case self.Learner:
		return e.setReason(Learner, "this member is a learner")
	case self.Denied:
		return e.setReason(NoAccess, "the local etcd rejects the credentials")
	case !self.Answered:
		return e.setReason(EtcdUnreached, "the local etcd does not respond")
	case self.ID == 0: // a password gets no token without a leader
		return e.setReason(Leaderless, "this member has no leader")
	case e.States[self.ID] == "":
		e.Probe = true
		return e.setReason(NoMemberList, "no member list has %s as a voter", self)
	case len(e.voters) < 3:
		return e.setReason(TooFewVoters, "the voters are %s", names(e.voters))
	case self.Leader == 0:
		return e.setReason(Leaderless, "this member has no leader")
	case self.Leader != e.Leader, leader.Answered && leader.Leader != leader.ID:
		return e.setReason(Election, "the leader is changing")
	case self.ID == e.Leader:
		return e.setReason(Leading, "this member leads")
	case leader.Denied:
		return e.setReason(NoAccess, "the leader %s rejects the credentials", leader)
	case !leader.Answered:
		e.Probe = e.States[e.Leader] == "" // the member list is old
		return e.setReason(LeaderUnreached, "the leader %s does not respond", leader)
	}
	return true
}

// requestEvidence has the next poll find out whether voters are cut off although this leader
// reaches them. That poll comes at once, because another member is about to take the leadership.
func (e *evaluation) requestEvidence(cutOff []voter) {
	for _, v := range cutOff {
		e.Probe = true
		e.Metrics = e.Metrics || v.Peer == Reached && v.state != StateNoLeader
		if v.Peer == NotAsked {
			e.NextPoll = minPollInterval
		}
	}
}

// rescue decides whether to request a transfer for voters that are cut off.
func (e *evaluation) rescue(cutOff []voter) {
	now := e.obs.Now
	leader := e.obs.member(e.Leader)
	if e.States[e.obs.Self.ID] != StateFollower {
		e.setReason(Behind, "this member receives no new entries from %s", leader)
		return
	}
	candidates := slices.DeleteFunc(slices.Clone(cutOff), func(v voter) bool {
		return now < v.cooldownUntil
	})
	if len(candidates) == 0 {
		e.setReason(Cooldown, "%s, which was also the case while this member was the leader",
			symptoms(cutOff))
		return
	}
	e.Probe = true
	first := slices.MinFunc(candidates, func(a, b voter) int {
		return cmp.Compare(e.due(a), e.due(b))
	})
	if !e.requireDue(e.due(first), Holding, symptoms(candidates)) {
		return
	}
	candidates = slices.DeleteFunc(candidates, func(v voter) bool { return now < e.due(v) })
	if !e.requireSafeToLead() {
		return
	}
	candidates = e.skipCatchingUp(candidates)
	if len(candidates) == 0 {
		return
	}
	if !slices.ContainsFunc(candidates, func(v voter) bool { return v.Peer == Reached }) {
		e.setReason(MemberUnreached, "the peer port of %s does not respond", names(candidates))
		return
	}
	if e.requireTurn(e.due(first)) {
		e.setReason(Rescue, "%s while %s leads", symptoms(candidates), leader)
	}
}

// due is when a voter has been cut off for long enough.
func (e *evaluation) due(v voter) time.Duration {
	switch v.state {
	case StateMute:
		return v.since + max(e.Hold, muteTimeout)
	case StateStalled:
		return v.since + max(e.Hold, stallTimeout-stallGrace)
	}
	return v.since + e.Hold
}

// skipCatchingUp leaves out the voters that the leader is bringing up to date, because a
// transfer would only make their snapshot begin again. Without the leader's metrics the states
// decide alone. It asks the next poll for those metrics, and sets the reason for each voter that it
// leaves out.
func (e *evaluation) skipCatchingUp(cutOff []voter) (rest []voter) {
	leader := e.obs.member(e.Leader)
	for _, v := range cutOff {
		e.Metrics = e.Metrics || v.state != StateNoLeader
		switch {
		case v.state == StateNoLeader:
			rest = append(rest, v)
		case leader.Metrics == NotAsked:
			e.awaitEvidence()
		case slices.Contains(leader.Snapshots, v.ID):
			e.setReason(CatchingUp, "%s is sending a snapshot to %s", leader, v)
		case v.catchesUpWith(leader):
			e.setReason(CatchingUp, "%s is not serving yet, but %s has a link to it", v, leader)
		default:
			rest = append(rest, v)
		}
	}
	return rest
}

// transferByWeight decides whether to request a transfer by weight.
func (e *evaluation) transferByWeight() {
	leader := e.obs.member(e.Leader)
	self := e.obs.member(e.obs.Self.ID)
	others := e.votersWhere(func(v voter) bool { return !v.state.hasLeader() })
	if len(others) > 0 {
		e.setReason(MemberUnreached, "cannot determine whether %s follows %s", names(others), leader)
		return
	}
	if e.settings.Weight <= leader.Weight {
		e.setReason(AllFollow, "every voter follows %s", leader)
		return
	}
	// Otherwise two members could each believe that they have the higher weight.
	if self.Weight != e.settings.Weight && !e.settings.Observe {
		e.setReason(WeightUnpublished, "the weight %d is not in %s yet", e.settings.Weight, WeightsKey)
		return
	}
	why := fmt.Sprintf("this member's weight is %d, and that of the leader %s is %d",
		e.settings.Weight, leader, leader.Weight)
	due := max(e.stableSince+e.settings.ReturnAfter<<e.setbacks, e.weightsCompleteAt)
	if !e.requireDue(due, Settling, why) {
		return
	}
	e.Probe = true
	if e.requireSafeToLead() && e.requireTurn(due) {
		e.setReason(Preferred, "%s", why)
	}
}

// requireSafeToLead passes if nobody would be worse off if the local member led.
func (e *evaluation) requireSafeToLead() bool {
	withLeader := e.votersWhere(func(v voter) bool { return v.state.hasLeader() })
	if len(withLeader) <= len(e.voters)/2 {
		return e.setReason(NoQuorum, "only %s of %d voters are known to follow the leader",
			names(withLeader), len(e.voters))
	}
	if e.obs.Self.Commit < e.expectedCommit {
		return e.setReason(Behind, "this member lacks entries that the leader had committed %v ago",
			maxCommitLag)
	}
	for _, v := range e.voters {
		switch {
		case v.ID == e.obs.Self.ID || v.Peer == Reached:
		case v.Peer == NotAsked:
			return e.awaitEvidence()
		case v.state.hasLeader():
			return e.setReason(MemberUnreached, "the peer port of %s does not respond", v)
		case !e.requireDown(v, withLeader):
			return false
		}
	}
	return true
}

// requireDown passes if neither the leader nor any follower has a link to a voter. From here alone,
// a member that is down looks like one behind a second partition, so it asks for their metrics.
func (e *evaluation) requireDown(v voter, withLeader []voter) bool {
	e.Metrics = true
	for _, o := range withLeader {
		switch {
		case o.ID == e.obs.Self.ID:
		case o.Answered && o.Metrics == NotAsked:
			return e.awaitEvidence()
		case o.Metrics != Reached:
			return e.setReason(MemberUnreached, "%s is unreachable from here, and the metrics of %s, "+
				"which would show whether it is down, cannot be read", v, o)
		case slices.Contains(o.Links, v.ID):
			return e.setReason(MemberUnreached, "%s is unreachable from here, but reachable from %s", v, o)
		}
	}
	return true
}

// requireTurn lets the followers ask one after the other, by weight and then by member ID. Two
// requests at once are safe, but may cost an election.
func (e *evaluation) requireTurn(due time.Duration) bool {
	self := e.obs.Self.ID
	ahead := e.votersWhere(func(v voter) bool {
		return v.state == StateFollower && v.ID != self &&
			(v.Weight > e.settings.Weight || v.Weight == e.settings.Weight && v.ID < self)
	})
	// Two members may first observe a voter cut off one interval and one poll apart. The other member
	// then needs a poll with new connections to the peer ports, and a transfer. Each takes three round
	// trips.
	gap := e.settings.Interval + max(2*minPollInterval, 7*e.obs.RoundTrip)
	turn := due + time.Duration(len(ahead))*gap
	return e.requireDue(turn, OthersFirst, names(ahead)+" may ask first") &&
		e.requireDue(e.retryAt, TransferFailed, "the last transfer failed")
}

// requireDue passes if a time has come. If not, the next poll is at that time at the latest.
func (e *evaluation) requireDue(at time.Duration, r Reason, detail string) bool {
	if e.obs.Now >= at {
		return true
	}
	e.NextPoll = min(e.NextPoll, max(at-e.obs.Now, minPollInterval))
	return e.setReason(r, "%s", detail)
}

// awaitEvidence postpones the decision until the next poll, which brings what is missing.
func (e *evaluation) awaitEvidence() bool {
	e.NextPoll = min(e.NextPoll, minPollInterval)
	return e.setReason(Holding, "the links between the members are being checked")
}

func names(vs []voter) string {
	var all []string
	for _, v := range vs {
		all = append(all, v.String())
	}
	return strings.Join(all, ", ")
}

var symptomTexts = map[MemberState]string{
	StateNoLeader: " has no leader",
	StateMute:     " responds only on its peer port",
	StateStalled:  " receives no entries",
}

func symptoms(vs []voter) string {
	var all []string
	for _, v := range vs {
		all = append(all, v.String()+symptomTexts[v.state])
	}
	return strings.Join(all, ", ")
}
