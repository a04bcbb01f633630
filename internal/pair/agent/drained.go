package agent

import (
	"time"

	etcdprocess "twok/internal/etcd/process"
	"twok/internal/pair/failover"
)

// confirmationTimeout is how long a living survivor needs at most for its next confirmation (P10).
const confirmationTimeout = 90 * time.Second

// survivorLiveness is what a drained member's agent has last seen of the member that stays. It
// changes only what the status says. Only the loop uses it.
type survivorLiveness struct {
	// listed is when the survivor last gave its member list, or when this member was last not drained.
	// The survivor's silence counts from then.
	listed time.Time
	// confirmed is when the survivor last confirmed in the record although it did not answer, which
	// shows that only the link is down. It is zero while the survivor answers.
	confirmed time.Time
	// index is that of its last confirmation, so that a new one is recognised.
	index uint64
}

// applyTo replaces the reason of an etcd that is stopped on purpose if the survivor may be lost,
// because then nothing can write. A link that is down is no loss while the survivor confirms.
func (v *survivorLiveness) applyTo(st *Status, s *failover.State, now time.Time,
	timeout time.Duration) {
	stopped := s.Phase == failover.Fenced &&
		(s.Why == failover.Drained || s.Why == failover.StoppedOnLoss)
	if s.Phase == failover.Lost && s.Rec.Drain && s.Why == failover.SurvivorSilent { // etcd is halted
		stopped = true
		planned := *s
		planned.Why = failover.Drained
		p := statusOf(planned, "", etcdprocess.Process{})
		st.Unprotected = false
		st.Reason = p.Reason
		st.Remedy = p.Remedy
		st.WaitingFor = p.WaitingFor
	}
	if !stopped || s.List.OK {
		v.listed = now
	}
	switch {
	case s.List.OK:
		v.confirmed = time.Time{}
	case s.Rec.Confirmed.Index != v.index:
		v.confirmed = now
	}
	v.index = s.Rec.Confirmed.Index
	if now.Sub(v.listed) > timeout && now.Sub(v.confirmed) > confirmationTimeout {
		why := failover.SurvivorSilent
		st.Unprotected = true
		st.Reason = why.String()
		st.Remedy = why.Remedy()
		st.WaitingFor = waitingForByReason[why]
	}
}
