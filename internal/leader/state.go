package leader

import (
	"cmp"
	"slices"
	"time"
)

const (
	// memory is how long a transfer raises the hold, and the longest cooldown.
	memory = 10 * time.Minute
	// maxHold ends the doubling of the hold.
	maxHold = 5 * time.Minute
	// maxSetbacks ends the doubling of Settings.ReturnAfter.
	maxSetbacks = 4
	// muteFor is longer than a start of etcd from a snapshot.
	muteFor = 15 * time.Second
	// A commit index that stands still is a sign after stallGrace, and a cause after stalledFor.
	stallGrace, stalledFor = 2 * time.Second, 10 * time.Second
	// mayLag is how far a commit index may be behind the leader's, and still count as current.
	mayLag = 500 * time.Millisecond
	// cooldownFactor times as long as a voter was cut off under this member, it does not ask again.
	cooldownFactor = 60
	// republishWithin is how long a process needs to write its weight again after the key was deleted.
	republishWithin = 3 * listEach
	// maxGap is the longest time between two polls across which a sign counts as unbroken.
	maxGap = 30 * time.Second
)

// Settings are those that the decision depends on.
type Settings struct {
	Observe     bool          // never ask for the lead
	Weight      int           // of the local member
	Hold        time.Duration // that a voter has no leader before a move
	Interval    time.Duration // between two polls
	ReturnAfter time.Duration // that all voters follow before a move by weight
}

// State is what is remembered between polls. Its zero value is the state at the start.
type State struct {
	at      time.Duration   // of the last poll
	leader  uint64          // the last one that was seen
	changes []time.Duration // transfers that may have been rescues, and failed calls
	// strained is set if the leader was alive at the last poll, and some voter did not follow it. A
	// new leader after that is taken for a rescue. One after a crash is not, because damping cannot
	// prevent crashes.
	strained bool
	retryAt  time.Duration // no call before

	// The leader's commit index was mark at markedAt, and current at least mayLag before that.
	mark, current uint64
	markedAt      time.Duration

	calmSince time.Duration // all voters have followed this leader since
	weightsAt time.Duration // the weights are complete again, after one has vanished
	probation time.Duration // to lose a lead that was taken by weight before then is a setback
	setbacks  int

	voters []voter
}

// voter is what is remembered of one voter.
type voter struct {
	Member
	standing Standing
	since    time.Duration // it has had this standing under this leader
	progress time.Duration // its commit index was last seen to grow, or to be current

	// A voter may be cut off from this member although its peer port answers, as when large packets
	// are lost. Only this member's own leadership shows that. unhelpedSince is when it began to, and
	// cooldownUntil is the next transfer for that voter. Both are zero once the voter has recovered.
	unhelpedSince, cooldownUntil time.Duration
}

// hold is how long a voter has to be without a leader now.
func (s State) hold(set Settings) time.Duration {
	hold := set.Hold
	for range s.changes {
		hold = max(hold, min(2*hold, maxHold))
	}
	return hold
}

// see returns the state after a poll.
func (s State) see(l Look) State {
	old := func(at time.Duration) bool { return l.At-at >= memory }
	s.changes = slices.DeleteFunc(slices.Clone(s.changes), old)
	anew := len(s.voters) == 0 || l.At-s.at > maxGap
	leader := l.leader()
	if leader != 0 && leader != s.leader {
		s, anew = s.changed(l, leader), true
	}
	if leader == l.Self.ID && l.At >= s.probation {
		s.setbacks = 0
	}
	if m := l.member(leader); m.Answered && l.At-s.markedAt >= mayLag {
		s.current, s.mark, s.markedAt = s.mark, m.Commit, l.At
	}
	before := s.voters
	s.strained = false
	s.at, s.voters = l.At, make([]voter, 0, len(l.Members))
	for _, m := range l.Members {
		if m.Learner {
			continue
		}
		v := voter{progress: l.At}
		if i := slices.IndexFunc(before, func(v voter) bool { return v.ID == m.ID }); i >= 0 {
			v = before[i]
		}
		last := v.standing
		if v.Weight != 0 && m.Weight == 0 {
			s.weightsAt = l.At + republishWithin
		}
		v = v.see(m, l, leader, s.current)
		if !v.standing.served() && l.member(leader).Leader == leader && leader != 0 {
			s.strained = true
		}
		if anew || v.standing != last {
			v.since = l.At
		}
		if !v.standing.served() || !last.served() || anew {
			s.calmSince = l.At
		}
		s.voters = append(s.voters, v)
	}
	return s
}

// changed notes a new leader.
func (s State) changed(l Look, leader uint64) State {
	if s.strained {
		s.changes = append(s.changes, l.At)
	}
	if s.leader == l.Self.ID && l.At < s.probation {
		s.setbacks, s.probation = min(s.setbacks+1, maxSetbacks), 0
	}
	s.leader, s.retryAt = leader, 0
	return s
}

// see returns the voter after a poll. current is a commit index that it should have by now.
func (v voter) see(m Member, l Look, leader, current uint64) voter {
	upToDate := m.Answered && m.Commit >= current || m.Serves
	if upToDate || !m.Answered || m.Commit != v.Commit {
		v.progress = l.At
	}
	v.Member, v.standing = m, standing(m, leader, l.At-v.progress >= stallGrace)
	if v.standing.served() && upToDate {
		v.cooldownUntil = 0
	}
	if !v.unhelped(l) {
		v.unhelpedSince = 0
		return v
	}
	v.unhelpedSince = cmp.Or(v.unhelpedSince, l.At)
	// Each new leader sees a sign for a moment, so a short one must not block the next rescue for
	// long.
	cooldown := min(cooldownFactor*(l.At-v.unhelpedSince+soon), memory)
	v.cooldownUntil = max(v.cooldownUntil, l.At+cooldown)
	return v
}

// unhelped says whether the voter is cut off although this member leads and reaches it. Only the
// own etcd can say that it leads, because followers name a dead leader until their election
// timeout.
func (v voter) unhelped(l Look) bool {
	self := l.member(l.Self.ID)
	if !l.selfLeads() || !v.standing.CutOff() || v.Peer != Reached {
		return false
	}
	return v.standing == NoLeader || self.Metrics != NotAsked && !v.catchesUpWith(self)
}

// catchesUpWith says whether a leader's metrics show that it is bringing the voter up to date.
func (v voter) catchesUpWith(leader Member) bool {
	return slices.Contains(leader.Snapshots, v.ID) ||
		v.standing == Mute && slices.Contains(leader.Links, v.ID)
}

func standing(m Member, leader uint64, stands bool) Standing {
	switch {
	case m.Answered && m.Leader == 0:
		return NoLeader
	case m.Answered && m.Leader != leader, m.Denied:
		// A voter that hears no leader says so within two election timeouts. One that goes on
		// naming a former leader hangs, and no leader would help it.
		return Unclear
	case (m.Answered || m.Serves) && m.ID == leader:
		return Leads
	case m.Answered && stands:
		return Stalled
	case m.Answered || m.Serves:
		return Follows
	case m.Peer == Reached:
		return Mute
	}
	return Unreached
}

// Outcome is how a request for the lead has ended.
type Outcome string

// The outcomes.
const (
	Moved     Outcome = "moved"
	Overtaken Outcome = "overtaken" // the member that was asked did not lead any more
	Failed    Outcome = "failed"    // the lead may have moved all the same
)

// Asked returns the state after the request that d has asked for has ended.
func (s State) Asked(d Decision, o Outcome, at time.Duration, set Settings) State {
	switch o {
	case Failed:
		s.changes = append(slices.Clone(s.changes), at)
		s.retryAt = at + s.hold(set)
	case Moved:
		if d.Reason == Preferred {
			s.probation = at + memory
		}
	}
	return s
}
