package endpoints

import (
	"net/netip"
	"time"
)

// State is what a publisher knows about the server at its published address.
type State string

// The states.
const (
	Unknown State = "unknown" // the slice is left as it is
	Ready   State = "ready"
	Unready State = "unready"
)

// probeThreshold is how many probes in a row must agree before the state changes.
const probeThreshold = 2

// probeResult is the result of one probe. Unknown means that it says nothing about the server.
type probeResult struct {
	target netip.AddrPort
	at     time.Time // of its end
	state  State
	detail string

	roundTrip time.Duration // between etcd's members, as the probes so far show it
}

// health is what the probes so far say about the local server.
type health struct {
	target netip.AddrPort // a probe of another one begins anew
	state  State
	detail string // why the last probe did not succeed
	streak int    // probes in a row that disagree with state

	roundTrip time.Duration // of the last probe

	// failingSince and failedAt are the ends of the first and of the last failure since the last
	// success, or zero. They show whether the server has failed while the API worked.
	failingSince, failedAt time.Time
	// passedAt is the end of the last success. Only one after a suspicion may answer that.
	passedAt time.Time
}

// after returns the health after one more probe.
func (h health) after(r probeResult) health {
	if r.target != h.target || r.state == Unknown {
		h = health{target: r.target, state: Unknown}
	}
	h.detail = r.detail
	h.roundTrip = r.roundTrip
	switch r.state {
	case Ready:
		h.failingSince = time.Time{}
		h.failedAt = time.Time{}
		h.passedAt = r.at
	case Unready:
		h.failedAt = r.at
		if h.failingSince.IsZero() {
			h.failingSince = r.at
		}
	}
	h.streak++
	if r.state == h.state || h.streak >= probeThreshold || r.state == Ready && h.state == Unknown {
		h.state = r.state
		h.streak = 0
	}
	return h
}

func (h health) failing() bool { return !h.failingSince.IsZero() }
