package failover

import "cmp"

// stepLeaderless waits until a claim is due, and then begins it. Meanwhile it polls the record and
// the other member's list, and has the WAL read.
func (m *machine) stepLeaderless() {
	s, o, p := &m.s, m.s.Obs, m.s.P
	if o.Blank {
		m.pollRecord(p.RecordBusy)
		m.stepBlank()
		return
	}
	s.Excused = s.Excused || s.PeerLost >= p.ClaimAfter && !o.LossyLink // a clean break
	headStarts := m.headStarts()
	why := m.precheckClaim()
	due := m.claimIsDue(headStarts)
	if why == PeerServes && !due {
		why = NoLeader // after most elections the other member is seen to serve a moment earlier
	}
	s.Why = cmp.Or(why, NoLeader)
	claimNow := why == None && due && !m.hasOrder() && o.Etcd != EtcdUnreachable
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
		if m.beginLive() || s.ArbiterAction == NoAction && m.stopForClaim(RestartClaim, ToStopForClaim) {
			return
		}
	case why == None && m.claimWait(headStarts) > p.ClaimAfter && s.PeerLost >= p.ClaimAfter:
		// The other agent may be claiming just now. Then etcd need not be stopped here.
		m.pollRecord(1)
	}
	if s.WALCheck != None && s.WALCheck != ApplyingLog && s.LocalRetryBackoff == 0 {
		s.WALCheck = DataUnchecked // what was in the way may be gone
	}
	halfway := 2*max(s.NoLeader, s.PeerLost, s.flappedFor()) >= p.ClaimAfter
	if s.WALCheck == DataUnchecked && halfway && s.LacksQuorum() {
		m.emit(Action{Kind: PrereadWAL})
	}
	// Find out whether the other member leads without this one (P12). A member whose etcd is down asks
	// too, because its removal may be why. So does one that began on an empty disk, which may know the
	// survivor only by a former address (P28).
	beganEmpty := !s.hasToken() && s.recordCurrent() && s.namesOther()
	if s.ListAge >= p.ListInterval && (o.PeerReachable || o.Etcd == EtcdUnreachable || beganEmpty) {
		m.pollList()
	}
}

// onRecordLeaderless shortens the back-off after a claim that failed for want of an answer, now
// that the arbiter answers. If that claim was stored, nobody else can take over. The first
// repetition waits for nothing, unless the pair may elect a leader by itself (P7).
func (m *machine) onRecordLeaderless() {
	s := &m.s
	unanswered := s.Refused == SwapUnknown || s.Refused == RecordUnavailable
	if !unanswered || s.RecStatus != Readable || s.StopBackoffExponent == 0 {
		return
	}
	wait := s.P.livePause() * (1<<(s.StopBackoffExponent-1) - 1)
	if s.Obs.PeerReachable {
		wait += s.P.maxLeaderless()
	}
	s.StopWait = min(s.StopWait, wait)
}

// stopForClaim has etcd stopped, and says whether the table and the slot allowed that.
func (m *machine) stopForClaim(section Section, op Operation) bool {
	s := &m.s
	if !m.beginSection(section, op) {
		return false
	}
	s.PeerGone = !s.Obs.PeerReachable // the claim is cut short only if the peer comes back later
	s.StopStart = s.Obs.StartID
	s.StopVer = s.RecordVersion
	return true
}

// claimIsDue says whether this agent has waited long enough. The time runs from the last contact
// with the other member and not from the lost leader, so that both agents count from the same
// moment. A pair that merely elects does not claim: while the other member answers, it has
// maxLeaderless.
func (m *machine) claimIsDue(headStarts uint32) bool {
	s, p := &m.s, m.s.P
	if s.Obs.PlannedStop {
		// After a claim only this member could serve, and it will be down. Without one, whichever member
		// is back first takes over (P24).
		return false
	}
	wait := m.claimWait(headStarts)
	peerIsLost := s.PeerLost >= wait && s.NoLeader >= min(p.ElectionTimeout, p.ClaimAfter/3)
	wait = m.outageWait(headStarts)
	return peerIsLost || s.NoLeader >= max(wait, p.maxLeaderless()+p.HeadStart) ||
		s.flappedFor() >= wait
}

// usualWait is how long the agent of a healthy member waits.
func (m *machine) usualWait(headStarts uint32) uint32 {
	wait := m.s.P.ClaimAfter + headStarts*m.s.P.HeadStart
	if headStarts > 0 {
		wait += m.s.Obs.ArbiterDelay
	}
	return wait
}

// claimWait is how long this agent waits for a member that is silent. Both agents then count from
// the same moment, so a part of the handicap is enough to order them.
func (m *machine) claimWait(headStarts uint32) uint32 {
	o, p := &m.s.Obs, m.s.P
	return m.usualWait(headStarts) + min(p.handicap(o), p.longestHeadStart(o))
}

// ClaimWait is claimWait for the status. It leaves out the arbiter's delay, which changes with each
// call, and never changes the order of the two agents.
func (s *State) ClaimWait() uint32 {
	m := machine{s: *s}
	m.s.Obs.ArbiterDelay = 0
	return m.claimWait(m.headStarts())
}

// outageWait is how long it bears outages beside a member that answers. The two agents then count
// different outages, so it takes the whole handicap to order them.
func (m *machine) outageWait(headStarts uint32) uint32 {
	p := m.s.P
	return m.usualWait(headStarts) - p.ClaimAfter + p.maxLeaderless() + p.handicap(&m.s.Obs)
}

// handicap is the most that a verdict on health delays a claim. The verdict may be wrong, and this
// member may be the only one that can claim (P20).
func (p Params) handicap(o *Obs) uint32 {
	if !o.Impaired || o.isOlderEtcd() {
		return 0
	}
	return p.ClaimAfter
}

// longestWait is the most that claimIsDue asks of a timer.
func (p Params) longestWait(o *Obs) uint32 {
	return p.maxLeaderless() + p.longestHeadStart(o) + p.handicap(o)
}

func (p Params) longestHeadStart(o *Obs) uint32 { return 2*p.HeadStart + o.ArbiterDelay }

func (o *Obs) isOlderEtcd() bool { return o.Version != 0 && o.Version < o.PeerVersion }

// maxLeaderless is how long a pair whose members reach each other may be without a leader.
func (p Params) maxLeaderless() uint32 { return max(p.ClaimAfter, 2*p.ElectionTimeout, p.HealTime) }

// headStarts is how many head starts this agent waits before it claims. In a pair of two minor
// versions of etcd the older one's agent waits for none, because the older etcd cannot rejoin a
// newer survivor. Otherwise the former leader's agent waits for none, so that leadership stays
// where it is. An etcd that was never started with its new program or settings may fail to start,
// so its agent lets the other one go first.
func (m *machine) headStarts() uint32 {
	o := &m.s.Obs
	switch {
	case o.isOlderEtcd():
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
		m.allowStart(Action{Empty: true})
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
	case s.WALCheck != None && s.WALCheck != DataUnchecked:
		return s.WALCheck
	case s.StopWait > 0 || (s.StopVer.Exists() && s.StopStart == o.StartID &&
		s.StopVer == s.RecordVersion):
		if s.WALCheck == DataUnchecked && s.Refused == None { // as after a claim that has succeeded
			return NoLeader
		}
		return cmp.Or(s.Refused, RateLimited)
	case s.WALCheck == DataUnchecked:
		return NoLeader
	}
	return None
}

// onWALPreread notes whether a stop of etcd would be in vain. An etcd that needs nobody has no
// leader only because it has work to do, and would begin that work again (P7).
func (m *machine) onWALPreread() {
	s, e := &m.s, &m.e
	if e.Outcome != Done || s.LocalRetryBackoff > 0 { // a first order need not wait after a good read
		s.LocalRetryBackoff = max(s.P.MinRun, 1)
	}
	switch {
	case e.Outcome != Done:
		s.WALCheck = cmp.Or(e.Why, DataUnreadable)
	case e.Data.NeedsNobody:
		s.WALCheck = ApplyingLog
	default:
		s.WALCheck = None
	}
}
