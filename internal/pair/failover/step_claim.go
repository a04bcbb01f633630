package failover

import (
	"cmp"

	"twok/arbiter"
)

// stepLeaderless waits until a claim is due, and then begins it. Meanwhile it polls the record and
// the other member's list, and has the WAL read.
func (m *machine) stepLeaderless() {
	s, o, p := &m.s, m.s.Obs, m.s.P
	if o.AwaitsRecord {
		m.beginStartCheck()
		return
	}
	if o.Blank {
		m.pollRecord(p.RecordBusy)
		m.stepBlank()
		return
	}
	headStarts := m.headStarts()
	s.Why = m.precheckClaim()
	claimNow := s.Why == None && m.claimIsDue(headStarts) && !m.hasOrder() && o.Etcd != EtcdUnreachable
	if !claimNow {
		m.pollRecord(p.RecordBusy)
	}
	switch {
	case m.hasOrder():
		if m.runOrder() {
			return
		}
	case o.Etcd == EtcdUnreachable:
		if m.giveBack() {
			return
		}
		s.Why = EtcdDown
	case claimNow:
		// A call that is still in flight may mean that the arbiter is unreachable too. Then a stop gains
		// nothing.
		if m.beginLive() || s.ArbiterAction == NoAction && m.stopForClaim() {
			return
		}
		s.Why = NoLeader
	case s.Why == None:
		s.Why = NoLeader
		if headStarts > 0 && s.PeerLost >= p.ClaimAfter {
			// The other agent may be claiming just now. Then etcd need not be stopped here.
			m.pollRecord(1)
		}
	}
	// A live claim that can be made ends the outage without a restart, so it is waited for (P30).
	awaitsLive := p.Live && s.Fallback == NoFallback && s.Why == NoLeader && o.Voters.Count == 2
	if !awaitsLive && m.restartAfterPartition() {
		return
	}
	if s.WALCheck != None && s.LocalRetryBackoff == 0 {
		s.WALCheck = notRun // what was in the way may be gone
	}
	halfway := 2*max(s.NoLeader, s.PeerLost, s.flappedFor()) >= p.ClaimAfter
	if s.WALCheck == notRun && halfway && o.Etcd == EtcdNoLeader {
		m.emit(Action{Kind: PrereadWAL})
	}
	// Find out whether the other member leads without this one (P12). A member whose etcd is down asks
	// too, because its removal may be why. So does one that began on an empty disk, which may know the
	// survivor only by a former address (P28).
	beganEmpty := !s.hasToken() && s.recordCurrent() && s.Rec.Survivor.ID != 0 &&
		s.Rec.Survivor.ID != m.self()
	if s.ListAge >= p.ListInterval && (o.PeerReachable || o.Etcd == EtcdUnreachable || beganEmpty) {
		m.pollList()
	}
}

// stopForClaim has etcd stopped, and says whether the slot for that was free.
func (m *machine) stopForClaim() bool {
	s := &m.s
	if !m.emit(Action{Kind: Stop}) {
		return false
	}
	s.PeerGone = !s.Obs.PeerReachable // the claim is cut short only if the peer comes back later
	s.StopStart = s.Obs.StartID
	s.StopVer = s.RecordVersion
	m.enter(Stopping)
	return true
}

// claimIsDue says whether this agent has waited long enough. The time runs from the last contact
// with the other member and not from the lost leader, so that both agents count from the same
// moment. A pair that merely elects does not claim: while the other member answers, an election has
// two election timeouts at least.
func (m *machine) claimIsDue(headStarts uint32) bool {
	s, p := &m.s, m.s.P
	if s.Obs.PlannedStop {
		// After a claim only this member could serve, and it will be down. Without one, whichever member
		// is back first takes over (P24).
		return false
	}
	wait := p.ClaimAfter + headStarts*p.HeadStart
	if headStarts > 0 {
		wait += s.Obs.ArbiterDelay
	}
	minNoLeader := min(p.ElectionTimeout, p.ClaimAfter-min(p.ElectionTimeout, p.ClaimAfter))
	return s.NoLeader >= max(wait, p.maxLeaderless()+p.HeadStart) ||
		s.PeerLost >= wait && s.NoLeader >= minNoLeader ||
		s.flappedFor() >= max(wait, p.maxLeaderless())
}

// maxLeaderless is how long a pair whose members reach each other may be without a leader.
func (p Params) maxLeaderless() uint32 { return max(p.ClaimAfter, 2*p.ElectionTimeout) }

// headStarts is how many head starts this agent waits before it claims. In a pair of two minor
// versions of etcd the older one's agent waits for none, because the older etcd cannot rejoin a
// newer survivor. Otherwise the former leader's agent waits for none, so that leadership stays
// where it is. An etcd that was never started with its new program or settings may fail to start,
// so its agent lets the other one go first.
func (m *machine) headStarts() uint32 {
	o := &m.s.Obs
	switch {
	case o.Version != 0 && o.Version < o.PeerVersion:
		return 0
	case o.NextStartUntested:
		return 2
	case m.s.WasLeader && (o.PeerVersion == 0 || o.Version <= o.PeerVersion):
		return 0
	}
	return 1
}

// stepBlank handles an empty data directory. Without a record this is a new pair, and etcd may
// start. With a record etcd must stay down, because it would be a member that the pair knows,
// without anything that this member once acknowledged. It rejoins like any loser, once the other
// member leads alone (P12, P13).
func (m *machine) stepBlank() {
	s := &m.s
	s.Why = DiskBlank
	switch s.RecStatus {
	case Absent:
		if m.emit(Action{Kind: Release, Empty: true}) {
			m.enter(Releasing)
		}
	case Readable:
		if s.Obs.JoinsExisting && s.ListAge >= s.P.ListInterval {
			m.pollList() // somebody may have added a learner for this site
		}
	default:
		s.Why = s.RecStatus.Reason()
	}
}

// precheckClaim returns why etcd should not be stopped for a claim now, or None (P7). It grants
// nothing: Eligible decides, under the locks.
func (m *machine) precheckClaim() Reason {
	s, o := &m.s, &m.s.Obs
	if why := m.refusal(ToStopForClaim); why != None {
		return why
	}
	switch {
	case s.WALCheck != None && s.WALCheck != notRun:
		return s.WALCheck
	case s.StopWait > 0 || (s.StopVer.Exists() && s.StopStart == o.StartID &&
		s.StopVer == s.RecordVersion):
		if s.Refused != None {
			return s.Refused
		}
		return RateLimited
	case s.WALCheck == notRun:
		return NoLeader
	}
	return None
}

// restartAfterPartition restarts etcd when a partition has healed and TCP's back-off still keeps
// the members apart, and says whether it did. It does not delay a claim.
func (m *machine) restartAfterPartition() bool {
	s, o, p := &m.s, m.s.Obs, m.s.P
	wait := p.RestartAfter
	if o.PeerID < o.Member {
		wait += p.RestartStagger
	}
	healed := s.PeerGone && s.PeerBack >= wait && !s.RestartedAfterHeal
	known := o.Etcd == EtcdNoLeader && o.PeerID != 0 && o.Member != 0
	if !healed || !known || m.refusal(ToRestart) != None {
		return false
	}
	if !m.emit(Action{Kind: Restart}) {
		return false
	}
	s.RestartedAfterHeal = true
	return true
}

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
		m.enter(Deciding)
		s.ReadUnderLocks = m.emit(Action{Kind: ReadRecord})
	case Preparing:
		if !s.Locked {
			m.abortRejoin(LockFailed)
			return
		}
		s.ReadUnderLocks = m.emit(Action{Kind: ReadRecord})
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
	case !s.ReadUnderLocks:
		s.ReadUnderLocks = m.emit(Action{Kind: ReadRecord})
	case s.RecStatus == Unavailable && m.retryCall(): // resumeCriticalSection reads again
	case s.RecStatus != Readable:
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
	case s.Live() && m.unreadableLive():
		m.fallBack(FallbackData)
		return
	}
	if m.forcedUnderNewID(s.Data.Member) {
		rec.Survivor.ID = s.Data.Member
	}
	ground, r := Eligible(rec, s.Data, s.HighestGeneration)
	if r == None && s.Section == OrderedClaim && ground != ByForce {
		r = NoLeader // the order is void by now
	}
	if r != None {
		m.abortSection(r)
		return
	}
	if r := s.Obs.Store.Reason(); r != None {
		m.abortSection(r)
		return
	}
	if s.Data.NoSpace {
		m.abortSection(DiskFull)
		return
	}
	if s.Live() && s.Obs.Etcd == EtcdHasLeader {
		m.endLive(NoLeader)
		return
	}
	if why := s.whyNotLive(ground); s.Live() && why != NoFallback {
		m.fallBack(why)
		return
	}
	why := "no leader"
	if s.PeerLost >= s.P.ClaimAfter {
		why = "no leader, the other member is out of reach"
	}
	next := Claim(s.Rec, s.Data, why, m.e.Stamp)
	s.NewID = 0
	s.Forced = ground == ByForce
	if s.Forced && s.P.Live {
		s.Fallback = FallbackForced
	}
	if s.Forced {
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
	m.enter(Claiming)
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

// onClaimSwapped handles the reply to a claim's swap. If that leaves the outcome open, the record
// is read.
func (m *machine) onClaimSwapped() {
	if m.s.Phase != Claiming {
		return
	}
	why := cmp.Or(m.e.Why, RecordUnavailable)
	switch {
	case m.e.Outcome == Done:
		m.startAppend()
	case m.e.Outcome == Failed && (why != RecordUnavailable || m.s.P.RetryFor == 0):
		m.abortSection(why)
	case !m.s.Retried: // else resumeCriticalSection reads, after a pause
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
	case m.retryCall():
		// The earlier swap may still arrive. Both are from one version and make the same claim, so it
		// does not matter which of them is applied (P1).
		m.e.Stamp.Nonce = s.LastClaim.Nonces[0]
		m.e.FreshID = cmp.Or(s.NewID, m.e.FreshID)
		m.decideClaim()
	default:
		m.abortSection(SwapRefused)
	}
}

// startAppend has the WAL appended to. It is called only when the claim's swap is known to be
// applied (P7, P8).
func (m *machine) startAppend() {
	s := &m.s
	// The record has had this generation (P17).
	s.HighestGeneration = max(s.HighestGeneration, s.LastClaim.Generation)
	if s.Live() {
		m.sendVote()
		return
	}
	claim := arbiter.Record{Forced: s.Forced, Fork: s.LastClaim.Fork}
	claim.Survivor.ID = cmp.Or(s.NewID, s.Data.Member)
	action := AppendFor(s.Data, claim)
	action.Fallback = s.Fallback
	if !m.emit(action) {
		m.abortSection(AppendFailed)
		return
	}
	m.enter(Appending)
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
	m.enter(Rechecking)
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
		m.enter(Fenced)
		m.keepDown(overridden)
	case s.Live():
		m.sendCommit()
	default:
		m.completeClaim()
		m.emit(Action{Kind: Release})
		m.enter(Releasing)
	}
}

// completeClaim ends the outage, whose append is complete.
func (m *machine) completeClaim() {
	s := &m.s
	s.LastTakeover = Takeover{Generation: s.LastClaim.Generation, Live: s.Live(), Fallback: s.Fallback}
	s.NoLeader = 0
	s.PeerLost = 0
	s.PeerBack = 0
	s.Flapping = Flapping{}
	s.StopBackoffExponent = 0
	s.Refused = None
	s.WasLeader = false
	s.Removed = false
	s.Fence = Fence{}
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

// claimer is this member's ID, from the data where they were read under the locks.
func (m *machine) claimer() uint64 {
	if m.s.Locked && m.s.Data.Member != 0 {
		return m.s.Data.Member
	}
	return m.self()
}

// abortSection ends a critical section without an append. Unless the member is fenced, etcd runs
// again at once. The next stop waits for an exponential back-off with jitter (P7).
func (m *machine) abortSection(why Reason) {
	s := &m.s
	if s.Section == StartCheck {
		m.allowStart() // a record that cannot be read does not keep a true survivor down
		return
	}
	if s.Live() { // nobody was disturbed, so the pause is short and does not grow (P30)
		s.StopWait = max(s.P.MinRun/8, 1)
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
	if why != SwapRefused { // a store that accepts writes again should be used without a long wait
		s.StopBackoffExponent = min(s.StopBackoffExponent+1, 16)
	}
	s.NewID = 0
	if s.Section != RestartClaim || s.Fence.Held() || m.hasOrder() {
		s.LocalRetryBackoff = s.StopWait // unlike StopWait, it counts while etcd is down
	}
	if s.Fence.Held() { // etcd was down before, and stays so (P16)
		m.enter(Fenced)
		s.Why = why
		return
	}
	m.emit(Action{Kind: Release})
	m.enter(Releasing)
	s.Why = why
}

// onReleased ends the critical section.
func (m *machine) onReleased() {
	s := &m.s
	if m.e.Outcome != Done {
		// etcd cannot start while the locks are held, so ask again.
		m.emit(Action{Kind: Release})
		return
	}
	s.Locked = false
	s.Data = Data{}
	why := s.Why
	switch s.Phase {
	case Releasing:
		s.NewID = 0
		m.enter(Leaderless)
		s.Why = why
	case Preparing:
		m.finishPreparing()
	}
}
