package roundtrip

import (
	"slices"
	"time"
)

// Far is the longest round trip that twok is tested with.
const Far = 200 * time.Millisecond

const (
	// A new connection with TLS and a linearizable read on it take six round trips.
	perRequest = 6
	// TCP needs up to lossTime to repeat a packet that is lost three times. Short links rarely lose
	// packets, so they get a share of that time which grows with the round trip.
	lossTime   = 1500 * time.Millisecond
	lossFactor = 18
)

// Allowance is how long a request to a healthy server may take because of the links alone.
func Allowance(rtt time.Duration) time.Duration {
	return perRequest*rtt + min(lossFactor*rtt, lossTime)
}

// Meter takes the shortest of the last answers for the round trip, because load and lost packets
// only add to it. The zero value has measured nothing.
type Meter struct {
	samples [8]time.Duration
	count   int
	missed  bool
}

// Add notes how long an answer has taken.
func (m *Meter) Add(took time.Duration) {
	m.samples[m.count%len(m.samples)] = took
	m.count++
}

// Miss notes a request without an answer.
func (m *Meter) Miss() { m.missed = true }

// RoundTrip is zero before the first answer. It is at most Far, because a server that gets slower
// and slower must not earn more and more time.
func (m Meter) RoundTrip() time.Duration {
	if m.count == 0 {
		return 0
	}
	return min(slices.Min(m.samples[:min(m.count, len(m.samples))]), Far)
}

// Timeout is that of the next request, and never below least. A server that has missed every
// request may be too far for least, and could then never be measured. So it is taken to be Far.
func (m Meter) Timeout(least time.Duration) time.Duration {
	if m.count == 0 && m.missed {
		return max(least, Allowance(Far))
	}
	return max(least, Allowance(m.RoundTrip()))
}
