package failover

// claimedAgainst says whether the record has a claim of another member, and an older token names
// this one, so that its ID is from before that claim. A member with a newer ID may be the
// survivor's voter again.
func (s *State) claimedAgainst() bool {
	wasInPair := s.relation() == behind && s.Tok.Other(s.Obs.Member) != 0
	return s.recordCurrent() && s.namesOther() && !s.Obs.Blank && wasInPair
}

// stopOnLoss keeps the etcd of a removed member down, and says whether it does. With --on-loss stop
// its clients then move to the survivor and read nothing stale here (P25). An etcd whose start was
// announced waits for the lock until the rejoin is prepared, and so need not be killed (P27).
//
// The removal is certain once the survivor has confirmed, because it cannot give its claim back.
func (m *machine) stopOnLoss() bool {
	s := &m.s
	confirmedLoss := s.claimedAgainst() && isConfirmed(&s.Rec)
	if !confirmedLoss || !s.loserStaysDown() || m.refusal(ToStopOnLoss) != None {
		return false
	}
	m.fenceRemoved(StoppedOnLoss)
	return true
}

// loserStaysDown says whether a loser's etcd is to be kept from running until the rejoin.
func (s *State) loserStaysDown() bool {
	switch s.Obs.StartState {
	case StartAnnounced:
		return true
	case StartStopped:
		return s.mayLeadAlone()
	}
	comesBack := s.Rec.HandOver && s.Obs.Restarted // its etcd serves nobody before it has a leader
	return s.P.StopOnLoss && !comesBack
}

// fenceRemoved keeps down the etcd of a member that the survivor has removed.
func (m *machine) fenceRemoved(why Reason) {
	m.fence(why)
	m.s.Fence.Optional = !m.s.mayLeadAlone()
}

// mayLeadAlone says whether these data may hold a claim of their own, so that etcd would serve as
// soon as it runs (P16). They do not if all claims since their token are the present survivor's.
func (s *State) mayLeadAlone() bool {
	rec := &s.Rec
	n := rec.HistoryCount()
	allBySurvivor := n > 0 && s.relation() >= behind && rec.History[n-1].First == s.Tok.Generation+1
	return !s.Obs.Blank && !allBySurvivor
}

// unlockIfHalted releases locks that safety does not need when a person has stopped etcd, and says
// whether it did. A tool such as etcdutl would wait for them for ever (P27).
func (m *machine) unlockIfHalted() bool {
	s := &m.s
	needless := s.Fence.Optional || s.Fence.Why == StartWaits && s.Obs.FenceOnDisk != None
	if !needless || s.Obs.StartState != StartStopped || !m.unlock(Action{Halted: true}) {
		return false
	}
	m.enter(Releasing, None)
	return true
}

// AwaitsLock says whether an announced start of etcd should wait, because this agent is about to
// take the locks (P27, P38).
func (s *State) AwaitsLock() bool {
	removed := s.claimedAgainst() && s.facts().refusal(ToStopOnLoss) == None
	unchecked := !s.Obs.Blank && s.Start().WhyNot() != None
	return !s.Locked && (s.Phase == Fenced || removed || unchecked)
}
