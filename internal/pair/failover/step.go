package failover

import (
	"sync"

	"twok/arbiter"
)

// Step is one step of an agent: its next state, and what to do.
func Step(s State, e Event) (State, []Action) {
	m := machines.Get().(*machine)
	defer machines.Put(m)
	*m = machine{s: s, e: e}
	switch {
	case e.Kind == Tick:
		m.tick()
	case e.Kind == RecordRead && s.Arb == ReadRecord:
		m.s.Arb = NoAction
		m.recordRead()
	case e.Kind == Swapped && s.Arb == Swap:
		m.s.Arb = NoAction
		m.swapped()
	case e.Kind != NoEvent && s.Site.Reply() == e.Kind:
		m.s.Site = NoAction
		m.siteReply(s.Site)
	}
	return m.s, m.out
}

// machines are used again: they are large, and the explorer makes billions of steps.
var machines = sync.Pool{New: func() any { return new(machine) }}

// machine is one step under way.
type machine struct {
	s   State
	e   Event
	out []Action
	led bool // etcd has a leader again, or this agent sees it for the first time
}

// do emits an action if its slot is free, and says so.
func (m *machine) do(a Action) bool {
	if a.Kind.onArbiter() {
		if m.s.Arb != NoAction {
			return false
		}
		m.s.Arb = a.Kind
	} else {
		if m.s.Site != NoAction {
			return false
		}
		m.s.Site = a.Kind
	}
	m.out = append(m.out, a)
	return true
}

func (m *machine) refuse(d Deed) Reason {
	return facts{&m.s.View, &m.s.Memory, m.claimer()}.refuse(d)
}

func (m *machine) self() uint64 { return m.s.Obs.Member }

// old says whether the record as read is older than one seen before (P17).
func (s *State) old() bool { return s.Rec.Generation < s.Seen }

// current says whether the last read found the record, and not an older one than before.
func (s *State) current() bool { return s.RecStatus == Readable && !s.old() }

// tick takes in what the shell saw and does what is due.
func (m *machine) tick() {
	m.count()
	switch m.s.Phase {
	case Stopping, Deciding, Claiming, Appending, Rechecking, Releasing, Joining, Preparing:
		// Each of these waits for one reply, which always comes.
		m.resumeSection()
		return
	case Fenced:
		m.fenced()
		return
	}
	if m.blind() {
		return
	}
	m.classify()
	switch m.s.Phase {
	case Following:
		m.following()
	case Leading:
		m.leading()
	case Alone:
		m.alone()
	case Leaderless:
		m.leaderless()
	case Lost:
		m.lost()
	case CatchingUp, Promoting:
		m.catchingUp()
	}
	m.updateURLs()
}

// resumeSection sends the section's read if it is not out: the arbiter slot was taken by an older
// operation when the locks were granted, or a call has failed and the pause after it is over.
func (m *machine) resumeSection() {
	s := &m.s
	reads := s.CallsArbiter() || s.Phase == Preparing && s.Locked
	pauses := s.Retried && s.RecAge < s.P.ListEvery
	if reads && !pauses && s.Site == NoAction && s.Arb == NoAction {
		s.ReadUnderLocks = m.do(Action{Kind: ReadRecord})
	}
}

// count moves every counter on. All saturate, so that states stay finite.
func (m *machine) count() {
	s, o := &m.s, m.e.Obs
	n := max(m.e.Ticks, 1)
	up := func(counter, limit uint32) uint32 { return min(counter+min(n, limit), limit) }
	down := func(counter uint32) uint32 { return counter - min(n, counter) }
	p := s.P
	if s.Phase == Leading && o.Etcd == EtcdLed && o.Term != s.Obs.Term {
		s.NoteAge = p.ConfirmEach // an election, however short, needs a new commit mark (P15)
	}
	s.Flapping = s.Flapping.after(o, o.Start != s.Obs.Start, n, p)
	if s.flaps() && o.Etcd == EtcdLed && o.Stalled {
		o.Silent(EtcdNoLeader) // etcd notices that only after an election timeout or two (P26)
	}
	s.Obs = o
	switch o.Etcd {
	case EtcdLed:
		s.NoLeader, s.Woken, s.PeerGone, s.PeerBack = 0, false, false, 0
		s.WasLeader = o.Leader == o.Member
		if !s.flaps() { // a large WAL is not read within one short outage
			s.Preflight = notRun
		}
		s.TokStale = s.TokStale || o.Voters.Count > 2
	case EtcdNoLeader:
		s.NoLeader = up(s.NoLeader, p.leaderless()+2*p.HeadStart+o.Lag)
	case EtcdBlind:
		if o.Contact {
			s.NoLeader = 0 // the pair may have a leader
		}
	}
	switch {
	case o.Contact:
		if s.PeerLost >= 5*p.WakeAfter {
			s.PeerBack = p.WakeAfter // wake etcd at once, because TCP retries rarely after a long silence
		}
		s.PeerLost = 0
	case o.Etcd != EtcdAway || m.ordered(): // an order needs no running etcd (P18)
		s.PeerLost = up(s.PeerLost, p.ClaimAfter+2*p.HeadStart+o.Lag)
	}
	if o.Etcd == EtcdLed && !o.Learner { // a learner keeps a dead leader
		s.PeerLost = min(s.PeerLost, 4*p.Election) // a leader without contact steps down by then
	}
	if o.Peer {
		if o.Etcd != EtcdLed {
			s.PeerBack = up(s.PeerBack, p.WakeAfter+p.WakeOther)
		}
	} else {
		s.PeerBack, s.Woken = 0, false
		s.PeerGone = o.Etcd != EtcdLed
	}
	if o.TokenRead {
		s.Tok, s.TokKnown = o.Token, true
	}
	switch { // the process of a large database runs for minutes before it answers
	case o.Etcd != EtcdAway:
		s.Away = 0
	case !o.Runs:
		s.Away = up(s.Away, p.GiveBack)
	}
	if s.CallsArbiter() {
		s.Held = up(s.Held, p.RetryFor)
	}
	s.RecAge = up(s.RecAge, max(p.RecordIdle, p.RecordBusy))
	s.ListAge = up(s.ListAge, p.ListEvery)
	s.NoteAge = up(s.NoteAge, p.ConfirmEach)
	s.TokenAge = up(s.TokenAge, 2*p.TokenEach)
	s.LossAge = up(s.LossAge, p.HoldWindow)
	s.Hold, s.JoinWait, s.TokenWait = down(s.Hold), down(s.JoinWait), down(s.TokenWait)
	s.PreWait, s.SwapWait, s.HashWait = down(s.PreWait), down(s.SwapWait), down(s.HashWait)
	s.MoveWait = down(s.MoveWait)
	if o.Etcd == EtcdNoLeader || o.Etcd == EtcdLed {
		s.StopWait = down(s.StopWait)
	}
}

// classify finds the phase from what etcd says and the record.
func (m *machine) classify() {
	s, o := &m.s, m.s.Obs
	back := s.Phase == CatchingUp || s.Phase == Promoting
	next := s.Phase
	switch {
	case o.Etcd == EtcdUnknown:
		return
	case o.Blank && s.RecStatus == Readable && (s.Rec.Survivor.ID != 0 || s.invited()):
		next = Lost // a member without data cannot be the survivor
	case o.Blank:
		next = Leaderless
	case o.Etcd == EtcdLed && o.Learner: // a learner refuses to show its list
		if !back && !s.Promoted {
			next = CatchingUp
		}
	case o.Etcd == EtcdLed && o.Voters.Count == 0:
		return // a leader, but the own list is not known yet
	case o.Etcd == EtcdLed && o.Leader == o.Member && o.Voters.Count == 1:
		next = Alone
	case o.Etcd == EtcdLed && o.Leader == o.Member:
		next = Leading
	case o.Etcd == EtcdLed:
		next = Following
	case back && !m.votesAgain() && !m.ordered():
	case m.loser():
		next = Lost
	default:
		next = Leaderless
	}
	if next == s.Phase {
		return
	}
	if next == Following || next == Leading || next == Alone {
		s.Removed, s.NewID, s.Equal, s.List = false, 0, false, List{}
		s.Promoted = false
		s.StopLevel, s.StopWait, s.Refused = 0, 0, None // the next loss is a new one (P7)
		s.ReadForToken, s.NoteAge, s.Retries = false, s.P.ConfirmEach, 0
		s.TokenAge, s.TokenAt, s.TokenSeg = 0, 0, 0
		if back {
			s.LossAge = 0 // a return ends here
		}
		m.led = true
	}
	m.enter(next)
}

// votesAgain says whether the own token is of the record's generation and names this member.
// Tokens name voters, so the return is over, even if no leader was seen since the promotion.
func (m *machine) votesAgain() bool {
	t := m.s.Tok
	return m.s.hasToken() && t.Generation >= m.s.Rec.Generation && t.Other(m.self()) != 0
}

// enter changes the phase.
func (m *machine) enter(p Phase) {
	s := &m.s
	if p == Lost && s.Phase != Lost && s.Phase != Joining && s.Phase != Preparing &&
		s.Phase != CatchingUp && s.Phase != Promoting {
		// A loss. Frequent losses delay the promotion (F35). It is no loss if the survivor lists this
		// member as a voter, and only its own etcd does not say so yet: then its token does not name
		// it. Nor is a drain a loss.
		switch {
		case s.List.Self == ListedVoter && s.Tok.Other(m.self()) == 0:
		case s.LossAge >= s.P.HoldWindow:
			s.HoldLevel = 0
		case s.Rec.Leaving == 0:
			s.HoldLevel = min(s.HoldLevel+1, 32)
		}
	}
	if p != Claiming { // a claim's count begins with Deciding
		s.Held = 0
		s.Retried = false
	}
	s.Phase, s.Why = p, None
}

// loser says whether the record, or the survivor, made this member the loser (P12).
func (m *machine) loser() bool {
	s := &m.s
	if m.ordered() || m.namedByForce() {
		return false
	}
	if s.Removed {
		return true
	}
	rec := s.Rec
	return s.RecKnown && rec.Survivor.ID != 0 && m.self() != 0 && rec.Survivor.ID != m.self() &&
		s.TokKnown && s.Tok.Generation < rec.Era()
}

// poll reads the record when the last attempt is this many ticks ago, or when the shell asks for
// it.
func (m *machine) poll(every uint32) {
	if m.s.RecAge >= every || m.e.ReadNow {
		m.do(Action{Kind: ReadRecord})
	}
}

func (m *machine) recordRead() {
	s, e := &m.s, m.e
	s.RecStatus, s.RecAge = e.Status, 0
	if e.Status == Readable {
		if e.Record.ID != s.Rec.ID {
			s.Seen = 0
		}
		s.Seen = max(s.Seen, e.Seen, e.Record.Generation)
		s.Rec, s.RecVer, s.RecKnown = e.Record, e.Version, true
	}
	switch s.Phase {
	case Deciding:
		m.decideRecord()
	case Claiming:
		m.resolve()
	case Rechecking:
		m.rechecked()
	case Preparing:
		m.prepareRecord()
	case Fenced:
		m.fencedRecord()
	case Alone:
		m.aloneRecord()
	case Leading:
		m.leading()
	}
	if e.PauseOver && !s.Locked {
		m.swap(ForFlags, Resume(s.Rec, e.Stamp))
	}
}

func (m *machine) swapped() {
	s := &m.s
	purpose := s.Purpose
	s.Purpose = NoPurpose
	switch {
	case purpose == ForClaim:
		m.claimSwapped()
		return
	case m.e.Outcome == Done:
		s.SwapWhy = None
	case m.e.Outcome != Conflict:
		s.SwapWait, s.SwapWhy = max(s.P.RecordBusy, 1), m.e.Why
	}
	if s.Phase == Deciding || s.Phase == Preparing {
		m.resumeSection()
		return
	}
	// Whatever became of it, the record is looked at before the next swap (P1): now, or, after a
	// note that comes again and again, when it is read anyway.
	if m.e.Outcome == Done && (purpose == ForConfirm || purpose == ForMark || purpose == ForWhole) {
		s.NoteAge = 0
		if purpose == ForMark || (purpose == ForConfirm && s.Rec.Confirmed.Index != 0) {
			return
		}
	}
	m.do(Action{Kind: ReadRecord})
}

func (m *machine) siteReply(kind ActionKind) {
	s := &m.s
	switch kind {
	case Stop:
		m.stopped()
	case ReadData:
		m.dataRead()
	case Append:
		m.appended()
	case Undo:
		m.undone()
	case Release:
		m.released()
	case Preflight:
		s.Preflight = m.e.Why
		if m.e.Outcome != Done && s.Preflight == None {
			s.Preflight = WALUnreadable
		}
		s.PreWait = max(s.P.MinRun, 1)
	case Restart:
		if m.e.Outcome == Failed {
			s.Woken, s.PeerBack = false, 0
		}
	case LookAtList:
		m.listed()
	case RemoveLearner, AddLearner, Promote:
		m.memberChanged(kind)
	case Rewrite:
		m.rewritten()
	case Compare:
		m.compared()
	case Sample:
		m.sampled()
	case TakeLead, RemoveVoter:
		s.TokenWait = s.P.ListEvery // the next look shows what became of it
	case UpdateURLs:
		s.MoveWait = max(s.P.MinRun/4, 1) // the own member list shows what became of it
	case WriteToken:
		m.tokenWritten()
	case DiscardOldWALs:
		s.DiscardedAt = s.Rec.Generation // after a failure, the next generation tries again
	}
}

// swap emits a swap of the record as last read.
func (m *machine) swap(p Purpose, next arbiter.Record) bool {
	if p != ForClaim && m.s.SwapWait > 0 {
		return false
	}
	prev := m.s.RecVer
	if p == ForCreate {
		prev = arbiter.Absent
	}
	a := Action{Kind: Swap, Record: next, Prev: prev,
		Claim: p == ForClaim || p == ForReassert || p == ForGiveBack}
	if a.Claim {
		a.Own = m.s.LastClaim.With(m.s.Rec, next)
		if p == ForClaim {
			a.Own.Applied = m.s.Data.Applied
		}
	}
	if !m.do(a) {
		return false
	}
	if a.Claim {
		m.s.LastClaim = a.Own
	}
	m.s.Purpose = p
	return true
}
