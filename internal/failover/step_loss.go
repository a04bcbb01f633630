package failover

// stopOnLoss stops the etcd of a member that the record shows to be removed, so that its clients
// move to the survivor and read nothing stale here (P25). It says whether it did.
//
// Two things prove the removal. The survivor has confirmed that it leads alone, so it cannot give
// its claim back. And an older token names this member, so its ID is from before that claim. A
// member with a newer ID may be the survivor's voter again, which must not be stopped.
func (m *machine) stopOnLoss() bool {
	s, rec := &m.s, &m.s.Rec
	removed := s.current() && rec.Confirmed.Index != 0 && rec.Survivor.ID != m.self() &&
		s.hasToken() && s.Tok.RecordID == rec.ID && s.Tok.Generation < rec.Era() &&
		s.Tok.Other(m.self()) != 0
	comesBack := rec.HandOver && s.Obs.Restarted // its etcd serves nobody before it has a leader
	if !s.P.StopOnLoss || !removed || s.Obs.Blank || comesBack || m.refuse(ToStopOnLoss) != None {
		return false
	}
	m.fence(Overridden)
	s.Why, s.OnLoss = StoppedOnLoss, true
	return true
}
