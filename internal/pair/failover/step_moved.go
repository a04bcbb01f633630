package failover

// updateURLs has a voter put its new peer URLs into the member list, where the other member's etcd
// and agent look for it (P28). A learner is added anew instead, because an update could leave it
// with a vote that does not count (P5). The token and the notes come first.
func (m *machine) updateURLs() {
	s := &m.s
	voter := s.Phase == Alone || s.Whole()
	canWrite := voter && s.Obs.Etcd == EtcdHasLeader && !s.Obs.Learner
	if canWrite && s.Obs.PeerURLsChanged && s.JoinWait == 0 {
		m.emit(Action{Kind: UpdateURLs, ID: m.self()})
	}
}
