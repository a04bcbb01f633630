package failover

import "cmp"

// Phase is what an agent is doing. It follows from the member's data, the record and what etcd
// says, so it need not be stored: only Persistent outlives the process.
type Phase uint8

// The phases.
const (
	Starting   Phase = iota // nothing is known yet
	Following               // the other member leads
	Leading                 // this member leads a pair
	Alone                   // this member leads by itself
	Leaderless              // no leader: the time until a claim runs
	Stopping                // for a claim: etcd is being stopped, the locks taken
	Deciding                // locks held, or a live claim: record, then data are read
	Claiming                // the swap is in flight, or the record is read for its outcome
	Appending               // the swap is won, the WAL is being written
	Rechecking              // the record is read once more
	Releasing               // the locks are released, etcd starts
	Fenced                  // locks held, etcd stays down (P10, P16)
	Lost                    // this member is the loser and waits for the survivor
	Joining                 // a learner is removed from or added to the survivor's list
	Preparing               // the local WAL gets the new member ID, under the locks
	CatchingUp              // a learner of the survivor
	Promoting               // caught up and compared: to become a voter
	numPhases
)

var phaseNames = [numPhases]string{
	"starting", "following", "leading", "alone", "leaderless", "stopping", "deciding", "claiming",
	"appending", "rechecking", "releasing", "fenced", "lost", "joining", "preparing",
	"catching-up", "promoting",
}

func (p Phase) String() string {
	if p >= numPhases {
		return "unknown"
	}
	return phaseNames[p]
}

// MarshalText makes phases readable in JSON.
func (p Phase) MarshalText() ([]byte, error) { return []byte(p.String()), nil }

// Phases lists all phases.
func Phases() []Phase {
	ps := make([]Phase, numPhases)
	for i := range ps {
		ps[i] = Phase(i)
	}
	return ps
}

// InPair says whether this member and another voter have a leader.
func (p Phase) InPair() bool { return p == Following || p == Leading }

// HasLeader says whether this member is a voter with a leader.
func (p Phase) HasLeader() bool { return p.InPair() || p == Alone }

// isLearner says whether this member runs under the ID that a rejoin has given it.
func (p Phase) isLearner() bool { return p == CatchingUp || p == Promoting }

// Rejoins says whether a rejoin is under way.
func (p Phase) Rejoins() bool { return p == Joining || p == Preparing || p.isLearner() }

// hasSection says whether State.Section has a meaning.
func (p Phase) hasSection() bool { return p >= Stopping && p <= Rechecking }

// WorksOnData says whether the agent reads or changes the data directory in several steps, between
// which it must not end.
func (p Phase) WorksOnData() bool { return p.hasSection() || p == Releasing || p == Preparing }

// awaitsReply says whether only a reply ends the phase. One always comes.
func (p Phase) awaitsReply() bool { return p.WorksOnData() || p == Joining }

// enter changes the phase, and resets what belonged to the last one. why is what the agent reports
// from now on.
func (m *machine) enter(p Phase, why Reason) {
	s := &m.s
	if p == Lost && s.Phase != Lost && !s.Phase.Rejoins() {
		m.countLoss()
	}
	if p.HasLeader() {
		m.endOutage()
	}
	if p == Leading || p == Alone {
		s.NoteAge = s.P.ConfirmInterval // a mark or a confirmation is due at once
	}
	if !p.hasSection() {
		s.Section = RestartClaim
	}
	if p != Claiming { // the retries of one claim span Deciding and Claiming
		s.SectionTicks = 0
		s.Retried = false
	}
	s.Phase = p
	s.Why = why
	s.Lacks = None
	if p == Lost {
		s.Why = cmp.Or(why, NamedOther)
		s.Permit = false // it rested on an older record
	}
}

// countLoss notes a loss, because frequent losses delay the promotion (F35). Two cases do not
// count. One is a drain. The other is a member that was just promoted: the survivor lists it as a
// voter, and its own token does not name it yet.
func (m *machine) countLoss() {
	s := &m.s
	s.Excused = s.Excused || s.Rec.Leaving != 0
	switch {
	case s.List.Self == ListedVoter && s.Tok.Other(m.self()) == 0:
	case s.LossAge >= s.P.HoldWindow:
		s.RecentLosses = 0
	case s.Rec.Leaving == 0:
		s.RecentLosses = min(s.RecentLosses+1, 32)
	}
}

// endOutage forgets the last outage and rejoin, when this member has a leader again or a new role.
func (m *machine) endOutage() {
	s := &m.s
	s.Removal = NotRemoved
	s.NewID = 0
	s.List = List{}
	s.Promotion = NotCompared
	s.OldData = MayBeKept
	s.Excused = false
	// The next outage begins without a back-off (P7).
	s.StopBackoffExponent = 0
	s.StopWait = 0
	s.Refused = None
	s.Fallback = NoFallback
	// The token's renewal counts from here.
	s.FreshRead = false
	s.TokenWaitReads = 0
	s.TokenAge = 0
	if !s.TokenWritten {
		s.TokenAge = s.P.TokenRenewAfter / 6 // the first renewal is due at once
	}
	s.TokenAt = 0
	s.ProofSegment = 0
	if s.Phase.isLearner() {
		s.LossAge = 0 // a rejoin ends here
	}
	m.leaderRegained = true
}
