package endpoints

import (
	"time"

	"twok/internal/roundtrip"
)

const (
	// margin is how much later than the API the own server may answer again after an outage.
	// Between distant sites it is the time of two linearizable reads.
	margin = 250 * time.Millisecond

	// An apiserver renews its identity lease each 10 s. After lateAfter the lease stands still,
	// and after deadAfter the node is taken for dead unless its publisher beats.
	lateAfter = 15 * time.Second
	deadAfter = 25 * time.Second
	beatEach  = 10 * time.Second
	// blindAfter is the longest gap between two reads that counts as having watched.
	// Between distant sites it is longer, because a round has five reads.
	blindAfter = 6 * time.Second

	// retryAfter is the pause after an apiserver has put the stock slice back.
	retryAfter = 5 * time.Minute
)

// memory is what decide carries from one round to the next. All times are by the own clock. The
// zero value is a publisher that has just started, and it is the most careful one.
type memory struct {
	// answered is when the API first answered while the own server was failing.
	answered time.Time

	watched  time.Time       // when the leases were last read
	signs    map[string]sign // of life, by slice
	ownLease sign
	trusted  time.Time // since when the own lease moves; zero while it does not

	readAt     time.Time       // when the slices were last read
	suspicions map[string]sign // that are not answered, by slice

	lastResort int // a port that needs no confirmation, because the last ready slice has failed

	holders map[string]string // of the leases
	parked  bool              // the stock slice was outside the Service in the last round
	tried   string            // the version of the stock slice that was to be taken out
	nextTry time.Time
}

// sign is a text that changes while somebody lives, and when it last did.
type sign struct {
	text  string
	since time.Time
}

func (s sign) see(text string, now time.Time) sign {
	if s.text != text || s.since.IsZero() {
		return sign{text, now}
	}
	return s
}

// seeVerdict notes when the API worked although the own server did not.
func (m memory) seeVerdict(v view) memory {
	if m.answered.Before(v.own.failingSince) && !v.at.Before(v.own.failingSince) {
		m.answered = v.at
	}
	return m
}

// failsAlone says whether the own server has failed after the API had answered. In an election all
// servers fail, and the first write that succeeds afterwards must not take a good server out.
func (m memory) failsAlone(v verdict) bool {
	return v.state == Unready && v.failing() && !m.answered.Before(v.failingSince) &&
		v.failedAt.Sub(m.answered) >= max(margin, 4*v.roundTrip)
}

// seeLeases notes the signs of life. own is the name of the own lease.
func (m memory) seeLeases(v view, own string) memory {
	longestGap := max(blindAfter, 3*roundtrip.Allowance(v.own.roundTrip))
	if !v.leasesRead || v.at.Sub(m.watched) > longestGap {
		m.signs, m.ownLease, m.trusted = nil, sign{}, time.Time{}
	}
	if !v.leasesRead {
		return m
	}
	renewed, holders := map[string]string{}, map[string]string{}
	for _, l := range v.leases {
		renewed[l.Meta.Name], holders[l.Meta.Name] = l.Spec.Renewed, l.Spec.Holder
		if was, known := m.holders[l.Meta.Name]; known && was != l.Spec.Holder {
			m.nextTry = time.Time{} // an apiserver has restarted, perhaps with the flag
		}
	}
	signs := map[string]sign{}
	for _, s := range v.slices {
		text := renewed[s.Meta.Annotations[leaseNote]] + " " + s.Meta.Annotations[beatNote]
		signs[s.Meta.Name] = m.signs[s.Meta.Name].see(text, v.at)
	}
	moved := m.ownLease.text != "" && renewed[own] != "" && renewed[own] != m.ownLease.text
	m.ownLease = m.ownLease.see(renewed[own], v.at)
	if moved && m.trusted.IsZero() {
		m.trusted = v.at
	} else if v.at.Sub(m.ownLease.since) > lateAfter {
		m.trusted = time.Time{} // perhaps nobody can write
	}
	m.watched, m.signs, m.holders = v.at, signs, holders
	return m
}

// dead says whether a slice's node has shown no sign of life while this node has.
func (m memory) dead(s slice, now time.Time) bool {
	last, watched := m.signs[s.Meta.Name]
	return watched && s.Meta.Annotations[leaseNote] != "" && !m.trusted.IsZero() &&
		now.Sub(m.trusted) >= deadAfter && now.Sub(last.since) >= deadAfter
}

// mustBeat says whether the others would soon take the own slice for dead. That happens when a
// proxy is published and the apiserver beside it is down.
func (m memory) mustBeat(own slice, now time.Time) bool {
	last, watched := m.signs[own.Meta.Name]
	return watched && own.Meta.Annotations[leaseNote] != "" &&
		now.Sub(m.ownLease.since) >= lateAfter && now.Sub(last.since) >= beatEach
}

// seeStock notes whether an apiserver has put the stock slice back into the Service.
func (m memory) seeStock(v view) memory {
	stock := find(v.slices, serviceName)
	switch {
	case stock == nil:
		m.parked, m.tried = true, ""
	case m.parked, m.tried != "" && m.tried != stock.Meta.ResourceVersion:
		m.parked, m.tried, m.nextTry = false, "", v.at.Add(retryAfter)
	}
	return m
}
