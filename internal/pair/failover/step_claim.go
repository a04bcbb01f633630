package failover

import (
	"cmp"

	"twok/arbiter"
)

// leaderless waits until a claim is due. Meanwhile it reads the record, the list and the WAL.
func (m *machine) leaderless() {
	s, o, p := &m.s, m.s.Obs, m.s.P
	if o.Unjudged {
		m.beginJudging()
		return
	}
	if o.Blank {
		m.poll(p.RecordBusy)
		m.blank()
		return
	}
	later := m.headStarts()
	s.Why = m.claimable()
	claims := s.Why == None && m.claimIsDue(later) && !m.ordered() && o.Etcd != EtcdAway
	if !claims {
		m.poll(p.RecordBusy)
	}
	switch {
	case m.ordered():
		if m.carryOut() {
			return
		}
	case o.Etcd == EtcdAway:
		if m.giveBack() {
			return
		}
		s.Why = EtcdDown
	case claims:
		// A call that is still out may mean that the arbiter is lost too. Then a stop gains nothing.
		if s.Arb == NoAction && m.do(Action{Kind: Stop}) {
			s.PeerGone = !o.Peer // only a return after the stop cuts the claim short
			s.StopStart, s.StopVer = o.Start, s.RecVer
			m.enter(Stopping)
			return
		}
		s.Why = NoLeader
	case s.Why == None:
		s.Why = NoLeader
		if later > 0 && s.PeerLost >= p.ClaimAfter {
			m.poll(1) // the other agent may be claiming just now: then etcd need not be stopped here
		}
	}
	if m.wake() {
		return
	}
	if s.Preflight != None && s.PreWait == 0 {
		s.Preflight = notRun // what was in the way may be gone
	}
	half := 2*max(s.NoLeader, s.PeerLost, s.flappedFor()) >= p.ClaimAfter
	if s.Preflight == notRun && half && o.Etcd == EtcdNoLeader {
		m.do(Action{Kind: Preflight})
	}
	// Whether the other side leads without this member (P12). A crash-looping
	// member asks as well: its etcd may be down because it was removed. So does one that began on an
	// empty disk, which may know the survivor only by an address that it has left (P28).
	began := !s.hasToken() && s.current() && s.Rec.Survivor.ID != 0 && s.Rec.Survivor.ID != m.self()
	if s.ListAge >= p.ListEvery && (o.Peer || o.Etcd == EtcdAway || began) {
		m.look()
	}
}

// claimIsDue says whether this agent has waited long enough. The time runs from the last contact
// with the other member and not from the lost leader, so that both agents count from the same
// moment. A pair that merely elects does not claim: while the other member answers, an election has
// two election timeouts at least.
func (m *machine) claimIsDue(headStarts uint32) bool {
	s, p := &m.s, m.s.P
	wait := p.ClaimAfter + headStarts*p.HeadStart
	if headStarts > 0 {
		wait += s.Obs.Lag
	}
	elects := min(p.Election, p.ClaimAfter-min(p.Election, p.ClaimAfter))
	return s.NoLeader >= max(wait, p.leaderless()+p.HeadStart) ||
		s.PeerLost >= wait && s.NoLeader >= elects ||
		s.flappedFor() >= max(wait, p.leaderless())
}

// leaderless is how long a pair whose members reach each other may be without a leader.
func (p Params) leaderless() uint32 { return max(p.ClaimAfter, 2*p.Election) }

// headStarts is how many head starts this agent waits before it claims. In a pair of two minor
// versions of etcd the older one's agent waits for none, because the older etcd cannot return to a
// newer survivor. Otherwise the former leader's agent waits for none, so that the leader stays
// where it is. An etcd that nobody has started yet with its new program or settings may not start,
// so its agent lets the other one go first.
func (m *machine) headStarts() uint32 {
	o := &m.s.Obs
	switch {
	case o.Version != 0 && o.Version < o.OtherVersion:
		return 0
	case o.Untried:
		return 2
	case m.s.WasLeader && (o.OtherVersion == 0 || o.Version <= o.OtherVersion):
		return 0
	}
	return 1
}

// blank handles an empty data directory. Without a record this is a new pair, and etcd may start.
// With a record etcd must stay down, because it would be a member that the pair knows, without
// anything that this member once acknowledged. It returns as any loser, once the other member leads
// alone (P12, P13).
func (m *machine) blank() {
	s := &m.s
	s.Why = DiskBlank
	switch s.RecStatus {
	case Absent:
		if m.do(Action{Kind: Release, Empty: true}) {
			m.enter(Releasing)
		}
	case Readable:
		if s.Obs.Joins && s.ListAge >= s.P.ListEvery {
			m.look() // somebody may have added a learner for this site
		}
	default:
		s.Why = s.RecStatus.Reason()
	}
}

// claimable is the plausibility check before etcd is stopped for a claim (P7). It
// grants nothing: Eligible decides, under the locks.
func (m *machine) claimable() Reason {
	s, o := &m.s, &m.s.Obs
	if why := m.refuse(ToStopForClaim); why != None {
		return why
	}
	switch {
	case s.Preflight != None && s.Preflight != notRun:
		return s.Preflight
	case s.StopWait > 0 || (s.StopVer.Exists() && s.StopStart == o.Start && s.StopVer == s.RecVer):
		if s.Refused != None {
			return s.Refused
		}
		return RateLimited
	case s.Preflight == notRun:
		return NoLeader
	}
	return None
}

// wake restarts etcd when the link has healed and TCP's backoff keeps the pair
// apart. It never touches the claim clock.
func (m *machine) wake() bool {
	s, o, p := &m.s, m.s.Obs, m.s.P
	wait := p.WakeAfter
	if o.Other < o.Member {
		wait += p.WakeOther
	}
	if m.refuse(ToWake) != None || !s.PeerGone || s.Woken || s.PeerBack < wait ||
		o.Etcd != EtcdNoLeader || o.Other == 0 || o.Member == 0 {
		return false
	}
	if !m.do(Action{Kind: Restart}) {
		return false
	}
	s.Woken = true
	return true
}

// stopped goes on with the claim or the return if the locks were taken.
func (m *machine) stopped() {
	s := &m.s
	s.Locked = m.e.Outcome == Done
	switch s.Phase {
	case Stopping:
		if !s.Locked {
			s.StopVer = arbiter.Absent // perhaps nothing was stopped: only the time counts
			m.giveUp(LockFailed)
			return
		}
		m.enter(Deciding)
		s.ReadUnderLocks = m.do(Action{Kind: ReadRecord})
	case Preparing:
		if !s.Locked {
			m.returnFails(LockFailed)
			return
		}
		s.ReadUnderLocks = m.do(Action{Kind: ReadRecord})
	case Fenced:
		// fenced asks again if it was not done.
	}
}

func (m *machine) decideRecord() {
	s := &m.s
	switch {
	case s.Site != NoAction:
		return // the data are being read already
	case !s.ReadUnderLocks:
		s.ReadUnderLocks = m.do(Action{Kind: ReadRecord})
	case s.RecStatus == Unavailable && m.retry(): // resumeSection reads again
	case s.RecStatus != Readable:
		m.giveUp(s.RecStatus.Reason())
	default:
		m.do(Action{Kind: ReadData, Index: s.Rec.Confirmed.Index})
	}
}

func (m *machine) dataRead() {
	s, e := &m.s, m.e
	if e.Outcome == Done {
		s.Data = e.Data
		if e.Data.Problem == None {
			s.Tok, s.TokKnown = e.Data.Token, true
		}
	} else {
		s.Data = Data{Problem: LockFailed}
	}
	switch s.Phase {
	case Deciding:
		m.decide()
	case Preparing:
		m.prepareData()
	}
}

// decide claims, or gives up with the reason (P4 to P7).
func (m *machine) decide() {
	s := &m.s
	rec := s.Rec
	if s.GivingBack {
		m.undo()
		return
	}
	if s.Judging {
		m.judge()
		return
	}
	if m.forcedUnderNewID(s.Data.Member) {
		rec.Survivor.ID = s.Data.Member
	}
	ground, r := Eligible(rec, s.Data, s.Seen)
	if r == None && s.ByOrder && ground != ByForce {
		r = NoLeader // the order is void by now
	}
	if r != None {
		m.giveUp(r)
		return
	}
	if r := s.Obs.Store.Reason(); r != None {
		m.giveUp(r)
		return
	}
	if s.Data.NoSpace {
		m.giveUp(DiskFull)
		return
	}
	why := "no leader"
	if s.PeerLost >= s.P.ClaimAfter {
		why = "no leader, the other member is out of reach"
	}
	next := Claim(s.Rec, s.Data, why, m.e.Stamp)
	s.NewID, s.Forced = 0, ground == ByForce
	if s.Forced {
		if next = ForcedClaim(s.Rec, s.Data, m.e.FreshID, m.e.Stamp); next.Survivor.ID != s.Data.Member {
			s.NewID = next.Survivor.ID
		}
	}
	s.StopVer = s.RecVer
	if !m.swap(ForClaim, next) {
		m.giveUp(SwapUnknown)
		return
	}
	m.enter(Claiming)
}

// retry says whether a call that failed under the locks is made again, and notes that. The next
// stop would be min-run away. But while etcd is down it cannot notice that the link has healed, so
// only the first failure is always forgiven (P7).
func (m *machine) retry() bool {
	s := &m.s
	if s.P.RetryFor == 0 || s.Judging || s.Retried && (s.Obs.Peer || s.Held >= s.P.RetryFor) {
		return false
	}
	s.Retried = true
	return true
}

func (m *machine) claimSwapped() {
	if m.s.Phase != Claiming {
		return
	}
	why := cmp.Or(m.e.Why, RecordUnavailable)
	switch {
	case m.e.Outcome == Done:
		m.won()
	case m.e.Outcome == Failed && (why != RecordUnavailable || m.s.P.RetryFor == 0):
		m.giveUp(why)
	case !m.s.Retried: // else resumeSection reads, after a pause
		// The own nonce decides, even on a conflict, since something below may have repeated the swap
		// (P1, F29).
		m.do(Action{Kind: ReadRecord})
	}
}

// resolve finds out from the record what became of the claim. If that stays open, etcd runs again
// and the reading goes on beside it.
func (m *machine) resolve() {
	s := &m.s
	switch {
	case s.RecStatus != Readable:
		if !m.retry() {
			m.giveUp(SwapUnknown)
		}
	case s.Rec.ID == s.LastClaim.RecordID && s.Rec.ClaimNonce == s.LastClaim.Nonces[0]:
		m.won()
	case s.RecVer != s.StopVer:
		m.giveUp(SwapLost)
	case m.retry():
		// The earlier swap may still arrive. Both are from one version and make the same claim, so it
		// does not matter which of them is applied (P1).
		m.e.Stamp.Nonce = s.LastClaim.Nonces[0]
		m.e.FreshID = cmp.Or(s.NewID, m.e.FreshID)
		m.decide()
	default:
		m.giveUp(SwapRefused)
	}
}

// won appends to the WAL. Only a swap that is known to be applied leads here (P7, P8).
func (m *machine) won() {
	s := &m.s
	claim := arbiter.Record{Forced: s.Forced, Fork: s.LastClaim.Fork}
	claim.Survivor.ID = cmp.Or(s.NewID, s.Data.Member)
	if !m.do(Surgery(s.Data, claim)) {
		m.giveUp(AppendFailed)
		return
	}
	s.Seen = max(s.Seen, s.LastClaim.Generation) // the record has been there (P17)
	m.enter(Appending)
}

func (m *machine) appended() {
	if m.s.Phase != Appending {
		return
	}
	if m.e.Outcome != Done {
		m.giveUp(AppendFailed)
		return
	}
	if m.s.NewID != 0 {
		m.s.Data.Member = m.s.NewID // the WAL carries it by now
	}
	m.enter(Rechecking)
	m.do(Action{Kind: ReadRecord})
}

// rechecked lets etcd start after the append, unless the record has another claim (P7, P16).
func (m *machine) rechecked() {
	s := &m.s
	if s.current() { // a store rolled back is P17's, which comes before P16
		if r := m.overridden(); r != None {
			m.enter(Fenced)
			m.keepDown(r)
			return
		}
	}
	s.NoLeader, s.PeerLost, s.StopLevel, s.Refused, s.WasLeader = 0, 0, 0, None, false
	s.Removed, s.KeepDown, s.KeepDownFor, s.ByOrder = false, false, None, false
	m.do(Action{Kind: Release})
	m.enter(Releasing)
}

// overridden compares the record with the claim kept beside the data (P16).
func (m *machine) overridden() Reason {
	s := &m.s
	switch {
	case s.Rec.Survivor.ID != m.claimer():
		return Overridden
	case s.Rec.Forced && s.Rec.Fork.Index == 0: // an order has the operator's nonce
		return None
	case s.LastClaim.RecordID == s.Rec.ID && s.Rec.Generation >= s.LastClaim.Generation &&
		!s.LastClaim.made(s.Rec.ClaimNonce):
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

// giveUp ends a section without an append: etcd runs again at once, and is not
// stopped again for a while (P7).
func (m *machine) giveUp(why Reason) {
	s := &m.s
	if s.Judging {
		m.letStart() // a record that cannot be read does not keep a true survivor down
		return
	}
	wait := s.P.MinRun << s.StopLevel // at most 16
	if wait == 0 || wait > s.P.MaxRun {
		wait = s.P.MaxRun
	}
	wait += m.e.Random % (s.P.MinRun/2 + 1)
	s.StopWait = min(wait, s.P.MaxRun)
	if s.Refused = why; why != SwapRefused { // a store that takes writes again is to be used soon
		s.StopLevel = min(s.StopLevel+1, 16)
	}
	s.NewID = 0
	if s.ByOrder || s.KeepDown || s.GivingBack || m.ordered() {
		s.PreWait = s.StopWait // it counts while etcd is down, too
	}
	s.ByOrder, s.GivingBack = false, false
	if s.KeepDown { // etcd was down before, and stays so (P16)
		m.enter(Fenced)
		s.Why = why
		return
	}
	m.do(Action{Kind: Release})
	m.enter(Releasing)
	s.Why = why
}

func (m *machine) released() {
	s := &m.s
	if m.e.Outcome != Done {
		// The locks must not stay: ask again.
		m.do(Action{Kind: Release})
		return
	}
	s.Locked, s.Data = false, Data{}
	why := s.Why
	switch s.Phase {
	case Releasing:
		s.NewID = 0
		m.enter(Leaderless)
		s.Why = why
	case Preparing:
		m.afterPrepare()
	}
}
