package failover

import "cmp"

// following checks whether this member is armed while the other member leads.
func (m *machine) following() {
	s := &m.s
	if m.stopIfGivenUp() {
		return
	}
	if s.Obs.Voters.Count != 0 { // else the own list was not readable just now
		s.Why = m.unarmed()
		if m.drain() {
			return
		}
	}
	m.pollInPair()
	m.discardOldWALs()
}

// pollInPair reads the record rarely while this member is armed, and else often.
func (m *machine) pollInPair() {
	s := &m.s
	switch armed, _ := s.Armed(); {
	case s.RecStatus == Unread:
		m.poll(0)
	case armed:
		m.poll(s.P.RecordIdle)
	default:
		m.poll(s.P.RecordBusy)
	}
}

// stopIfGivenUp deals with a pair that the record gives up (P10, P16): it is stopped, unless only a
// copy of a member's disk claimed. An entry that the pair commits now tells the two apart. A loser
// takes its former leader for one again for a moment, and could only wait for that entry.
func (m *machine) stopIfGivenUp() bool {
	s := &m.s
	why, perhaps := m.givenUp()
	switch {
	case why == None:
		return false
	case !perhaps || m.led:
		m.fence(why)
		return true
	case s.Why != CopyElsewhere:
		s.Why = m.unarmed()
	}
	m.poll(s.P.RecordBusy)
	mine := s.Rec.Survivor.ID == m.self() // else the other member takes the record back
	if s.TokenWait == 0 && (mine || s.Why != CopyElsewhere) {
		m.do(Action{Kind: Sample})
	}
	return true
}

// givenUp says whether, and why, the record gives up the pair that this member sees. Somebody went
// on without it, by a confirmed claim or a person's order, and these data know nothing of that.
// Either a leader has the very voters of before the claim: IDs never come back, so these logs lack
// the claim. Then the survivor's disk was rolled back, or replaced where somebody else starts etcd,
// and it elected the loser or was elected by it; or, perhaps, a copy of its disk claimed. Or it is
// a pair without the survivor: people added a third member at the overridden side.
func (m *machine) givenUp() (why Reason, perhapsCopy bool) {
	s, o, rec := &m.s, &m.s.Obs, &m.s.Rec
	if !s.current() || o.Etcd != EtcdLed || o.Voters.Count != 2 || !o.TokenRead ||
		rec.Survivor.ID == 0 {
		return None, false
	}
	t, ids := o.Token, o.Voters.IDs
	if t.Bad || (t.Present && (t.RecordID != rec.ID || t.Generation >= rec.Generation)) {
		return None, false
	}
	led := rec.Confirmed.Index != 0
	before := led && t.Present && t.Names(ids[0], ids[1])
	without := (led || pending(*rec)) && rec.Survivor.ID != ids[0] && rec.Survivor.ID != ids[1]
	if !before && !without {
		return None, false
	}
	why = RolledBack
	if rec.Survivor.ID != o.Member {
		why = Overridden
	}
	return why, !without && !rec.Forced
}

// judgeCopy judges a claim by an entry that the pair has committed, and that both members hold. One
// of the claim's last term, behind the end of the claimer's log, was not in that log, and who
// claims accepts no more entries of that term (P8). So neither member made the claim (P16). The
// member that the claim names takes the record back; the copy does not know that claim, and stops.
func (m *machine) judgeCopy() {
	s, rec, at := &m.s, &m.s.Rec, m.e.Position
	why, perhaps := m.givenUp()
	switch {
	case !perhaps:
		return
	case m.e.Outcome != Done:
	case at.Term != rec.ClaimEnd.Term || at.Index <= rec.ClaimEnd.Index:
		m.fence(why)
		return
	default:
		s.Why = CopyElsewhere
		if rec.Survivor.ID == m.self() {
			m.swap(ForReassert, takenBack(*rec, m.e.Stamp)) // or after the next entry, if a read is out
			return
		}
	}
	s.TokenWait = s.P.ListEvery
}

// Whole says whether this agent sees a pair with a leader whose token matches
// the record: the state in which nothing is left to do.
func (s *State) Whole() bool {
	return (s.Phase == Following || s.Phase == Leading) && s.Why == None
}

// Armed says whether this member could claim now if its leader went away; if not, why.
func (s *State) Armed() (bool, Reason) {
	switch s.Phase {
	case Following, Leading:
		why := cmp.Or(s.Why, facts{&s.View, &s.Memory, s.Obs.Member}.refuse(ToStopForClaim))
		return why == None, why
	}
	return false, s.Why
}

// unarmed is why this member of a pair with a leader could not claim.
func (m *machine) unarmed() Reason {
	why := cmp.Or(m.refuse(ToBeArmed), m.refuse(ToClaim))    // a pause does not hide a missing token
	if why == None && m.s.TokStale && m.s.Phase == Leading { // it alone writes again
		return TokenLate
	}
	return why
}

// leading: this member leads a pair. Its agent alone creates the record, writes
// the token and the notes (P3, P14, P15).
func (m *machine) leading() {
	s, o := &m.s, m.s.Obs
	if o.Etcd != EtcdLed || o.Voters.Count == 0 {
		return // the own list was not readable just now
	}
	if m.stopIfGivenUp() {
		return
	}
	s.Why = m.unarmed()
	if m.drain() {
		return
	}
	suspended := Suspended(s.Rec)
	switch s.Why {
	case RecordMissing:
		if o.TokenRead && !o.Token.Present && o.Voters.Count == 2 && o.Voters.Learners == 0 &&
			m.e.RecordID != "" && s.RecAge == 0 {
			m.swap(ForCreate, Create(m.e.RecordID, o.Cluster, m.e.Stamp))
		}
	case TokenMissing, TokenBad, TokenPending, TokenMisnamed, TokenLate:
		m.writeToken()
	case None, suspended: // when a pause ends, the pair has to be as ready as it was
		m.notes()
		m.renewToken()
		m.discardOldWALs()
	default:
		s.ReadForToken = false
	}
	if s.SwapWhy != None && (s.Why == None || s.Why == RecordMissing) {
		s.Why = s.SwapWhy
	}
	m.pollInPair()
}

// noteDue says whether the record was read just now, and the next note is almost due. A note that
// is written a little early needs no read of its own.
func (m *machine) noteDue() bool {
	return m.e.Kind == RecordRead && m.s.NoteAge >= m.s.P.ConfirmEach-m.s.P.ConfirmEach/4
}

// renewToken writes the token again before its entry sinks out of the log. A claim needs it
// there: only what comes after it can tell who was a voter since (P5). At rest that goes with a
// read of the record that is made anyway.
func (m *machine) renewToken() {
	s, p := &m.s, m.s.P
	more := s.Obs.Commit - min(s.TokenAt, s.Obs.Commit)
	many := p.TokenSegs > 0 && s.Obs.Segment >= s.TokenSeg+uint64(p.TokenSegs) &&
		s.TokenAge >= p.TokenEach/6
	s.ReadForToken = false
	switch {
	case p.TokenFew == 0 || more < uint64(p.TokenFew):
	case !many && s.TokenAge < p.TokenEach-p.TokenEach/4:
	case m.e.Kind == RecordRead:
		s.ReadForToken = true // this read will do, because the generation does not change
		m.writeToken()
	case many || s.TokenAge >= 2*p.TokenEach:
		m.do(Action{Kind: ReadRecord})
	}
}

// writeToken asks for the token, always with the generation as just read (P14).
func (m *machine) writeToken() {
	s, o := &m.s, m.s.Obs
	if !o.TokenRead || o.Voters.Learners > 0 || m.refuse(ToWriteToken) != None || s.TokenWait > 0 ||
		s.Site != NoAction {
		return
	}
	if m.e.Kind == RecordRead && s.ReadForToken {
		s.ReadForToken, s.TokenAge = false, 0
		m.do(Action{Kind: WriteToken, Generation: s.Rec.Generation, RecordID: s.Rec.ID})
		return
	}
	if m.do(Action{Kind: ReadRecord}) {
		s.ReadForToken = true
	}
}

func (m *machine) tokenWritten() {
	s := &m.s
	switch m.e.Outcome {
	case Done:
		s.Tok, s.TokKnown = m.e.Token, true
		s.TokStale = m.e.Token.EntryTerm != m.e.Token.Term // the term moved: write again (P14)
		s.Obs.Token, s.TokenAt, s.TokenSeg = m.e.Token, s.Obs.Commit, s.Obs.Segment
	case Unknown:
		s.TokStale = true // if it was applied, then perhaps in another term (P14)
		s.TokenWait = s.P.ListEvery
	default:
		s.TokenWait = s.P.ListEvery
	}
	if s.Phase == Leading {
		m.leading()
	}
}

// notes keeps the record of a whole pair: the whole note once, the commit mark
// about once a minute (P14, P15).
func (m *machine) notes() {
	s, o, rec := &m.s, m.s.Obs, &m.s.Rec
	if o.Voters.Learners > 0 || o.Commit == 0 || s.Arb != NoAction || s.SwapWait > 0 {
		return
	}
	a, b := o.Voters.IDs[0], o.Voters.IDs[1]
	switch {
	case rec.WholeGeneration != rec.Generation || rec.WholeMembers != [2]uint64{a, b} ||
		rec.Confirmed.Index != 0:
		m.swap(ForWhole, NoteWhole(*rec, a, b, o.Commit, m.e.Stamp))
	case m.noteDue():
		// Both members were restored. Their new log lacks the token's entry, which a claim needs (P15).
		restored := rec.MarkGeneration == rec.Generation && o.Commit < rec.MarkIndex
		s.TokStale = s.TokStale || restored
		m.swap(ForMark, Mark(*rec, o.Commit, m.e.Stamp))
	case s.NoteAge >= s.P.ConfirmEach:
		m.do(Action{Kind: ReadRecord})
	}
}

// discardOldWALs lets go of replaced WALs, once the pair is whole.
func (m *machine) discardOldWALs() {
	s := &m.s
	if s.Why == None && s.DiscardedAt != s.Rec.Generation &&
		s.Rec.WholeGeneration == s.Rec.Generation {
		m.do(Action{Kind: DiscardOldWALs})
	}
}

// alone: this member leads by itself. Its agent confirms, and watches for a
// record that names somebody else.
func (m *machine) alone() {
	s := &m.s
	if m.fenceIfFounded() || m.fenceIfOverridden() {
		return
	}
	if s.Why == EtcdUnseen || s.Why == EtcdAuth {
		s.Why = None
	}
	switch {
	case s.RecStatus == Unread:
		m.poll(0)
	case s.RecStatus != Readable || s.Rec.Confirmed.Index == 0: // the loser waits for the confirmation
		m.poll(s.P.RecordBusy)
	default:
		m.poll(s.P.RecordAlone)
	}
	switch {
	case s.RecStatus != Readable:
		s.Why = s.RecStatus.Reason()
	case s.Why == None && (s.Obs.Alarm || s.Obs.Corrupt):
		s.Why = EtcdAlarm
	case s.Why == None:
		s.Why = s.Obs.Store.Reason()
	}
}

// fenceIfOverridden fences a member that leads alone although its agent has read that the record
// names somebody else, before it led: whether the arbiter can be read again does not matter (P16).
// It makes the same exceptions as aloneRecord.
func (m *machine) fenceIfOverridden() bool {
	s, o, rec := &m.s, m.s.Obs, &m.s.Rec
	lone := o.Etcd == EtcdLed && o.Voters.Count == 1 || o.Etcd == EtcdBlind // as it was last seen
	if !s.current() || !lone || rec.ClusterID != o.Cluster ||
		rec.Survivor.ID == 0 || rec.Survivor.ID == o.Member || !s.hasToken() ||
		s.Tok.RecordID != rec.ID || s.Tok.Generation >= rec.Generation {
		return false
	}
	m.fence(Overridden)
	return true
}

// tokenWaitReads is for how many reads of the record a lone member waits for its own token.
const tokenWaitReads = 3

// aloneRecord judges the record as just read (P10, P16, P17).
func (m *machine) aloneRecord() {
	s, o, rec := &m.s, m.s.Obs, &m.s.Rec
	if s.RecStatus != Readable || o.Etcd != EtcdLed || o.Voters.Count != 1 || m.fenceIfFounded() {
		return
	}
	s.Why = s.SwapWhy
	switch why := m.refuse(ToGoOnAlone); {
	case why == RecordOld && s.LastClaim.RecordID == rec.ID && s.LastClaim.Generation >= s.Seen &&
		s.LastClaim.Fork.Index != 0:
		// The store was rolled back, and the highest generation was this member's own: say so in
		// the store itself (P17).
		s.Why = why
		m.reassert()
	case why != None:
		s.Why = why
	case rec.Survivor.ID != o.Member && !s.TokKnown && s.Retries < tokenWaitReads:
		// The agent has just started. The token may yet show that nobody has claimed.
		s.Retries++
		s.Why = NamedOther
	case m.ordered():
		// An order is carried out although this member leads, because the other member may have led by
		// another order in between (P18).
		m.carryOut()
	case m.overridden() != None:
		m.fence(m.overridden())
	case (rec.Confirmed.Index == 0 || m.noteDue()) && s.SwapWait == 0:
		m.do(Action{Kind: Sample})
	}
}

func (m *machine) sampled() {
	s := &m.s
	if s.Phase == Following || s.Phase == Leading {
		if s.Rec.Leaving != 0 && !s.Rec.Drain {
			m.takeOut()
		} else {
			m.judgeCopy()
		}
		return
	}
	rec := s.Rec
	if m.e.Outcome != Done || s.Phase != Alone || rec.Survivor.ID != m.self() || s.old() {
		return
	}
	if m.ordered() || m.unfinished() && m.e.Position.Term < rec.Fork.Term {
		// An order came meanwhile, or the forced claim has no append and this member still leads in an
		// old term. In both cases the claim is made again (P18).
		m.carryOut()
		return
	}
	if m.rolledBackAlone() {
		m.fence(RolledBack)
		return
	}
	m.swap(ForConfirm, Confirm(rec, m.e.Position, m.e.Stamp))
}

// rolledBackAlone says whether the lone leader's data lack something that the record proves. The
// sample was taken after the record was read, so the data held all of this once: the index that
// this survivor confirmed (P10), the commit mark of this generation (P15), and, if the pair was
// whole in this generation, its token (P14). The last two are lacking when the disk is a copy from
// the time when this member was alone before.
func (m *machine) rolledBackAlone() bool {
	rec, at, t := &m.s.Rec, m.e.Position.Index, m.e.Token
	return at < rec.Confirmed.Index ||
		rec.MarkGeneration == rec.Generation && at < rec.MarkIndex ||
		rec.WholeGeneration == rec.Generation && t.Present && !t.Bad && t.RecordID == rec.ID &&
			t.Generation < rec.Generation
}

func (m *machine) reassert() {
	s := &m.s
	me := s.Rec.Survivor
	if me.ID != m.self() {
		me.ID, me.Name = m.self(), ""
	}
	m.swap(ForReassert, reasserted(s.Rec, s.LastClaim, s.Seen, me, m.e.Stamp))
}

// fence stops etcd and keeps it down (P10, P16).
func (m *machine) fence(why Reason) {
	m.enter(Fenced)
	m.keepDown(why)
	m.do(Action{Kind: Stop})
}

func (m *machine) keepDown(why Reason) {
	m.s.Why, m.s.KeepDown, m.s.KeepDownFor, m.s.OnLoss = why, true, why, false
	m.s.Optional = false
}

// fenced: etcd is down and stays down, until this member may return as a loser
// or the record names it again.
func (m *machine) fenced() {
	s := &m.s
	if m.leaveHalted() {
		return
	}
	if s.foundedInUse() && s.Locked && s.Site == NoAction { // it grew while it was being stopped
		m.letStart()
		return
	}
	if !s.Locked {
		m.do(Action{Kind: Stop})
	}
	m.poll(s.P.RecordBusy)
	if (m.ordered() || m.mustRepeatAppend()) && s.Locked && s.Site == NoAction && s.PreWait == 0 &&
		m.refuse(ToCarryOut) == None {
		// An operator's forced claim names this member after all (P18), or its own one failed.
		s.ByOrder = m.ordered()
		m.enter(Deciding)
		s.ReadUnderLocks = m.do(Action{Kind: ReadRecord})
		return
	}
	if s.Locked && s.KeepDownFor == Overridden && s.ListAge >= s.P.ListEvery && s.JoinWait == 0 {
		m.look()
	}
}

func (m *machine) fencedRecord() {
	s := &m.s
	if s.Obs.Founded && s.RecStatus == Absent && s.Locked && s.Site == NoAction {
		m.letStart() // a person has ended the old pair's record, and wants the new cluster (P23)
		return
	}
	if !s.current() {
		return
	}
	switch {
	case m.ordered(), m.mustRepeatAppend(): // with the next tick
	case s.Rec.Survivor.ID != 0 && s.Rec.Survivor.ID != m.claimer():
		// Also after a clone or a rollback: somebody else leads by now.
		if s.KeepDownFor != Overridden {
			s.KeepDownFor = Overridden
			s.Why = m.waitingFor()
		}
		if s.Why == Drained && s.Rec.Confirmed.Index != 0 {
			m.endHandOver() // now, because reads may keep the arbiter's slot busy at every other time
		}
	case s.KeepDownFor == Overridden && s.Locked && s.Site == NoAction && m.overridden() == None:
		// The record names this member again.
		s.KeepDown, s.KeepDownFor = false, None
		m.do(Action{Kind: Release})
		m.enter(Releasing)
	}
}
