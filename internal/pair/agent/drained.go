package agent

import (
	"time"

	etcdprocess "twok/internal/etcd/process"
	"twok/internal/pair/failover"
)

// confirmationTimeout is how long a living survivor needs at most for its next confirmation (P10).
const confirmationTimeout = 90 * time.Second

// survivorLiveness is what a drained member's agent has last seen of the member that stays. It changes
// only what the status says. Only the loop uses it.
type survivorLiveness struct {
	listed    time.Time // it answered; or this member was not drained
	confirmed time.Time // it confirmed in the record, although it did not answer
	index     uint64    // of its last confirmation
}

// applyTo replaces the reason of an etcd that is stopped on purpose if the survivor may be lost,
// because then nothing can write. A link that is down is no loss while the survivor confirms.
func (v *survivorLiveness) applyTo(st *Status, s *failover.State, now time.Time, patience time.Duration) {
	out := s.Phase == failover.Fenced && (s.Why == failover.Drained || s.Why == failover.StoppedOnLoss)
	if s.Phase == failover.Lost && s.Rec.Drain && s.Why == failover.SurvivorSilent { // etcd is halted
		out = true
		planned := *s
		planned.Why = failover.Drained
		p := statusOf(planned, "", etcdprocess.Process{})
		st.Unprotected = false
		st.Reason = p.Reason
		st.Remedy = p.Remedy
		st.WaitingFor = p.WaitingFor
	}
	if !out || s.List.OK {
		v.listed = now
	}
	switch {
	case s.List.OK:
		v.confirmed = time.Time{}
	case s.Rec.Confirmed.Index != v.index:
		v.confirmed = now
	}
	v.index = s.Rec.Confirmed.Index
	if now.Sub(v.listed) > patience && now.Sub(v.confirmed) > confirmationTimeout {
		why := failover.SurvivorSilent
		st.Unprotected = true
		st.Reason = why.String()
		st.Remedy = why.Remedy()
		st.WaitingFor = waitingForByReason[why]
	}
}
