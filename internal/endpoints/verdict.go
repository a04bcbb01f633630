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

// inARow is how many probes must agree before a verdict turns.
const inARow = 2

// sample is the result of one probe. Unknown means that the probe says nothing about the server.
type sample struct {
	target netip.AddrPort
	at     time.Time // of its end
	state  State
	detail string

	roundTrip time.Duration // between etcd's members, as the probes so far show it
}

// verdict is what the probes so far say.
type verdict struct {
	target netip.AddrPort
	state  State
	detail string // why the last probe did not succeed
	streak int    // probes in a row that disagree with state

	roundTrip time.Duration // of the last sample

	// The ends of the first and of the last failure since the last success.
	failingSince, failedAt time.Time
	passedAt               time.Time // the end of the last success
}

// after returns the verdict after one more probe.
func (v verdict) after(s sample) verdict {
	if s.target != v.target || s.state == Unknown {
		v = verdict{target: s.target, state: Unknown}
	}
	v.detail = s.detail
	v.roundTrip = s.roundTrip
	switch s.state {
	case Ready:
		v.failingSince, v.failedAt = time.Time{}, time.Time{}
		v.passedAt = s.at
	case Unready:
		if v.failedAt = s.at; v.failingSince.IsZero() {
			v.failingSince = s.at
		}
	}
	v.streak++
	if s.state == v.state || v.streak >= inARow || s.state == Ready && v.state == Unknown {
		v.state, v.streak = s.state, 0
	}
	return v
}

func (v verdict) failing() bool { return !v.failingSince.IsZero() }
