package failover

// blind is the tick of an agent that cannot see whether its etcd has a leader, and says whether it
// was one. Such an agent keeps its role, is not armed, and reads the record (P22). It still acts on
// what others tell it: that its member lost, was overridden, or is named by a person.
func (m *machine) blind() bool {
	s := &m.s
	if s.Obs.Etcd != EtcdBlind {
		return false
	}
	switch s.Phase {
	case Starting, Following, Leading, Alone:
	default:
		return false // nothing there rests on a leader, and the refusals forbid a claim
	}
	if s.Phase == Alone && m.fenceIfOverridden() {
		return true
	}
	if m.loser() || m.ordered() {
		return false
	}
	s.Why = m.refuse(ToBeArmed)
	m.poll(s.P.RecordBusy)
	return true
}
