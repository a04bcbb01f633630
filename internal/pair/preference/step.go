package preference

import "time"

// Observation is what the agent knows at one moment.
type Observation struct {
	Now         time.Duration // on a monotonic clock
	ReturnAfter time.Duration
	// Leads says that this member leads a whole pair, and that both agents are armed.
	Leads bool
	// MixedVersions says that an upgrade is under way, in which the operator places the leader.
	MixedVersions       bool
	Weight, OtherWeight int
}

// State is what Step remembers. The zero value is that of an agent that has just started.
type State struct {
	// stable says that each observation since stableSince had Leads.
	stable      bool
	stableSince time.Duration
}

// Step says whether to transfer the leadership now. After a transfer that fails, the wait begins
// anew.
func Step(s State, o Observation) (next State, transfer bool) {
	switch {
	case !o.Leads || o.MixedVersions:
		return State{}, false
	case !s.stable:
		return State{stable: true, stableSince: o.Now}, false
	case o.OtherWeight > o.Weight && o.Now-s.stableSince >= o.ReturnAfter:
		return State{}, true
	}
	return s, false
}
