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
	case e.Kind == RecordRead && s.ArbiterAction == ReadRecord:
		m.s.ArbiterAction = NoAction
		m.onRecordRead()
	case e.Kind == Swapped && s.ArbiterAction == Swap:
		m.s.ArbiterAction = NoAction
		m.onSwapped()
	case e.Kind != NoEvent && s.SiteAction.Reply() == e.Kind:
		m.s.SiteAction = NoAction
		m.onSiteReply(s.SiteAction)
	}
	return m.s, m.out
}

// machines are pooled, because they are large and the explorer makes billions of steps.
var machines = sync.Pool{New: func() any { return new(machine) }}

// machine is one step under way.
type machine struct {
	s   State    // becomes the next state
	e   Event    // what the step handles
	out []Action // emitted so far

	// leaderRegained says that in this step the phase became one with a leader: etcd has one again, or
	// its role has changed, or this agent sees it for the first time.
	leaderRegained bool
}

// emit emits an action if its slot is free, and says whether it did. Nothing is queued: a caller
// that finds the slot taken tries again in a later step.
func (m *machine) emit(a Action) bool {
	if a.Kind.onArbiter() {
		if m.s.ArbiterAction != NoAction {
			return false
		}
		m.s.ArbiterAction = a.Kind
	} else {
		if m.s.SiteAction != NoAction {
			return false
		}
		m.s.SiteAction = a.Kind
	}
	m.out = append(m.out, a)
	return true
}

// refusal returns why the table of refusals forbids the operation now, or None.
func (m *machine) refusal(d Operation) Reason {
	return facts{&m.s.View, &m.s.Persistent, m.claimer()}.refusal(d)
}

func (m *machine) self() uint64 { return m.s.Obs.Member }

// recordOld says whether the record as read has a lower generation than one seen before (P17).
func (s *State) recordOld() bool { return s.Rec.Generation < s.HighestGeneration }

// recordCurrent says whether the last read found the record, and it was not rolled back.
func (s *State) recordCurrent() bool { return s.RecStatus == Readable && !s.recordOld() }

// tick takes in the agent's observation, and does what is due in the resulting phase.
func (m *machine) tick() {
	m.advanceTimers()
	if m.s.Phase.awaitsReply() {
		m.resumeCriticalSection()
		return
	}
	if m.s.Phase == Fenced {
		m.stepFenced()
		return
	}
	if m.stepBlind() {
		return
	}
	m.updatePhase()
	switch m.s.Phase {
	case Following:
		m.stepFollowing()
	case Leading:
		m.stepLeading()
	case Alone:
		m.stepAlone()
	case Leaderless:
		m.stepLeaderless()
	case Lost:
		m.stepLost()
	case CatchingUp, Promoting:
		m.stepCatchingUp()
	}
	m.updateURLs()
}

// resumeCriticalSection sends the critical section's read of the record, if that is still to do.
// Either an older call had the arbiter's slot when the locks were taken, or a call has failed and
// the pause after it is over.
func (m *machine) resumeCriticalSection() {
	s := &m.s
	reads := s.CallsArbiter() || s.Phase == Preparing && s.Locked
	pauses := s.Retried && s.RecordAge < s.P.ListInterval
	if reads && !pauses && s.SiteAction == NoAction && s.ArbiterAction == NoAction {
		s.ReadUnderLocks = m.emit(Action{Kind: ReadRecord})
	}
}

// advanceTimers stores the tick's observation and moves every timer on. All of them saturate, so
// that the number of states is finite.
func (m *machine) advanceTimers() {
	s, o := &m.s, m.e.Obs
	n := max(m.e.Ticks, 1)
	up := func(counter, limit uint32) uint32 { return min(counter+min(n, limit), limit) }
	down := func(counter uint32) uint32 { return counter - min(n, counter) }
	p := s.P
	if s.Phase == Leading && o.Etcd == EtcdHasLeader && o.Term != s.Obs.Term {
		s.NoteAge = p.ConfirmInterval // an election, however short, needs a new commit mark (P15)
	}
	s.Flapping = s.Flapping.after(o, o.StartID != s.Obs.StartID, n, p)
	if s.flaps() && o.Etcd == EtcdHasLeader && o.Stalled {
		o.SetSilent(EtcdNoLeader) // etcd notices that only after an election timeout or two (P26)
	}
	s.Obs = o
	switch o.Etcd {
	case EtcdHasLeader:
		s.NoLeader = 0
		s.RestartedAfterHeal = false
		s.PeerGone = false
		s.PeerBack = 0
		s.WasLeader = o.Leader == o.Member
		if !s.flaps() { // a large WAL is not read within one short outage
			s.WALCheck = notRun
		}
		s.TokenStale = s.TokenStale || o.Voters.Count > 2
	case EtcdNoLeader:
		s.NoLeader = up(s.NoLeader, p.maxLeaderless()+2*p.HeadStart+o.ArbiterDelay)
	case EtcdUnobservable:
		if o.Contact {
			s.NoLeader = 0 // the pair may have a leader
		}
	}
	switch {
	case o.Contact:
		if s.PeerLost >= 5*p.RestartAfter {
			s.PeerBack = p.RestartAfter // restart etcd at once: TCP's back-off is long by now
		}
		s.PeerLost = 0
	case o.Etcd != EtcdUnreachable || m.hasOrder(): // an order needs no running etcd (P18)
		s.PeerLost = up(s.PeerLost, p.ClaimAfter+2*p.HeadStart+o.ArbiterDelay)
	}
	if o.Etcd == EtcdHasLeader && !o.Learner { // a learner keeps naming a dead leader
		s.PeerLost = min(s.PeerLost, 4*p.ElectionTimeout) // a leader without contact steps down by then
	}
	if o.PeerReachable {
		if o.Etcd == EtcdNoLeader { // an etcd that is still starting has had no chance to connect
			s.PeerBack = up(s.PeerBack, p.RestartAfter+p.RestartStagger)
		}
	} else {
		s.PeerBack = 0
		s.RestartedAfterHeal = false
		polled := s.Phase != Starting || o.Etcd == EtcdNoLeader
		s.PeerGone = polled && o.Etcd != EtcdHasLeader
	}
	if o.TokenRead {
		s.Tok = o.Token
		s.TokenKnown = true
	}
	switch { // the process of a large database runs for minutes before it answers
	case o.Etcd != EtcdUnreachable:
		s.DownTicks = 0
	case !o.Running:
		s.DownTicks = up(s.DownTicks, p.GiveBackAfter)
	}
	if s.CallsArbiter() {
		s.SectionTicks = up(s.SectionTicks, p.RetryFor)
	}
	s.RecordAge = up(s.RecordAge, max(p.RecordIdle, p.RecordBusy))
	s.ListAge = up(s.ListAge, p.ListInterval)
	s.NoteAge = up(s.NoteAge, p.ConfirmInterval)
	s.TokenAge = up(s.TokenAge, 2*p.TokenRenewAfter)
	s.LossAge = up(s.LossAge, p.HoldWindow)
	s.HoldDown = down(s.HoldDown)
	s.JoinWait = down(s.JoinWait)
	s.EtcdWriteBackoff = down(s.EtcdWriteBackoff)
	s.LocalRetryBackoff = down(s.LocalRetryBackoff)
	s.SwapWait = down(s.SwapWait)
	s.HashWait = down(s.HashWait)
	s.UpdateURLsBackoff = down(s.UpdateURLsBackoff)
	if o.Etcd == EtcdNoLeader || o.Etcd == EtcdHasLeader {
		s.StopWait = down(s.StopWait)
	}
}

// updatePhase derives the phase from what etcd says and from the record.
func (m *machine) updatePhase() {
	s, o := &m.s, m.s.Obs
	rejoining := s.Phase.isLearner()
	next := s.Phase
	switch {
	case o.Etcd == EtcdUnknown:
		return
	case o.Blank && s.RecStatus == Readable && (s.Rec.Survivor.ID != 0 || s.invited()):
		next = Lost // a member without data cannot be the survivor
	case o.Blank:
		next = Leaderless
	case o.Etcd == EtcdHasLeader && o.Learner: // a learner refuses to show its list
		if !rejoining && !s.Promoted {
			next = CatchingUp
		}
	case o.Etcd == EtcdHasLeader && o.Voters.Count == 0:
		return // a leader, but the local list is not known yet
	case o.Etcd == EtcdHasLeader && o.Leader == o.Member && o.Voters.Count == 1:
		next = Alone
	case o.Etcd == EtcdHasLeader && o.Leader == o.Member:
		next = Leading
	case o.Etcd == EtcdHasLeader:
		next = Following
	case rejoining && !m.isVoterAgain() && !m.hasOrder(): // a rejoin outlasts a lost leader
	case m.isLoser():
		next = Lost
	default:
		next = Leaderless
	}
	if next != s.Phase {
		m.enter(next)
	}
}

// isVoterAgain says whether this member's token is of the record's generation and names it. Tokens
// name only voters, so the rejoin is over, even if no leader was seen since the promotion.
func (m *machine) isVoterAgain() bool {
	t := m.s.Tok
	return m.s.hasToken() && t.Generation >= m.s.Rec.Generation && t.Other(m.self()) != 0
}

// isLoser says whether the record or the survivor's member list shows that this member lost (P12).
func (m *machine) isLoser() bool {
	s := &m.s
	if m.hasOrder() || m.namedByForce() {
		return false
	}
	if s.Removed {
		return true
	}
	lostTo := s.RecordKnown && m.self() != 0 && s.namesOther()
	return lostTo && s.TokenKnown && s.Tok.Generation < s.Rec.Era()
}

// pollRecord reads the record if the last attempt is interval ticks ago, or the agent asks for it.
func (m *machine) pollRecord(interval uint32) {
	if m.s.RecordAge >= interval || m.e.ReadNow {
		m.emit(Action{Kind: ReadRecord})
	}
}

// onRecordRead stores the result of a read, and passes it on to the phase that waits for it.
func (m *machine) onRecordRead() {
	s, e := &m.s, m.e
	s.RecStatus = e.Status
	s.RecordAge = 0
	if e.Status == Readable {
		if e.Record.ID != s.Rec.ID {
			s.HighestGeneration = 0
		}
		s.HighestGeneration = max(s.HighestGeneration, e.Seen, e.Record.Generation)
		s.Rec = e.Record
		s.RecordVersion = e.Version
		s.RecordKnown = true
	}
	switch s.Phase {
	case Deciding:
		m.onRecordDeciding()
	case Claiming:
		m.resolveClaim()
	case Rechecking:
		m.onRecordRechecking()
	case Preparing:
		m.onRecordPreparing()
	case Fenced:
		m.onRecordFenced()
	case Alone:
		m.onRecordAlone()
	case Leading:
		m.stepLeading()
	}
	if e.PauseOver && !s.Locked && !s.Live() {
		m.swap(ForFlags, Resume(s.Rec, e.Stamp))
	}
}

// onSwapped handles the reply to a swap. One that was no claim needs no more than a back-off.
func (m *machine) onSwapped() {
	s := &m.s
	purpose := s.Purpose
	s.Purpose = NoPurpose
	switch {
	case purpose == ForClaim:
		m.onClaimSwapped()
		return
	case m.e.Outcome == Done:
		s.SwapWhy = None
	case m.e.Outcome != Conflict:
		s.SwapWait = max(s.P.RecordBusy, 1)
		s.SwapWhy = m.e.Why
	}
	if s.Phase == Deciding || s.Phase == Preparing {
		m.resumeCriticalSection()
		return
	}
	// Whatever the outcome, the record is read before the next swap (P1). After a periodic note the
	// next poll is early enough; otherwise it is read now.
	if m.e.Outcome == Done && (purpose == ForConfirm || purpose == ForMark || purpose == ForWhole) {
		s.NoteAge = 0
		if purpose == ForMark || (purpose == ForConfirm && s.Rec.Confirmed.Index != 0) {
			return
		}
	}
	m.emit(Action{Kind: ReadRecord})
}

// onSiteReply handles the reply to an action of this kind, which had the site's slot.
func (m *machine) onSiteReply(kind ActionKind) {
	s := &m.s
	switch kind {
	case Stop:
		m.onStopped()
	case ReadData:
		m.onDataRead()
	case Append:
		m.onAppended()
	case SendVote, SendRemoval, SendCommit:
		m.onMessageSaved(kind)
	case Undo:
		m.onUndone()
	case Release:
		m.onReleased()
	case PrereadWAL:
		s.WALCheck = m.e.Why
		if m.e.Outcome != Done && s.WALCheck == None {
			s.WALCheck = WALUnreadable
		}
		s.LocalRetryBackoff = max(s.P.MinRun, 1)
	case Restart:
		if m.e.Outcome == Failed {
			s.RestartedAfterHeal = false
			s.PeerBack = 0
		}
	case ListMembers:
		m.onListed()
	case RemoveLearner, AddLearner, Promote:
		m.onMemberChanged(kind)
	case Rewrite:
		m.onRewritten()
	case Compare:
		m.onCompared()
	case Sample:
		m.onSampled()
	case TransferLeadership, RemoveVoter:
		s.EtcdWriteBackoff = s.P.ListInterval // the next observation shows the outcome
	case UpdateURLs:
		s.UpdateURLsBackoff = max(s.P.MinRun/4, 1) // the local member list will show the outcome
	case WriteToken:
		m.onTokenWritten()
	case DiscardOldWALs:
		s.DiscardedAt = s.Rec.Generation // after a failure, the next generation tries again
	}
}

// swap emits a compare-and-swap from the record as last read to next, and says whether it did.
func (m *machine) swap(p Purpose, next arbiter.Record) bool {
	if p != ForClaim && m.s.SwapWait > 0 {
		return false
	}
	prev := m.s.RecordVersion
	if p == ForCreate {
		prev = arbiter.Absent
	}
	a := Action{Kind: Swap, Record: next, Prev: prev,
		Claim: p == ForClaim || p == ForUnlockedClaim || p == ForGiveBack}
	if a.Claim {
		a.Own = m.s.LastClaim.With(m.s.Rec, next)
		if p == ForClaim {
			a.Own.Applied = m.s.Data.Applied
		}
		if m.s.Live() {
			a.Own.Mark = 0 // so it is never given back: a message may arrive after that (P21)
		}
	}
	if !m.emit(a) {
		return false
	}
	if a.Claim {
		m.s.LastClaim = a.Own
	}
	m.s.Purpose = p
	return true
}
