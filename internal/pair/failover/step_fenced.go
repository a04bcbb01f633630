package failover

// fence stops etcd, unless the locks are held already, and keeps it down (P10, P16).
func (m *machine) fence(why Reason) {
	m.enter(Fenced, why)
	m.keepDown(why)
	m.lockFenced()
}

// keepDown marks the member as fenced, with locks that safety needs. release ends that.
func (m *machine) keepDown(why Reason) {
	m.s.Fence = Fence{Why: why}
	m.s.Permit = false
}

func (m *machine) lockFenced() {
	if !m.s.Locked {
		m.emit(Action{Kind: Stop, For: ToKeepDown})
	}
}

// allowStart ends a critical section or a fence, and says whether the slot allowed that.
func (m *machine) allowStart(release Action) bool {
	if !m.release(release) {
		return false
	}
	m.enter(Releasing, None)
	return true
}

// stepFenced keeps etcd down until this member may rejoin as a loser, or the record names it again.
func (m *machine) stepFenced() {
	s := &m.s
	if m.unlockIfHalted() {
		return
	}
	if s.Obs.LockLost && m.unlock(Action{}) { // the new data get a check of their own
		m.enter(Releasing, None)
		return
	}
	if s.Fence.Why == StartWaits {
		m.stepWaiting()
		return
	}
	if s.foundedInUse() && s.idleUnderLocks() { // it grew during the stop (P23)
		m.allowStart(Action{})
		return
	}
	m.lockFenced()
	m.pollRecord(s.P.RecordBusy)
	// An operator's forced claim names this member after all (P18), or its own one failed.
	claimDue := (m.hasOrder() || m.mustRepeatAppend()) && s.LocalRetryBackoff == 0
	if claimDue && s.idleUnderLocks() && m.refusal(ToRunOrder) == None {
		if m.hasOrder() {
			s.Section = OrderedClaim
		}
		m.beginDeciding(s.Section)
		return
	}
	if s.Locked && s.Fence.endsWithRejoin() && s.ListAge >= s.P.ListInterval && s.JoinWait == 0 {
		m.pollList()
	}
}

// onRecordFenced evaluates the record for a fenced member. It may now allow a rejoin, or lift the
// fence.
func (m *machine) onRecordFenced() {
	s := &m.s
	if s.Fence.Why == StartWaits {
		m.onRecordWaiting()
		return
	}
	// A record that was never read in this store has not ended: its URL may be mistyped (P29).
	ended := s.Obs.Founded && s.RecordKnown() && s.RecStatus == Absent
	if ended && s.idleUnderLocks() {
		// A person has ended the old pair's record, and wants the new cluster (P23).
		m.allowStart(Action{})
		return
	}
	if !s.recordCurrent() {
		return
	}
	switch {
	case m.hasOrder(), m.mustRepeatAppend(): // stepFenced does that at the next tick
	case namesOtherThan(&s.Rec, m.claimer()):
		// Also after a clone or a rollback: somebody else leads by now.
		if !s.Fence.endsWithRejoin() {
			s.Fence.Why = Overridden
			s.Why = m.waitingReason()
		}
		m.onRecordLost()
	case s.fenceYieldsToRecord() && s.idleUnderLocks() && m.whyOverridden() == None:
		m.allowStart(Action{}) // the record names this member again
	}
}

// fenceYieldsToRecord says whether a record that names this member ends its fence (P16, P37).
func (s *State) fenceYieldsToRecord() bool {
	return s.Fence.endsWithRejoin() || s.Fence.Why == SplitBrain && !s.Obs.Outranked
}

// idleUnderLocks says whether the locks are held, and nothing works on the data.
func (s *State) idleUnderLocks() bool { return s.Locked && s.SiteAction == NoAction }
