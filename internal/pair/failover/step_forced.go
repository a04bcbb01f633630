package failover

import "cmp"

// hasOrder says whether an order, which is an operator's forced claim, waits for this member (P18).
// Either the order names it, or this agent has claimed for it under a new member ID that the data
// do not carry yet.
func (m *machine) hasOrder() bool {
	s := &m.s
	if !s.recordCurrent() || m.orderVoid() {
		return false
	}
	return Ordered(s.Rec, m.claimer()) || m.forcedUnderNewID(m.claimer())
}

// namedByForce says whether a forced claim names this member, and the pair was not whole since. A
// member list of the overridden history does not make such a member the loser.
func (m *machine) namedByForce() bool {
	s := &m.s
	return s.recordCurrent() && !m.orderVoid() && forcePending(s.Rec) &&
		s.Rec.Survivor.ID == m.claimer() && m.claimer() != 0
}

// isForced says whether this member is to lead by a forced claim, carried out or not.
func (m *machine) isForced() bool { return m.hasOrder() || m.namedByForce() }

// orderVoid says whether this member holds the token of the record's generation. Then the pair was
// whole after the order, which no longer counts. See forceApplies.
func (m *machine) orderVoid() bool { return m.s.relation() >= current }

// forcedUnderNewID says whether this agent made the record's forced claim, for a member ID that its
// data do not carry yet, or has replaced the data that an order names by better ones.
func (m *machine) forcedUnderNewID(self uint64) bool {
	s := &m.s
	mine := s.LastClaim.isIn(&s.Rec) || Ordered(s.Rec, s.ReplacedID)
	return forcePending(s.Rec) && self != 0 && s.Rec.Survivor.ID != self && mine
}

// forcedUnconfirmed says whether a forced claim names this member and is not confirmed, so that its
// append may be missing.
func (m *machine) forcedUnconfirmed() bool {
	return m.namedByForce() && !isConfirmed(&m.s.Rec)
}

// mustRepeatAppend says whether this agent made such an unconfirmed forced claim.
func (m *machine) mustRepeatAppend() bool {
	return m.forcedUnconfirmed() && m.s.LastClaim.hasNonce(m.s.Rec.ClaimNonce)
}

// runOrder stops etcd to carry out an order, and says whether it did.
func (m *machine) runOrder() bool {
	s := &m.s
	if why := m.whyOrderWaits(); why != None {
		s.Why = why
		return false
	}
	return m.stopForClaim(OrderedClaim, ToRunOrder)
}

// whyOrderWaits returns why etcd is not stopped for an order now, or None. Nobody leads, so there
// is nothing to wait for, whether or not etcd runs. A learner is different: it does not notice that
// its leader is gone, and a survivor that answers may still acknowledge writes. Tokens name only
// voters, so a member that its token does not name waits until the other one is silent.
func (m *machine) whyOrderWaits() Reason {
	s := &m.s
	switch why := m.refusal(ToRunOrder); {
	case why != None:
		return why
	case s.Phase != Alone && s.Tok.Other(m.claimer()) == 0 && s.PeerLost < s.P.ClaimAfter:
		return ForcedLearner
	case s.LocalRetryBackoff > 0:
		return cmp.Or(s.Refused, RateLimited)
	}
	return None
}

// restore puts the data back that an unfinished rejoin has set aside, so that an order gives up as
// few writes as it can (P18). They keep their old ID, which the survivor has removed. They may lead
// alone, so the member is fenced until it has claimed.
func (m *machine) restore() {
	s := &m.s
	if why := cmp.Or(m.refusal(ToRunOrder), m.refusal(ToChangeData)); why != None {
		m.abortSection(why)
		return
	}
	s.Section = OrderedClaim
	m.keepDown(Overridden)
	s.ReplacedID = s.Rec.Survivor.ID
	m.emit(Action{Kind: Rewrite, For: ToChangeData, Restore: true})
}

// onRestored begins the order anew, with the locks of the restored directory.
func (m *machine) onRestored() {
	m.s.Data = Data{}
	m.s.Locked = false
	if m.e.Outcome != Done || !m.beginSection(OrderedClaim, ToRunOrder) {
		m.abortSection(DataUnwritable)
	}
}
