package failover

import "twok/arbiter"

// This file has what is different in a claim that leaves etcd running (P30, P31). The record, the
// decision and the swap are those of step_claim.go.

// beginLive begins the claim that is due as a live one, and says whether it is one. If it has to
// wait for a free slot, it is begun at a later tick.
func (m *machine) beginLive() bool {
	s, o := &m.s, &m.s.Obs
	switch {
	case !s.P.Live || s.Fallback != NoFallback:
		return false
	case o.Voters.Count == 0:
		s.Fallback = FallbackSilent
		return false
	case !o.LiveTested:
		s.Fallback = FallbackVersion
		return false
	case s.SiteAction != NoAction || s.ArbiterAction != NoAction:
		return true
	}
	s.Serving = Admitted // it may never have had a leader, and will have its first one alone
	m.beginDeciding(LiveClaim)
	return true
}

// unreadableLive says whether the data that were read beside etcd cannot be decided on. Under the
// locks that may turn out to have been a write in progress.
func (m *machine) unreadableLive() bool {
	d := &m.s.Data
	return d.whyUnusable() != None || d.Member != m.self()
}

// mayClaimLive says whether a claim that the data allow is made now, beside the running etcd.
// Otherwise it ends the claim, or has etcd step down first. Until the term of its last leader is
// over, etcd may append to the log that was evaluated, or ignore the request for its vote.
func (m *machine) mayClaimLive(ground Ground) bool {
	s, o := &m.s, &m.s.Obs
	termIsOver := s.Data.Term > s.Data.Last.Term
	switch {
	case o.Etcd == EtcdHasLeader && (!o.Stalled || s.Phase != Deciding):
		m.endLive(NoLeader)
	case o.Voters.Count == 0: // it may be dead, and only a claim with a restart can be given back
		m.fallBack(FallbackSilent)
	case ground == ByForce:
		m.fallBack(FallbackForced)
	case s.Data.Confs.AnyAlone || s.Data.Confs.Remove[1] != 0: // the append is not just one removal
		m.fallBack(FallbackMembers)
	case o.Etcd != EtcdHasLeader && (termIsOver || s.Phase != Deciding || s.SwapWhy != None):
		return true
	case s.SwapWhy != None: // if the claim failed too, the pair would have lost its leader in vain
		m.abortSection(s.SwapWhy)
	case !m.emit(Action{Kind: SendStepDown, For: ToStopForClaim, Term: s.liveFork().Term,
		Candidate: m.e.FreshID}):
		m.abortSection(m.refusal(ToStopForClaim))
	}
	return false
}

// onSteppedDown has the data read again, because the term is another one, and the log may be too.
func (m *machine) onSteppedDown() {
	switch o := &m.s.Obs; {
	case m.e.Outcome != Done:
		m.fallBack(FallbackNotSaved)
	case m.e.Raft.Vote != 0: // an election has come first
		m.endLive(NoLeader)
	default:
		o.SetStatus(o.Member, o.Cluster, 0)
		m.onRecordDeciding()
	}
}

// fallBack ends a live claim. If a claim is still due at the next tick, it restarts etcd.
func (m *machine) fallBack(why Fallback) {
	m.s.Fallback = why
	m.endLive(NoLeader)
}

// sendVote sends the first message. It is called only when the store has shown the claim.
func (m *machine) sendVote() {
	s := &m.s
	if s.Obs.Etcd == EtcdHasLeader {
		m.endLive(NoLeader) // the pair goes on, and writes the token of the new generation
		return
	}
	s.Candidate = m.e.FreshID
	m.send(Action{Kind: SendVote, After: s.Data.Last, Candidate: s.Candidate})
}

// send sends one message of the live append, or ends the claim if the table forbids that.
func (m *machine) send(message Action) {
	message.For = ToChangeData
	message.Term = m.s.liveFork().Term
	if !m.emit(message) {
		m.abortSection(m.refusal(ToChangeData))
		return
	}
	m.enter(Appending, None)
}

// livePause is the time between two live claims. It is short, because they disturb nobody (P30).
func (p Params) livePause() uint32 { return max(p.MinRun/8, 1) }

// liveFork is the place of the removal.
func (s *State) liveFork() arbiter.Position {
	return arbiter.Position{Index: s.Data.Last.Index + 1, Term: s.Data.Term + 1}
}

// onMessageSaved goes on to the next step if etcd has saved exactly what a message asked for.
func (m *machine) onMessageSaved(message ActionKind) {
	s, saved := &m.s, m.e.Raft
	if !s.Live() || s.Phase != Appending {
		return
	}
	fork := s.liveFork()
	voted := saved.Term == fork.Term && saved.Vote == s.Candidate
	switch {
	case m.e.Outcome != Done:
		m.onMessageNotSaved()
	case message == SendVote && voted && saved.Last == s.Data.Last:
		m.send(Action{Kind: SendRemoval, After: s.Data.Last, ID: s.Data.Confs.Remove[0]})
	case message == SendRemoval && voted && saved.Last == fork:
		m.enter(Rechecking, None)
		m.emit(Action{Kind: ReadRecord})
	case message == SendCommit && saved.Commit >= fork.Index:
		m.completeClaim()
		m.endLive(None)
	default:
		// Only the other member changes a term or a log, so the pair may be about to have a leader.
		m.fallBack(FallbackLogChanged)
	}
}

// onMessageNotSaved goes on with a restart. It does not wait for etcd to answer again, as other
// claims do: the record names this member, so nobody else can take over from an etcd that hangs.
func (m *machine) onMessageNotSaved() {
	s := &m.s
	if s.Obs.Etcd == EtcdHasLeader {
		m.fallBack(FallbackNotSaved)
		return
	}
	s.forgetLive()
	s.Fallback = FallbackNotSaved
	if !m.stopForClaim(RestartClaim, ToFinishClaim) {
		m.endLive(m.refusal(ToFinishClaim))
	}
}

// endLive returns to the time without a leader, whose timers have kept running.
func (m *machine) endLive(why Reason) {
	s := &m.s
	s.forgetLive()
	m.enter(Leaderless, why)
}

func (s *State) forgetLive() {
	s.Section = RestartClaim
	s.Candidate = 0
	s.Data = Data{}
	s.StopVer = arbiter.Absent // nothing was stopped
}
