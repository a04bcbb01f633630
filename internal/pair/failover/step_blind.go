package failover

// stepBlind handles the tick if the agent cannot see whether its etcd has a leader, and says
// whether it did. Such an agent keeps its phase, is not armed, and polls the record (P22). It still
// acts on what it learns from others: that its member lost, was overridden, or is named by an
// order.
func (m *machine) stepBlind() bool {
	s := &m.s
	if s.Obs.Etcd != EtcdUnobservable {
		return false
	}
	if s.Phase != Starting && !s.Phase.HasLeader() {
		return false // the other phases need no leader, and the refusals forbid a claim
	}
	if s.Phase == Alone && m.fenceIfOverridden() {
		return true
	}
	if m.isLoser() || m.hasOrder() {
		return false
	}
	s.Lacks = m.refusal(ToBeArmed)
	s.Why = s.Lacks
	m.pollRecord(s.P.RecordBusy)
	return true
}
