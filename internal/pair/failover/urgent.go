package failover

import "slices"

// The agent asks these methods whether to cancel a call in flight before its deadline.

// CallsArbiter says whether a claim waits for its calls, which need ticks to be repeated.
func (s *State) CallsArbiter() bool { return s.Phase == Deciding || s.Phase == Claiming }

// KeepsPairDown says whether the other member is back while a slow arbiter keeps etcd stopped.
// Without the claim the pair would write again.
func (s *State) KeepsPairDown() bool {
	ordinary := s.Section == RestartClaim && !s.Fence.Held()
	healed := s.Obs.PeerReachable && s.PeerGone
	return ordinary && s.CallsArbiter() && healed && 4*s.SectionTicks > s.P.RetryFor
}

// SiteBlocks says whether the site action in flight keeps this tick from beginning something more
// urgent: a claim, or a stop or start of etcd. The agent then cancels a call to the other member
// before its deadline, which changes only when that call is answered (P20).
func (s State) SiteBlocks(tick Event) bool {
	if s.SiteAction == NoAction {
		return false
	}
	s.SiteAction = NoAction
	next, actions := Step(s, tick)
	return next.Phase == Deciding || slices.ContainsFunc(actions, func(a Action) bool {
		return slices.Contains([]ActionKind{PrereadWAL, Stop, Restart, Release, Halt, RepairRaft}, a.Kind)
	})
}
