package failover

import (
	"cmp"

	"twok/arbiter"
)

// beginSection has etcd stopped for a critical section, and says whether the table and the slot
// allowed that.
func (m *machine) beginSection(section Section, op Operation) bool {
	if !m.emit(Action{Kind: Stop, For: op}) {
		return false
	}
	m.s.Section = section
	m.enter(Stopping, None)
	return true
}

// beginDeciding reads the record for a section that has the locks, or is live.
func (m *machine) beginDeciding(section Section) {
	m.s.Section = section
	m.enter(Deciding, None)
	m.readFresh()
}

// readFresh begins a read of the record on which a claim or a rejoin may rest (P7).
func (m *machine) readFresh() { m.s.FreshRead = m.emit(Action{Kind: ReadRecord}) }

// onStopped continues the claim or the rejoin, if the locks were taken.
func (m *machine) onStopped() {
	s := &m.s
	s.Locked = m.e.Outcome == Done
	switch s.Phase {
	case Stopping:
		if !s.Locked {
			s.StopVer = arbiter.Absent // perhaps nothing was stopped, so only the back-off applies
			m.abortSection(LockFailed)
			return
		}
		m.beginDeciding(s.Section)
	case Preparing:
		if !s.Locked {
			m.abortRejoin(LockFailed)
			return
		}
		m.readFresh()
	case Fenced:
		// If the locks were not taken, stepFenced asks again.
	}
}

// onRecordDeciding has the data read, once the record was read under the locks (P7).
func (m *machine) onRecordDeciding() {
	s := &m.s
	switch {
	case s.SiteAction != NoAction:
		return // the data are being read already
	case !s.FreshRead:
		m.readFresh()
	case s.RecStatus == Unavailable && m.retryCall(): // resumeCriticalSection reads again
	case s.RecStatus != Readable && (s.Section != StartCheck || s.arbiterIsSilent()):
		m.abortSection(s.RecStatus.Reason())
	default:
		m.emit(Action{Kind: ReadData, Index: s.Rec.Confirmed.Index, Live: s.Live()})
	}
}

// onDataRead stores the data that were read under the locks, and decides on them.
func (m *machine) onDataRead() {
	s, e := &m.s, m.e
	if e.Outcome == Done {
		s.Data = e.Data
		if e.Data.Problem == None {
			s.Tok = e.Data.Token
			s.TokenKnown = true
		}
	} else {
		s.Data = Data{Problem: LockFailed}
	}
	switch s.Phase {
	case Deciding:
		m.decideClaim()
	case Preparing:
		m.rewriteForRejoin()
	case Fenced:
		if s.Fence.Why == StartWaits {
			m.finishStartCheck()
		}
	}
}

// decideClaim sends the claim if record and data allow it, and aborts otherwise (P4 to P7). A
// critical section that was entered for another purpose branches off here.
func (m *machine) decideClaim() {
	s := &m.s
	rec := s.Rec
	switch {
	case s.Section == GiveBack:
		m.undo()
		return
	case s.Section == StartCheck:
		m.finishStartCheck()
		return
	case s.Live() && m.unreadableLive() && s.Obs.Etcd == EtcdHasLeader: // a leader still appends
		m.endLive(NoLeader)
		return
	case s.Live() && m.unreadableLive():
		m.fallBack(FallbackData)
		return
	}
	if m.forcedUnderNewID(s.Data.Member) {
		rec.Survivor.ID = s.Data.Member
	}
	if s.Data.BetterAside && !s.Live() && Ordered(s.Rec, s.Data.Member) && forceApplies(rec, s.Data) {
		m.restore()
		return
	}
	ground, r := Eligible(rec, s.Data.since(s.Obs.Rehearsed), s.HighestGeneration)
	if r == None && s.Section == OrderedClaim && ground != ByForce {
		r = NoLeader // the order is void by now
	}
	if r == None && ground != ByForce {
		r = m.refusal(ToClaimUnforced)
	}
	r = cmp.Or(r, m.refusal(ToClaim), m.refusal(ToChangeData))
	if r != None {
		m.abortSection(r)
		return
	}
	if s.Data.NoSpace {
		m.abortSection(DiskFull)
		return
	}
	if s.Live() && !m.mayClaimLive(ground) {
		return
	}
	why := "no leader"
	if s.PeerLost >= s.P.ClaimAfter {
		why = "no leader, the other member is out of reach"
	}
	next := Claim(s.Rec, s.Data, why, m.e.Stamp)
	s.NewID = 0
	if ground == ByForce {
		if s.P.Live {
			s.Fallback = FallbackForced
		}
		next = ForcedClaim(s.Rec, s.Data, m.e.FreshID, m.e.Stamp)
		if next.Survivor.ID != s.Data.Member {
			s.NewID = next.Survivor.ID
		}
	}
	s.StopVer = s.RecordVersion
	if !m.swap(ForClaim, next) {
		m.abortSection(SwapUnknown)
		return
	}
	m.enter(Claiming, None)
}

// retryCall says whether a call to the arbiter that failed under the locks is repeated, and notes
// that. A retry is worth it, because the next stop would be min-run away. But while etcd is down it
// cannot notice that the partition has healed. So only the first retry is unconditional (P7).
func (m *machine) retryCall() bool {
	s := &m.s
	if s.P.RetryFor == 0 || s.Section == StartCheck {
		return false
	}
	if s.Retried && (s.Obs.PeerReachable || s.SectionTicks >= s.P.RetryFor) {
		return false
	}
	s.Retried = true
	return true
}

// onClaimSwapped has the record read, unless the claim has certainly failed. A claim counts only
// when the store has shown it.
func (m *machine) onClaimSwapped() {
	if m.s.Phase != Claiming {
		return
	}
	why := cmp.Or(m.e.Why, RecordUnavailable)
	switch {
	case m.e.Outcome == Failed && (why != RecordUnavailable || m.s.P.RetryFor == 0):
		m.abortSection(why)
	case m.e.Outcome == Done || !m.s.Retried: // else resumeCriticalSection reads, after a pause
		// The nonce in the record decides, even after a conflict, because a lower layer may have repeated
		// the swap (P1, F29).
		m.emit(Action{Kind: ReadRecord})
	}
}

// resolveClaim finds out from the record whether the claim was applied. If that stays unknown, etcd
// runs again, and the polls of the record continue beside it.
func (m *machine) resolveClaim() {
	s := &m.s
	switch {
	case s.RecStatus != Readable:
		if !m.retryCall() {
			m.abortSection(SwapUnknown)
		}
	case s.Rec.ID == s.LastClaim.RecordID && s.Rec.ClaimNonce == s.LastClaim.Nonces[0]:
		m.startAppend()
	case s.RecordVersion != s.StopVer:
		m.abortSection(SwapLost)
	case !m.retryCall():
		m.abortSection(WriteFailed)
	case m.reply == SaidApplied: // the read may be an old one; resumeCriticalSection reads again
	default:
		// The earlier swap may still arrive. Both are from one version and make the same claim, so it
		// does not matter which of them is applied (P1).
		m.e.Stamp.Nonce = s.LastClaim.Nonces[0]
		m.e.FreshID = cmp.Or(s.NewID, m.e.FreshID)
		m.decideClaim()
	}
}

// startAppend has the WAL appended to. It is called only when the record, as just read, is this
// claim (P7, P8).
func (m *machine) startAppend() {
	s := &m.s
	if s.Live() {
		m.sendVote()
		return
	}
	action := AppendFor(s.Data, s.Rec)
	action.Fallback = s.Fallback
	if !m.emit(action) {
		m.abortSection(AppendFailed)
		return
	}
	m.enter(Appending, None)
}

// onAppended has the record read once more before etcd may start (P7, P16).
func (m *machine) onAppended() {
	if m.s.Phase != Appending {
		return
	}
	if m.e.Outcome != Done {
		m.abortSection(AppendFailed)
		return
	}
	if m.s.NewID != 0 {
		m.s.Data.Member = m.s.NewID // the WAL carries it by now
	}
	m.enter(Rechecking, None)
	m.emit(Action{Kind: ReadRecord})
}

// onRecordRechecking lets etcd lead after the append, unless the record has another claim by now
// (P7, P16).
func (m *machine) onRecordRechecking() {
	s := &m.s
	overridden := None
	if s.recordCurrent() { // a rolled-back record fences nobody: P17 comes before P16
		overridden = m.whyOverridden()
	}
	switch {
	case overridden != None && s.Live():
		s.forgetLive()
		m.fence(overridden)
	case overridden != None:
		m.fence(overridden)
	case s.Live():
		m.send(Action{Kind: SendCommit, After: s.liveFork()})
	default:
		m.completeClaim()
		m.allowStart(Action{Campaign: true})
	}
}

// completeClaim ends a claim whose append is complete. Until etcd leads, the next one waits, and is
// decided on the new WAL (P7).
func (m *machine) completeClaim() {
	s := &m.s
	s.StopWait = s.P.MinRun
	if s.Live() {
		s.StopWait = s.P.livePause()
	}
	s.WALCheck = DataUnchecked
	s.LastTakeover = Takeover{Generation: s.LastClaim.Generation, Live: s.Live(), Fallback: s.Fallback}
	s.NoLeader = 0
	s.PeerLost = 0
	s.Flapping = Flapping{}
	s.StopBackoffExponent = 0
	s.Refused = None
	s.WasLeader = false
	s.Removal = NotRemoved
}

// whyOverridden returns why the record no longer lets this member lead alone, or None. It names
// another member, or it has a claim in this member's name that this agent did not make (P16).
func (m *machine) whyOverridden() Reason {
	s := &m.s
	switch {
	case s.Rec.Survivor.ID != m.claimer():
		return Overridden
	case s.Rec.Forced && s.Rec.Fork.Index == 0: // an order has the operator's nonce
		return None
	case s.LastClaim.RecordID == s.Rec.ID && s.Rec.Generation >= s.LastClaim.Generation &&
		!s.LastClaim.hasNonce(s.Rec.ClaimNonce):
		return Clone
	}
	return None
}

// claimer is this member's ID, from the data where they were read.
func (m *machine) claimer() uint64 { return m.s.facts().Self }

// abortSection ends a critical section without an append. Unless the member is fenced, etcd runs
// again at once. The next stop waits for an exponential back-off with jitter (P7).
func (m *machine) abortSection(why Reason) {
	s := &m.s
	if s.Section == StartCheck {
		m.finishStartCheck()
		return
	}
	if s.Live() {
		s.StopWait = s.P.livePause()
		s.Refused = why
		m.endLive(why)
		return
	}
	wait := s.P.MinRun << s.StopBackoffExponent // StopBackoffExponent is at most 16
	if wait == 0 || wait > s.P.MaxRun {
		wait = s.P.MaxRun
	}
	wait += m.e.Random % (s.P.MinRun/2 + 1)
	s.StopWait = min(wait, s.P.MaxRun)
	s.Refused = why
	if why != WriteFailed { // a store that accepts writes again should be used without a long wait
		s.StopBackoffExponent = min(s.StopBackoffExponent+1, 16)
	}
	s.NewID = 0
	if s.Section != RestartClaim || s.Fence.Held() || m.hasOrder() {
		s.LocalRetryBackoff = s.StopWait // unlike StopWait, it counts while etcd is down
	}
	if s.Fence.Held() { // etcd was down before, and stays so (P16)
		m.enter(Fenced, why)
		return
	}
	m.allowStart(Action{})
	s.Permit = !s.Obs.Lone // a later order may name the other member (P38)
	s.Why = why
}

// onReleased ends the critical section.
func (m *machine) onReleased() {
	s := &m.s
	if m.e.Outcome != Done {
		// etcd cannot start while the locks are held, so ask again.
		m.unlock(Action{})
		return
	}
	s.Locked = false
	s.Data = Data{}
	switch s.Phase {
	case Releasing:
		s.NewID = 0
		s.Phase = Leaderless // with the reason for which the section has ended
	case Preparing:
		m.finishPreparing()
	}
}
