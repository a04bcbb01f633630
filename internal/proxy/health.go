package proxy

import (
	"fmt"
	"time"
)

// HealthState is what the health check says about an upstream. doc.go says how to add one.
type HealthState string

// The states. Only a Ready or Slow upstream becomes the current one. New clients may still try
// upstreams in other states: see order in decide.go.
const (
	Unknown     HealthState = "unknown"     // no probe has come to a result yet
	Ready       HealthState = "ready"       // /readyz is 200
	Slow        HealthState = "slow"        // it is late, but so is /livez
	Overloaded  HealthState = "overloaded"  // it was slow, and has had no 200 for too long
	Stuck       HealthState = "stuck"       // /readyz hangs while /livez is prompt: no quorum
	Unreachable HealthState = "unreachable" // its machine acknowledges nothing
	Refused     HealthState = "refused"     // nothing listens on its port
	Ending      HealthState = "ending"      // an apiserver whose only failing check is shutdown
	Failing     HealthState = "failing"     // any other status, or a broken answer
	Denied      HealthState = "denied"      // 401, 403, or a certificate is not accepted
	Wrong       HealthState = "wrong"       // another protocol, program or kind, or an unusable name
	Foreign     HealthState = "foreign"     // it is ready, but has the data of another cluster
)

// usable says whether an upstream in this state may be chosen for new clients.
func (s HealthState) usable() bool { return s == Ready || s == Slow }

const (
	// suspectAfter is how long /readyz hangs before /livez and the other upstreams are asked.
	// Between distant sites it is the usual delay.
	suspectAfter = 250 * time.Millisecond
	// noAnswerTimeout is how long an upstream that was prompt may answer nothing at all.
	noAnswerTimeout = 3 * time.Second
	// probeTimeout ends a probe. It is also the longest time that a slow upstream gets.
	probeTimeout = 10 * time.Second

	// /readyz may take liveFactor times as long as /livez, and readyFactor times as long as it
	// took within loadWindow.
	liveFactor  = 10
	readyFactor = 4
	loadWindow  = 15 * time.Second
)

// usualDelay is the part of an allowance that an answer may need without any lost packet.
func usualDelay(allowance time.Duration) time.Duration { return allowance / 3 }

// probeResult is what a probe has found: at its end, or so far while /readyz hangs.
type probeResult struct {
	began time.Time // when the probe began
	at    time.Time // when this result was taken
	final bool      // the probe has ended
	// localFailure is set if the probe ended for a reason on this machine. It then says nothing about
	// the upstream.
	localFailure bool
	state        HealthState // empty while there is no response
	detail       string
	kind         Kind // empty until the upstream has reported it
	inconclusive bool // the state may be a fault of the probe alone

	// newConnection is set if the probe opens two connections and sends four requests, which takes
	// twice as long.
	newConnection bool

	clusterInfo  clusterInfo // zero if it was not read
	clusterError string      // why it cannot be read

	// waited is the age of the probe, and silent the time since the upstream's machine last
	// acknowledged something. Neither grows while this process gets no processor.
	waited, silent time.Duration
	livezAnswered  bool          // /livez has answered during this probe
	livezLatency   time.Duration // of the slowest /livez, answered or not, without the round trips
	allowance      time.Duration // how long the links alone may delay /readyz

	distance
}

// distance is how far away an upstream is.
type distance struct {
	measured bool
	local    bool // on this machine
	rtt      time.Duration
}

// health is what the probes so far say about one upstream.
type health struct {
	state  HealthState
	detail string
	// shuttingDown is set while an apiserver shuts down. It ends its connections by itself, so the
	// proxy leaves them open.
	shuttingDown bool
	// inconclusive is set if the probes fail in a way that clients may not, because those have other
	// certificates or another port. inconclusiveSince is when that began.
	inconclusive      bool
	inconclusiveSince time.Time
	distance

	pending              bool      // a probe is under way, so no other one is started
	probeStart, probeEnd time.Time // of the last probe
	// lastOKStart and lastOKEnd are those of the last probe that got 200. Only one that began after a
	// failure shows that this upstream is not behind the same partition.
	lastOKStart, lastOKEnd time.Time
	// usableSince is when it last became usable. Clients return only after it has been so for a while.
	usableSince time.Time
	// suspectSince is when a probe first hung or failed after the last 200, and failingSince is when
	// that probe began. Both are zero while all is well.
	suspectSince, failingSince time.Time

	// loadTimeout is how long /readyz may take, going by the upstream's recent slow responses, so that
	// load is not taken for a lost quorum. It is dropped loadWindow after loadTimeoutAt, when a
	// response last justified it.
	loadTimeout   time.Duration
	loadTimeoutAt time.Time
}

// observe returns the health after a probe's result.
func observe(h health, r probeResult, kind Kind, t Timing) health {
	if r.final {
		h.pending = false
		h.probeEnd = r.at
	}
	if r.localFailure {
		return h
	}
	if r.measured {
		h.distance = r.distance
	}
	if r.at.Sub(h.loadTimeoutAt) > loadWindow {
		h.loadTimeout = 0
	}
	if r.newConnection {
		r.allowance *= 2
	}
	stuckAfter := max(t.StuckAfter, r.allowance)
	if r.state == Ready {
		return h.afterOK(r, stuckAfter)
	}
	if h.suspectSince.IsZero() {
		h.suspectSince = r.at
		h.failingSince = r.began
	}
	// Probes that failed before this one count like time that it has hung.
	waited := r.began.Sub(h.failingSince) + r.waited
	limit := min(max(stuckAfter, h.loadTimeout, liveFactor*r.livezLatency), probeTimeout)
	state := r.state
	detail := r.detail
	switch {
	case state == "" && h.machineSilent(r, t):
		state = Unreachable
		detail = "its machine does not respond: it is down, or the network is partitioned"
	case state == "":
		state, detail = h.stateWhileHanging(r, waited, limit, stuckAfter)
		if state == "" {
			return h
		}
	case state == Failing && h.state.usable() && limit > stuckAfter && waited < limit:
		// Under load the upstream's own check of etcd times out now and then.
		state = Slow
	}
	// An apiserver without --shutdown-delay-duration closes its port at once, and then finishes
	// its requests. If it was killed instead, its kernel has closed the connections.
	h.shuttingDown = kind == APIServer &&
		(state == Ending || state == Refused && (h.shuttingDown || h.state.usable()))
	h.state = state
	h.detail = detail
	if !h.inconclusive {
		h.inconclusiveSince = r.at
	}
	h.inconclusive = r.inconclusive
	return h
}

// afterOK returns the health after a 200.
func (h health) afterOK(r probeResult, stuckAfter time.Duration) health {
	took := r.at.Sub(r.began)
	if !h.state.usable() {
		// This probe's duration was the outage and not load, so it does not raise loadTimeout.
		h.usableSince = r.at
	} else if needed := max(readyFactor*took, liveFactor*r.livezLatency); needed >= h.loadTimeout {
		h.loadTimeout = needed
		h.loadTimeoutAt = r.at
	} else if needed > stuckAfter+readyFactor*usualDelay(r.allowance) { // load, and not distance
		h.loadTimeoutAt = r.at
	}
	h.state = Ready
	h.detail = ""
	h.shuttingDown = false
	h.inconclusive = false
	if took >= stuckAfter {
		h.state = Slow
		h.detail = fmt.Sprintf("/readyz took %v", took.Round(time.Millisecond))
	}
	h.lastOKStart = r.began
	h.lastOKEnd = r.at
	h.suspectSince = time.Time{}
	h.failingSince = time.Time{}
	return h
}

// machineSilent says whether the upstream's machine has acknowledged nothing for too long.
func (h health) machineSilent(r probeResult, t Timing) bool {
	return r.silent >= t.StuckAfter+2*h.rtt
}

// stateWhileHanging evaluates a probe without a response. It returns no state if it is too early
// to say.
func (h health) stateWhileHanging(r probeResult, waited, limit, stuckAfter time.Duration,
) (HealthState, string) {
	// A machine that acknowledges nothing does not accept connections. machineSilent decides on it.
	noAnswer := !r.livezAnswered && r.silent == 0 &&
		r.waited >= max(noAnswerTimeout, stuckAfter, h.loadTimeout)
	switch {
	case r.livezAnswered && limit < probeTimeout && waited >= limit && r.waited >= stuckAfter:
		return Stuck, "/readyz hangs while /livez responds: its etcd has no quorum"
	case !noAnswer && !r.final && (waited < probeTimeout || !h.state.usable()):
		if h.state.usable() && r.waited >= stuckAfter {
			return Slow, "/readyz and /livez are both slow"
		}
		return "", ""
	case h.state.usable() || h.state == Overloaded:
		return Overloaded, "it accepts connections, but is too slow to answer /readyz"
	}
	return Failing, "it accepts connections, but does not respond to /readyz"
}
