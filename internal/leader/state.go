package leader

import (
	"cmp"
	"slices"
	"time"
)

const (
	// dampingWindow is how long a transfer raises the hold.
	dampingWindow = 10 * time.Minute
	// maxCooldown is the longest time for which this member attempts no rescue of a voter.
	maxCooldown = 10 * time.Minute
	// probation is how long this member must keep a leadership that it has got by weight.
	probation = 10 * time.Minute
	// maxHold ends the doubling of the hold.
	maxHold = 5 * time.Minute
	// maxSetbacks ends the doubling of DecisionSettings.ReturnAfter.
	maxSetbacks = 4
	// muteTimeout is how long a voter answers at its peer port only (StateMute) before a rescue. It is
	// longer than a start of etcd from a snapshot.
	muteTimeout = 15 * time.Second
	// A voter whose commit index stands still is stalled after stallGrace, and is rescued after
	// stallTimeout.
	stallGrace   = 2 * time.Second
	stallTimeout = 10 * time.Second
	// maxCommitLag is how far a commit index may be behind the leader's, and still be up to date.
	maxCommitLag = 500 * time.Millisecond
	// cooldownFactor gives the cooldown from the time that a voter was cut off while this member led.
	cooldownFactor = 60
	// republishTimeout is how long a process needs to write its weight again after the key was
	// deleted.
	republishTimeout = 3 * listInterval
	// maxGap is the longest time between two polls across which a state counts as unbroken.
	maxGap = 30 * time.Second
)

// DecisionSettings are the settings that Step depends on.
type DecisionSettings struct {
	Observe     bool          // never request a transfer; derived from Config.Mode
	Weight      int           // of the local member
	Hold        time.Duration // that a voter has no leader before a transfer
	Interval    time.Duration // between two polls
	ReturnAfter time.Duration // that all voters follow before a transfer by weight
}

// State is what is remembered between polls. Its zero value is the state at the start. All times
// are on the clock of Observation.Now.
type State struct {
	lastPollAt time.Duration // after a gap of maxGap the voters' states begin anew
	leader     uint64        // the last one that was observed; it stays during an election
	// recentTransfers are the times, within dampingWindow, of transfers that may have been rescues,
	// and of failed requests. Each doubles the hold.
	recentTransfers []time.Duration
	// degraded is set if the leader was alive at the last poll, and some voter did not follow it. A
	// new leader after that is taken for a rescue. One after a crash is not, because damping cannot
	// prevent crashes.
	degraded bool
	// retryAt spaces the requests after one has failed. A new leader clears it.
	retryAt time.Duration

	// Under load every follower is a little behind, so members are compared with an older commit index
	// of the leader. commitSample is the one at commitSampledAt. expectedCommit is the sample before
	// it, which is at least maxCommitLag older.
	commitSample, expectedCommit uint64
	commitSampledAt              time.Duration

	// stableSince is since when all voters have followed this leader. ReturnAfter counts from it.
	stableSince time.Duration
	// weightsCompleteAt delays transfers by weight after a weight has vanished from the key, until its
	// member has had time to write it again.
	weightsCompleteAt time.Duration
	// If this member has got the leadership by weight and loses it before probationUntil, that is a
	// setback. Each doubles ReturnAfter, until this member leads beyond its probation.
	probationUntil time.Duration
	setbacks       int

	voters []voter
}

// voter is what is remembered of one voter.
type voter struct {
	Member
	state MemberState
	// since is when it entered this state under this leader. The hold counts from it.
	since time.Duration
	// progressAt is when its commit index was last seen to grow, or to be up to date.
	progressAt time.Duration

	// A voter may be cut off from this member although its peer port answers, as when large packets
	// are lost. Only this member's own leadership shows that, and a transfer to this member cannot
	// help such a voter. cutOffFromSelfSince is when that began, and cooldownUntil is the earliest
	// next transfer for that voter. Both are zero once the voter has recovered.
	cutOffFromSelfSince, cooldownUntil time.Duration
}

// hold is how long a voter has to be without a leader now.
func (s State) hold(settings DecisionSettings) time.Duration {
	hold := settings.Hold
	for range s.recentTransfers {
		hold = max(hold, min(2*hold, maxHold))
	}
	return hold
}

// observe returns the state after a poll.
func (s State) observe(obs Observation) State {
	old := func(at time.Duration) bool { return obs.Now-at >= dampingWindow }
	s.recentTransfers = slices.DeleteFunc(slices.Clone(s.recentTransfers), old)
	reset := len(s.voters) == 0 || obs.Now-s.lastPollAt > maxGap
	leader := obs.leader()
	if leader != 0 && leader != s.leader {
		s = s.withLeader(obs, leader)
		reset = true
	}
	if leader == obs.Self.ID && obs.Now >= s.probationUntil {
		s.setbacks = 0
	}
	if m := obs.member(leader); m.Answered && obs.Now-s.commitSampledAt >= maxCommitLag {
		s.expectedCommit = s.commitSample
		s.commitSample = m.Commit
		s.commitSampledAt = obs.Now
	}
	before := s.voters
	s.degraded = false
	s.lastPollAt = obs.Now
	s.voters = make([]voter, 0, len(obs.Members))
	for _, m := range obs.Members {
		if m.Learner {
			continue
		}
		v := voter{progressAt: obs.Now}
		if i := slices.IndexFunc(before, func(v voter) bool { return v.ID == m.ID }); i >= 0 {
			v = before[i]
		}
		last := v.state
		if v.Weight != 0 && m.Weight == 0 {
			s.weightsCompleteAt = obs.Now + republishTimeout
		}
		v = v.observe(m, obs, leader, s.expectedCommit)
		if !v.state.hasLeader() && obs.member(leader).Leader == leader && leader != 0 {
			s.degraded = true
		}
		if reset || v.state != last {
			v.since = obs.Now
		}
		if !v.state.hasLeader() || !last.hasLeader() || reset {
			s.stableSince = obs.Now
		}
		s.voters = append(s.voters, v)
	}
	return s
}

// withLeader returns the state after a change of the leader.
func (s State) withLeader(obs Observation, leader uint64) State {
	if s.degraded {
		s.recentTransfers = append(s.recentTransfers, obs.Now)
	}
	if s.leader == obs.Self.ID && obs.Now < s.probationUntil {
		s.setbacks = min(s.setbacks+1, maxSetbacks)
		s.probationUntil = 0
	}
	s.leader = leader
	s.retryAt = 0
	return s
}

// observe returns the voter after a poll. expectedCommit is a commit index that it should have by
// now.
func (v voter) observe(m Member, obs Observation, leader, expectedCommit uint64) voter {
	upToDate := m.Answered && m.Commit >= expectedCommit || m.Serves
	if upToDate || !m.Answered || m.Commit != v.Commit {
		v.progressAt = obs.Now
	}
	v.Member = m
	v.state = memberState(m, leader, obs.Now-v.progressAt >= stallGrace)
	if v.state.hasLeader() && upToDate {
		v.cooldownUntil = 0
	}
	if !v.cutOffFromSelf(obs) {
		v.cutOffFromSelfSince = 0
		return v
	}
	v.cutOffFromSelfSince = cmp.Or(v.cutOffFromSelfSince, obs.Now)
	// Each new leader finds a voter cut off for a moment, so a short period must not block the next
	// rescue for long.
	cooldown := min(cooldownFactor*(obs.Now-v.cutOffFromSelfSince+minPollInterval), maxCooldown)
	v.cooldownUntil = max(v.cooldownUntil, obs.Now+cooldown)
	return v
}

// cutOffFromSelf says whether the voter is cut off although this member leads and reaches it. Only
// the local etcd can say that it leads, because followers name a dead leader until their election
// timeout.
func (v voter) cutOffFromSelf(obs Observation) bool {
	self := obs.member(obs.Self.ID)
	if !obs.selfIsLeader() || !v.state.CutOff() || v.Peer != Reached {
		return false
	}
	return v.state == StateNoLeader || self.Metrics != NotAsked && !v.catchesUpWith(self)
}

// catchesUpWith says whether a leader's metrics show that it is bringing the voter up to date.
func (v voter) catchesUpWith(leader Member) bool {
	return slices.Contains(leader.Snapshots, v.ID) ||
		v.state == StateMute && slices.Contains(leader.Links, v.ID)
}

func memberState(m Member, leader uint64, stalled bool) MemberState {
	switch {
	case m.Answered && m.Leader == 0:
		return StateNoLeader
	case m.Answered && m.Leader != leader, m.Denied:
		// A voter that hears no leader says so within two election timeouts. One that goes on
		// naming a former leader hangs, and no leader would help it.
		return StateUnclear
	case (m.Answered || m.Serves) && m.ID == leader:
		return StateLeader
	case m.Answered && stalled:
		return StateStalled
	case m.Answered || m.Serves:
		return StateFollower
	case m.Peer == Reached:
		return StateMute
	}
	return StateUnreached
}

// Outcome is how a request for a transfer has ended.
type Outcome string

// The outcomes.
const (
	Transferred Outcome = "moved"
	Overtaken   Outcome = "overtaken" // the member that was asked did not lead any more
	Failed      Outcome = "failed"    // the transfer may have happened all the same
)

// AfterTransfer returns the state after the transfer that d has asked for has ended.
func (s State) AfterTransfer(d Decision, o Outcome, at time.Duration,
	settings DecisionSettings) State {
	switch o {
	case Failed:
		s.recentTransfers = append(slices.Clone(s.recentTransfers), at)
		s.retryAt = at + s.hold(settings)
	case Transferred:
		if d.Reason == Preferred {
			s.probationUntil = at + probation
		}
	}
	return s
}
