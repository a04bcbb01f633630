package failover

import "sync"

// Step is one step of an agent: its next state, and what to do.
func Step(s State, e Event) (State, []Action) {
	actions := s.Step(&e, nil)
	return s, actions
}

// Step is the same in place, for the models, whose time goes into copies. It appends to actions.
func (s *State) Step(e *Event, actions []Action) []Action {
	m := machines.Get().(*machine)
	defer machines.Put(m)
	m.s = *s
	m.e = *e
	m.progress = progress{out: actions}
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
	if m.s.Phase.InPair() {
		m.s.Why = m.s.Lacks
	}
	*s = m.s
	return m.out
}

// machines are pooled, because they are large and the explorer makes billions of steps.
var machines = sync.Pool{New: func() any { return new(machine) }}

// machine is one step under way.
type machine struct {
	s State // becomes the next state
	e Event // what the step handles
	progress
}

// progress is what a step has done and found so far.
type progress struct {
	out []Action // emitted

	// leaderRegained says that in this step the phase became one with a leader: etcd has one again, or
	// its role has changed, or this agent sees it for the first time.
	leaderRegained bool
	// reply is the one that the read of this step has verified.
	reply SwapReply
}

// emit emits an action, and says whether it did. It is the one door to etcd and its data: what
// touches them passes only if the table allows the operation that it is for. Nothing is queued, so
// a caller that finds the slot taken tries again in a later step.
func (m *machine) emit(a Action) bool {
	if a.Kind.Touches() && (a.For == 0 || m.refusal(a.For) != None) {
		return false
	}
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
func (m *machine) refusal(d Operation) Reason { return m.s.facts().refusal(d) }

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
	if m.s.Obs.MayStray {
		m.emit(Action{Kind: Evict, For: ToKeepDown})
	}
	m.haltIfHandedOver()
	m.keepRaftRight()
	if m.s.Phase == Fenced {
		m.stepFenced()
		return
	}
	if m.checkStart() {
		return
	}
	if !m.stepBlind() {
		m.stepPhase()
	}
	m.followWeights()
}

// stepPhase does what is due in the phase that follows from the observation.
func (m *machine) stepPhase() {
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
		m.readFresh()
	}
}

// updatePhase derives the phase from what etcd says and from the record.
func (m *machine) updatePhase() {
	s, o := &m.s, m.s.Obs
	rejoining := s.Phase.isLearner()
	led := s.HasQuorum()
	next := s.Phase
	switch {
	case o.Etcd == EtcdUnknown:
		return
	case o.Blank && s.RecStatus == Readable && (s.Rec.Survivor.ID != 0 || s.invited()):
		next = Lost // a member without data cannot be the survivor
	case o.Blank:
		next = Leaderless
	case led && o.Learner: // a learner refuses to show its list
		if !rejoining && s.Promotion != Promoted {
			next = CatchingUp
		}
	case led && o.Voters.Count == 0:
		return // a leader, but the local list is not known yet
	case led && o.Leader == o.Member && o.Voters.Count == 1:
		next = Alone
	case led && o.Leader == o.Member:
		next = Leading
	case led:
		next = Following
	case rejoining && !m.isVoterAgain() && !m.hasOrder(): // a rejoin outlasts a lost leader
	case m.isLoser():
		next = Lost
	default:
		next = Leaderless
	}
	if next != s.Phase {
		m.enter(next, None)
	}
}

// isVoterAgain says whether this member's token is of the record's generation and names it. Tokens
// name only voters, so the rejoin is over, even if no leader was seen since the promotion.
func (m *machine) isVoterAgain() bool {
	return m.s.relation() >= current && m.s.Tok.Other(m.self()) != 0
}

// isLoser says whether the record or the survivor's member list shows that this member lost (P12).
func (m *machine) isLoser() bool {
	s := &m.s
	if m.isForced() {
		return false
	}
	if s.Removal != NotRemoved {
		return true
	}
	lostTo := s.RecordKnown() && m.self() != 0 && s.namesOther() && !s.RecordIsForeign()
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
	m.verifySwap()
	if e.Status == Readable {
		if e.Record.ID != s.Rec.ID {
			s.HighestGeneration = 0
		}
		s.HighestGeneration = max(s.HighestGeneration, e.Seen, e.Record.Generation)
		s.Rec = e.Record
		s.RecordVersion = e.Version
		if s.Removal == RemovalListed {
			s.Removal = RemovalLookedUp
		}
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
	case Leaderless:
		m.onRecordLeaderless()
	case Lost, CatchingUp:
		m.onRecordLost()
	case Fenced:
		m.onRecordFenced()
	case Alone:
		m.onRecordAlone()
	case Leading:
		m.stepLeading()
	case Following:
		m.testStore()
	}
	if e.PauseOver && !s.Locked && !s.Live() {
		m.swap(ForFlags, Resume(s.Rec, e.Stamp))
	}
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
	case SendStepDown:
		m.onSteppedDown()
	case Undo:
		m.onUndone()
	case Release:
		m.onReleased()
	case PrereadWAL:
		m.onWALPreread()
	case Restart:
		s.RestartWait = s.P.MinRun
		if m.e.Outcome == Failed {
			s.Permit = false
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
		s.JoinWait = max(s.P.MinRun/4, 1) // the local member list will show the outcome
	case WriteToken:
		m.onTokenWritten()
	case DiscardOldWALs:
		s.DiscardedAt = s.Rec.Generation // after a failure, the next generation tries again
	}
}
