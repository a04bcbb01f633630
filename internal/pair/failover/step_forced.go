package failover

// ordered says whether an operator's forced claim waits for this member (P18): one that names it,
// or its own, whose new member ID its data do not carry yet.
func (m *machine) ordered() bool {
	s := &m.s
	if !s.current() || m.orderSpent() {
		return false
	}
	return Ordered(s.Rec, m.claimer()) || m.forcedUnderNewID(m.claimer())
}

// namedByForce says whether a forced claim names this member, and the pair was not whole since. A
// member list of another history says nothing against that.
func (m *machine) namedByForce() bool {
	s := &m.s
	return s.current() && !m.orderSpent() && pending(s.Rec) && s.Rec.Survivor.ID == m.claimer() &&
		m.claimer() != 0
}

// orderSpent says whether the own data hold the token of the record's generation. Then the pair was
// whole after the order, which counts for nothing any more (forced).
func (m *machine) orderSpent() bool {
	t := m.s.Tok
	return m.s.hasToken() && t.RecordID == m.s.Rec.ID && t.Generation >= m.s.Rec.Generation
}

// forcedUnderNewID says whether this agent made the record's forced claim, for a member ID that its
// data do not carry yet.
func (m *machine) forcedUnderNewID(self uint64) bool {
	s := &m.s
	return pending(s.Rec) && self != 0 && s.Rec.Survivor.ID != self &&
		s.LastClaim.RecordID == s.Rec.ID && s.LastClaim.made(s.Rec.ClaimNonce)
}

// unfinished says whether the record's forced claim of this member may have been left without its
// append: nobody has led by it.
func (m *machine) unfinished() bool {
	return m.namedByForce() && m.s.Rec.Confirmed.Index == 0
}

// mustRepeatAppend says the same of a claim that this agent made.
func (m *machine) mustRepeatAppend() bool {
	return m.unfinished() && m.s.LastClaim.made(m.s.Rec.ClaimNonce)
}

// carryOut stops etcd for an operator's forced claim. Nobody leads: there is nothing to wait for,
// and no matter whether etcd runs. A learner is different: it does not notice that its leader is
// gone, and a survivor that answers may still acknowledge writes. Tokens name voters only, so a
// member that its token does not name waits until the other one is silent.
func (m *machine) carryOut() bool {
	s := &m.s
	switch why := m.refuse(ToCarryOut); {
	case why != None:
		s.Why = why
	case s.Phase != Alone && s.Tok.Other(m.claimer()) == 0 && s.PeerLost < s.P.ClaimAfter:
		s.Why = ForcedLearner
	case s.PreWait > 0:
		if s.Why = s.Refused; s.Why == None {
			s.Why = RateLimited
		}
	case m.do(Action{Kind: Stop}):
		s.ByOrder = true
		s.StopStart, s.StopVer = s.Obs.Start, s.RecVer
		m.enter(Stopping)
		return true
	}
	return false
}
