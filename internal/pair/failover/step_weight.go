package failover

// mayPrefer says whether this member leads a pair in which a transfer by weight would be safe from
// a loss right after it (P32).
func (m *machine) mayPrefer() bool {
	s := &m.s
	bothArmed := s.Phase == Leading && s.whyNotArmed() == None && s.Obs.PeerArmed
	return bothArmed && m.refusal(ToPrefer) == None
}

// followWeights gives the leadership to the other member if it has the higher weight. The wait
// begins anew whether or not the transfer succeeds, so two of them are at least ReturnAfter apart.
func (m *machine) followWeights() {
	s := &m.s
	if !m.mayPrefer() {
		s.BothArmed = 0
		return
	}
	s.BothArmed = min(s.BothArmed+max(m.e.Ticks, 1), s.P.ReturnAfter)
	other := s.Obs.Voters.Other(m.self())
	if !s.Obs.PeerPreferred || s.BothArmed < s.P.ReturnAfter {
		return
	}
	if m.emit(Action{Kind: TransferLeadership, For: ToPrefer, ID: other}) {
		s.BothArmed = 0
	}
}
