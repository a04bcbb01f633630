package endpoints

import (
	"time"

	"twok/internal/roundtrip"
	"twok/internal/suspicion"
)

const (
	// recoveryMargin is how much later than the API the local server may answer again after an outage.
	// Between distant sites it is the time of two linearizable reads.
	recoveryMargin = 250 * time.Millisecond

	// A node's heartbeat is the renewal of its apiserver's identity lease, each 10 s. After
	// leaseStaleAfter without one, its publisher raises a counter each heartbeatInterval instead.
	// After deadAfter without either, the node is taken for dead.
	leaseStaleAfter   = 15 * time.Second
	deadAfter         = 25 * time.Second
	heartbeatInterval = 10 * time.Second
	// maxReadGap is the longest gap between two reads of the leases that counts as unbroken
	// observation. Between distant sites it is longer, because a round has five reads.
	maxReadGap = 6 * time.Second

	// detachRetryInterval is the pause after an apiserver has put the default slice back.
	detachRetryInterval = 5 * time.Minute
)

// history is what decide carries from one round to the next. All times are by the local clock. The
// zero value is a publisher that has just started, and it is the most careful one.
type history struct {
	// apiAnsweredAt is when the API first answered while the local server was failing. Only a failure
	// well after that shows that the server fails while the API works.
	apiAnsweredAt time.Time

	// leasesReadAt is when the leases were last read. After a gap heartbeats, ownLease and
	// ownLeaseLiveSince begin anew, because heartbeats may have been missed.
	leasesReadAt time.Time
	heartbeats   map[string]suspicion.Tracked // by slice
	ownLease     suspicion.Tracked            // its renewTime
	// ownLeaseLiveSince is since when this node's lease is being renewed, and zero while it is not.
	// Without that, another node's silence may mean that nobody can write.
	ownLeaseLiveSince time.Time

	// suspicions are those that are not answered, by the suspected slice. See suspicion.go.
	suspicions suspicion.Open

	// lastResortPort needs no confirmation by another node, because the last ready slice has failed.
	lastResortPort int

	// holders are those of the leases. A new holder is a restarted apiserver, which may have stopped
	// reconciling, so it clears nextDetachAt.
	holders map[string]string
	// An apiserver that reconciles puts the default slice back into the Service. That shows when the
	// slice is there although it was detached in the last round, or has another version than
	// emptiedVersion, the one that was to be emptied. The next try then waits until nextDetachAt.
	detached       bool
	emptiedVersion string
	nextDetachAt   time.Time
}

// observeHealth records when the API worked although the local server did not.
func (h history) observeHealth(v view) history {
	if h.apiAnsweredAt.Before(v.localHealth.failingSince) && !v.at.Before(v.localHealth.failingSince) {
		h.apiAnsweredAt = v.at
	}
	return h
}

// failsWhileAPIWorks says whether the local server has failed after the API had answered. In an
// election all servers fail, and the first write that succeeds afterwards must not take a good
// server out.
func (h history) failsWhileAPIWorks(own health) bool {
	return own.state == Unready && own.failing() && !h.apiAnsweredAt.Before(own.failingSince) &&
		own.failedAt.Sub(h.apiAnsweredAt) >= max(recoveryMargin, 4*own.roundTrip)
}

// observeLeases records the heartbeats.
func (h history) observeLeases(v view, ownLeaseName string) history {
	longestGap := max(maxReadGap, 3*roundtrip.Allowance(v.localHealth.roundTrip))
	if !v.leasesRead || v.at.Sub(h.leasesReadAt) > longestGap {
		h.heartbeats = nil
		h.ownLease = suspicion.Tracked{}
		h.ownLeaseLiveSince = time.Time{}
	}
	if !v.leasesRead {
		return h
	}
	renewed := map[string]string{}
	holders := map[string]string{}
	for _, l := range v.leases {
		renewed[l.Meta.Name] = l.Spec.Renewed
		holders[l.Meta.Name] = l.Spec.Holder
		if was, known := h.holders[l.Meta.Name]; known && was != l.Spec.Holder {
			// An apiserver has restarted, perhaps with --endpoint-reconciler-type=none.
			h.nextDetachAt = time.Time{}
		}
	}
	heartbeats := map[string]suspicion.Tracked{}
	for _, s := range v.slices {
		annotations := s.Meta.Annotations
		text := renewed[annotations[leaseAnnotation]] + " " + annotations[heartbeatAnnotation]
		heartbeats[s.Meta.Name] = h.heartbeats[s.Meta.Name].Observe(text, v.at)
	}
	ownRenewed := h.ownLease.Text != "" && renewed[ownLeaseName] != "" &&
		renewed[ownLeaseName] != h.ownLease.Text
	h.ownLease = h.ownLease.Observe(renewed[ownLeaseName], v.at)
	if ownRenewed && h.ownLeaseLiveSince.IsZero() {
		h.ownLeaseLiveSince = v.at
	} else if v.at.Sub(h.ownLease.Since) > leaseStaleAfter {
		h.ownLeaseLiveSince = time.Time{} // perhaps nobody can write
	}
	h.leasesReadAt = v.at
	h.heartbeats = heartbeats
	h.holders = holders
	return h
}

// dead says whether a slice's node has had no heartbeat while this node has.
func (h history) dead(s slice, now time.Time) bool {
	last, known := h.heartbeats[s.Meta.Name]
	return known && s.Meta.Annotations[leaseAnnotation] != "" && !h.ownLeaseLiveSince.IsZero() &&
		now.Sub(h.ownLeaseLiveSince) >= deadAfter && now.Sub(last.Since) >= deadAfter
}

// needsHeartbeat says whether the others would soon take this node's slice for dead. That happens
// when a proxy is published and the apiserver beside it is down.
func (h history) needsHeartbeat(own slice, now time.Time) bool {
	last, known := h.heartbeats[own.Meta.Name]
	return known && own.Meta.Annotations[leaseAnnotation] != "" &&
		now.Sub(h.ownLease.Since) >= leaseStaleAfter && now.Sub(last.Since) >= heartbeatInterval
}

// observeDefaultSlice records whether an apiserver has put the default slice back into the Service.
func (h history) observeDefaultSlice(v view) history {
	defaultSlice := find(v.slices, serviceName)
	switch {
	case defaultSlice == nil:
		h.detached = true
		h.emptiedVersion = ""
	case h.detached, h.emptiedVersion != "" && h.emptiedVersion != defaultSlice.Meta.ResourceVersion:
		h.detached = false
		h.emptiedVersion = ""
		h.nextDetachAt = v.at.Add(detachRetryInterval)
	}
	return h
}
