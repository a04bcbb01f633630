package leader

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// soon is the shortest time between two polls.
const soon = 50 * time.Millisecond

// Decision is the result of a poll.
type Decision struct {
	Reason Reason
	Detail string // the reason with the members' names

	Leader    uint64              // zero: no member names one
	Standings map[uint64]Standing // of the voters
	Hold      time.Duration       // in force now

	// The next poll is due after Again. It also asks the peer ports if Probe is set, and the
	// members' metrics if Metrics is set.
	Again          time.Duration
	Probe, Metrics bool
}

// Move says that the caller must ask Leader for the lead at once, and then call State.Asked.
func (d Decision) Move() bool { return d.Reason == Rescue || d.Reason == Preferred }

// Step decides what the local member does after a poll.
func Step(s State, l Look, set Settings) (State, Decision) {
	s = s.see(l)
	j := judge{State: s, look: l, set: set, Decision: Decision{
		Leader: l.leader(), Hold: s.hold(set), Again: set.Interval,
		Standings: make(map[uint64]Standing, len(s.voters)),
	}}
	for _, v := range s.voters {
		j.Standings[v.ID] = v.standing
	}
	cutOff := j.those(func(v voter) bool { return v.standing.CutOff() })
	switch {
	case !j.follows():
	case len(cutOff) > 0:
		j.rescue(cutOff)
	default:
		j.prefer()
	}
	if j.Reason == Leading {
		j.examine(cutOff)
	}
	if j.Move() && set.Observe {
		j.is(ModeObserve, "would ask for the lead: %s", j.Detail)
	}
	return s, j.Decision
}

// judge is one decision under way. Each of its guards returns false when it has set the reason.
type judge struct {
	State
	Decision
	look Look
	set  Settings
}

func (j *judge) is(r Reason, format string, args ...any) bool {
	j.Reason, j.Detail = r, fmt.Sprintf(format, args...)
	return false
}

func (j *judge) those(are func(voter) bool) (vs []voter) {
	for _, v := range j.voters {
		if are(v) {
			vs = append(vs, v)
		}
	}
	return vs
}

// follows says whether the local member is a voter that follows a leader that it can ask.
func (j *judge) follows() bool {
	self, leader := j.look.Self, j.look.member(j.Leader)
	switch {
	case self.Learner:
		return j.is(Learner, "this member is a learner")
	case self.Denied:
		return j.is(NoAccess, "the local etcd refuses the credentials")
	case !self.Answered:
		return j.is(EtcdUnreached, "the local etcd does not answer")
	case self.ID == 0: // a password gets no token without a leader
		return j.is(Leaderless, "this member has no leader")
	case j.Standings[self.ID] == "":
		j.Probe = true
		return j.is(NoMemberList, "no member list has %s as a voter", self)
	case len(j.voters) < 3:
		return j.is(TooFewVoters, "the voters are %s", names(j.voters))
	case self.Leader == 0:
		return j.is(Leaderless, "this member has no leader")
	case self.Leader != j.Leader, leader.Answered && leader.Leader != leader.ID:
		return j.is(Election, "the leader is changing")
	case self.ID == j.Leader:
		return j.is(Leading, "this member leads")
	case leader.Denied:
		return j.is(NoAccess, "the leader %s refuses the credentials", leader)
	case !leader.Answered:
		j.Probe = j.Standings[j.Leader] == "" // the member list is old
		return j.is(LeaderUnreached, "the leader %s does not answer", leader)
	}
	return true
}

// examine has the next poll find out whether voters are cut off although this leader reaches them.
// It comes soon, because another member is about to take the leadership.
func (j *judge) examine(cutOff []voter) {
	for _, v := range cutOff {
		j.Probe = true
		j.Metrics = j.Metrics || v.Peer == Reached && v.standing != NoLeader
		if v.Peer == NotAsked {
			j.Again = soon
		}
	}
}

// rescue decides whether to take the lead for voters that are cut off.
func (j *judge) rescue(cutOff []voter) {
	now, leader := j.look.At, j.look.member(j.Leader)
	if j.Standings[j.look.Self.ID] != Follows {
		j.is(Behind, "this member gets no new entries from %s", leader)
		return
	}
	helped := slices.DeleteFunc(slices.Clone(cutOff), func(v voter) bool {
		return now < v.cooldownUntil
	})
	if len(helped) == 0 {
		j.is(InVain, "%s, as when this member led", signs(cutOff))
		return
	}
	j.Probe = true
	first := slices.MinFunc(helped, func(a, b voter) int { return cmp.Compare(j.due(a), j.due(b)) })
	if !j.after(j.due(first), Holding, signs(helped)) {
		return
	}
	helped = slices.DeleteFunc(helped, func(v voter) bool { return now < j.due(v) })
	if !j.fit() {
		return
	}
	if helped = j.withoutCatchingUp(helped); len(helped) == 0 {
		return
	}
	if !slices.ContainsFunc(helped, func(v voter) bool { return v.Peer == Reached }) {
		j.is(MemberUnreached, "the peer port of %s does not answer", names(helped))
		return
	}
	if j.inTurn(j.due(first)) {
		j.is(Rescue, "%s while %s leads", signs(helped), leader)
	}
}

// due is when a sign has lasted long enough.
func (j *judge) due(v voter) time.Duration {
	switch v.standing {
	case Mute:
		return v.since + max(j.Hold, muteFor)
	case Stalled:
		return v.since + max(j.Hold, stalledFor-stallGrace)
	}
	return v.since + j.Hold
}

// withoutCatchingUp leaves out the voters that the leader is bringing up to date, because a move
// would only make their snapshot begin again. Without the leader's metrics the signs decide alone.
func (j *judge) withoutCatchingUp(cutOff []voter) (rest []voter) {
	leader := j.look.member(j.Leader)
	for _, v := range cutOff {
		j.Metrics = j.Metrics || v.standing != NoLeader
		switch {
		case v.standing == NoLeader:
			rest = append(rest, v)
		case leader.Metrics == NotAsked:
			j.pending()
		case slices.Contains(leader.Snapshots, v.ID):
			j.is(CatchingUp, "%s is sending a snapshot to %s", leader, v)
		case v.catchesUpWith(leader):
			j.is(CatchingUp, "%s does not serve yet, but %s has a link to it", v, leader)
		default:
			rest = append(rest, v)
		}
	}
	return rest
}

// prefer decides whether to take the lead by weight.
func (j *judge) prefer() {
	leader, self := j.look.member(j.Leader), j.look.member(j.look.Self.ID)
	if others := j.those(func(v voter) bool { return !v.standing.served() }); len(others) > 0 {
		j.is(MemberUnreached, "it cannot be seen whether %s follows %s", names(others), leader)
		return
	}
	if j.set.Weight <= leader.Weight {
		j.is(AllFollow, "every voter follows %s", leader)
		return
	}
	// Otherwise two members could each believe that they are the heavier one.
	if self.Weight != j.set.Weight && !j.set.Observe {
		j.is(WeightUnpublished, "the weight %d is not in %s yet", j.set.Weight, WeightsKey)
		return
	}
	why := fmt.Sprintf("this member's weight is %d, and that of the leader %s is %d",
		j.set.Weight, leader, leader.Weight)
	due := max(j.calmSince+j.set.ReturnAfter<<j.setbacks, j.weightsAt)
	if !j.after(due, Settling, why) {
		return
	}
	if j.Probe = true; j.fit() && j.inTurn(due) {
		j.is(Preferred, "%s", why)
	}
}

// fit says whether nobody would be worse off if the local member led.
func (j *judge) fit() bool {
	served := j.those(func(v voter) bool { return v.standing.served() })
	if len(served) <= len(j.voters)/2 {
		return j.is(NoQuorum, "only %s of %d voters are seen to have the leader", names(served),
			len(j.voters))
	}
	if j.look.Self.Commit < j.current {
		return j.is(Behind, "this member lacks entries that the leader had committed %v ago", mayLag)
	}
	for _, v := range j.voters {
		switch {
		case v.ID == j.look.Self.ID || v.Peer == Reached:
		case v.Peer == NotAsked:
			return j.pending()
		case v.standing.served():
			return j.is(MemberUnreached, "the peer port of %s does not answer", v)
		case !j.lost(v, served):
			return false
		}
	}
	return true
}

// lost says whether neither the leader nor any follower has a link to a voter. From here alone, a
// member that is down looks like one behind a second cut.
func (j *judge) lost(v voter, served []voter) bool {
	j.Metrics = true
	for _, o := range served {
		switch {
		case o.ID == j.look.Self.ID:
		case o.Answered && o.Metrics == NotAsked:
			return j.pending()
		case o.Metrics != Reached:
			return j.is(MemberUnreached, "%s is not reached from here, and the metrics of %s, "+
				"which would show whether it is down, cannot be read", v, o)
		case slices.Contains(o.Links, v.ID):
			return j.is(MemberUnreached, "%s is not reached from here, but from %s", v, o)
		}
	}
	return true
}

// inTurn lets the followers ask one after the other, by weight and then by member ID. Two requests
// at once are safe, but may cost an election.
func (j *judge) inTurn(due time.Duration) bool {
	self := j.look.Self.ID
	ahead := j.those(func(v voter) bool {
		return v.standing == Follows && v.ID != self &&
			(v.Weight > j.set.Weight || v.Weight == j.set.Weight && v.ID < self)
	})
	// Two members may first see a sign one interval and one poll apart. The other member then needs
	// a poll with new connections to the peer ports, and a transfer. Each takes three round trips.
	gap := j.set.Interval + max(2*soon, 7*j.look.RoundTrip)
	turn := due + time.Duration(len(ahead))*gap
	return j.after(turn, OthersFirst, names(ahead)+" may ask first") &&
		j.after(j.retryAt, MoveFailed, "the last request for the lead has failed")
}

// after says whether a time has come. If not, the next poll is at that time at the latest.
func (j *judge) after(at time.Duration, r Reason, detail string) bool {
	if j.look.At >= at {
		return true
	}
	j.Again = min(j.Again, max(at-j.look.At, soon))
	return j.is(r, "%s", detail)
}

// pending waits for an answer that the next poll brings.
func (j *judge) pending() bool {
	j.Again = min(j.Again, soon)
	return j.is(Holding, "the links between the members are being checked")
}

func names(vs []voter) string {
	var all []string
	for _, v := range vs {
		all = append(all, v.String())
	}
	return strings.Join(all, ", ")
}

var signWords = map[Standing]string{
	NoLeader: " has no leader", Mute: " answers at its peer port only", Stalled: " gets no entries",
}

func signs(vs []voter) string {
	var all []string
	for _, v := range vs {
		all = append(all, v.String()+signWords[v.standing])
	}
	return strings.Join(all, ", ")
}
