package proxy

import (
	"fmt"
	"time"
)

// Condition is what the probes say about a server.
type Condition string

// The conditions. Only Ready and Slow servers are chosen.
const (
	Unknown     Condition = "unknown"     // no probe has come to a result yet
	Ready       Condition = "ready"       // /readyz is 200
	Slow        Condition = "slow"        // it is late, but so is /livez
	Overloaded  Condition = "overloaded"  // it was slow, and has had no 200 for too long
	Stuck       Condition = "stuck"       // /readyz hangs while /livez is prompt: no quorum
	Unreachable Condition = "unreachable" // its machine acknowledges nothing
	Refused     Condition = "refused"     // nothing listens on its port
	Ending      Condition = "ending"      // an apiserver whose only failing check is shutdown
	Failing     Condition = "failing"     // any other status, or a broken answer
	Denied      Condition = "denied"      // 401, 403, or a certificate is not accepted
	Wrong       Condition = "wrong"       // the port has another protocol or another program
	Foreign     Condition = "foreign"     // it is ready, but has the data of another cluster
)

func (c Condition) usable() bool { return c == Ready || c == Slow }

const (
	// suspectAfter is how long /readyz hangs before /livez and the other servers are asked.
	// Between distant sites it is the usual delay.
	suspectAfter = 250 * time.Millisecond
	// muteAfter is how long a server that was prompt may answer nothing at all.
	muteAfter = 3 * time.Second
	// probeTimeout ends a probe. It is also the most patience that a slow server gets.
	probeTimeout = 10 * time.Second

	// /readyz may take liveFactor times as long as /livez, and readyFactor times as long as it
	// took within loadMemory.
	liveFactor, readyFactor = 10, 4
	loadMemory              = 15 * time.Second
)

// usualDelay is the part of an allowance that an answer may need without any lost packet.
func usualDelay(allowance time.Duration) time.Duration { return allowance / 3 }

// sighting is a report of a probe: its result, or how it stands while it hangs.
type sighting struct {
	began, at time.Time
	final     bool      // the probe has ended
	blind     bool      // it ended for a reason on this machine, and says nothing
	result    Condition // empty while there is no answer
	detail    string
	kind      Kind // empty until the server has told it
	unjudged  bool // the result may be a fault of the probe alone

	// connects: the probe opens two connections and asks four questions, which takes twice as long.
	connects bool

	position  position // zero if it was not asked for
	unlocated string   // why it cannot be read

	// waited is the age of the probe, and silent the time since the server's machine last
	// acknowledged something. Neither grows while this process gets no processor.
	waited, silent time.Duration
	alive          bool          // /livez has answered during this probe
	lag            time.Duration // of the slowest /livez, answered or not, without the round trips
	allowance      time.Duration // how long the links alone may delay /readyz

	distance
}

// distance is how far away a server is.
type distance struct {
	measured bool
	local    bool // on this machine
	rtt      time.Duration
}

// health is what is known about one server.
type health struct {
	cond   Condition
	detail string
	// draining: the server ends its connections by itself.
	draining bool
	// unjudged: its clients may be served, because they have other certificates or another port.
	unjudged   bool
	unjudgedAt time.Time // since when
	distance

	pending      bool      // a probe is under way
	asked, ended time.Time // of the last probe
	// good and goodAt are the beginning and the end of the last probe that got 200.
	good, goodAt time.Time
	since        time.Time // when it became usable
	// suspect is when a probe first hung or failed after the last 200, and trouble is when that
	// probe began. Both are zero while all is well.
	suspect, trouble time.Time

	// patience is what earlier slow answers have earned, and patienceAt when.
	patience   time.Duration
	patienceAt time.Time
}

// observe returns the health after a report.
func observe(h health, s sighting, kind Kind, t Timing) health {
	if s.final {
		h.pending, h.ended = false, s.at
	}
	if s.blind {
		return h
	}
	if s.measured {
		h.distance = s.distance
	}
	if s.at.Sub(h.patienceAt) > loadMemory {
		h.patience = 0
	}
	if s.connects {
		s.allowance *= 2
	}
	stuckAfter := max(t.StuckAfter, s.allowance)
	if s.result == Ready {
		return h.answered(s, stuckAfter)
	}
	if h.suspect.IsZero() {
		h.suspect, h.trouble = s.at, s.began
	}
	// Probes that failed before this one count like time that it has hung.
	waited := s.began.Sub(h.trouble) + s.waited
	limit := min(max(stuckAfter, h.patience, liveFactor*s.lag), probeTimeout)
	cond, detail := s.result, s.detail
	switch {
	case cond == "" && h.lost(s, t):
		cond = Unreachable
		detail = "its machine does not answer: it is down, or the network is partitioned"
	case cond == "":
		if cond, detail = h.hanging(s, waited, limit, stuckAfter); cond == "" {
			return h
		}
	case cond == Failing && h.cond.usable() && limit > stuckAfter && waited < limit:
		// Under load the server's own check of etcd times out now and then.
		cond = Slow
	}
	// An apiserver without --shutdown-delay-duration closes its port at once, and then finishes
	// its requests. If it was killed instead, its kernel has closed the connections.
	h.draining = kind == APIServer &&
		(cond == Ending || cond == Refused && (h.draining || h.cond.usable()))
	h.cond, h.detail = cond, detail
	if !h.unjudged {
		h.unjudgedAt = s.at
	}
	h.unjudged = s.unjudged
	return h
}

// answered takes in a 200.
func (h health) answered(s sighting, stuckAfter time.Duration) health {
	took := s.at.Sub(s.began)
	if !h.cond.usable() {
		h.since = s.at // and the time that it took is the outage, not load
	} else if earned := max(readyFactor*took, liveFactor*s.lag); earned >= h.patience {
		h.patience, h.patienceAt = earned, s.at
	} else if earned > stuckAfter+readyFactor*usualDelay(s.allowance) { // load, and not distance
		h.patienceAt = s.at
	}
	h.cond, h.detail, h.draining = Ready, "", false
	h.unjudged = false
	if took >= stuckAfter {
		h.cond, h.detail = Slow, fmt.Sprintf("/readyz took %v", took.Round(time.Millisecond))
	}
	h.good, h.goodAt, h.suspect, h.trouble = s.began, s.at, time.Time{}, time.Time{}
	return h
}

// lost says whether the server's machine has been silent for too long.
func (h health) lost(s sighting, t Timing) bool { return s.silent >= t.StuckAfter+2*h.rtt }

// hanging judges a probe without an answer. It returns no condition if it is too early to say.
func (h health) hanging(s sighting, waited, limit, stuckAfter time.Duration) (Condition, string) {
	mute := !s.alive && s.waited >= max(muteAfter, stuckAfter, h.patience)
	switch {
	case s.alive && limit < probeTimeout && waited >= limit && s.waited >= stuckAfter:
		return Stuck, "/readyz hangs while /livez answers: its etcd has no quorum"
	case !mute && !s.final && (waited < probeTimeout || !h.cond.usable()):
		if h.cond.usable() && s.waited >= stuckAfter {
			return Slow, "/readyz and /livez are both slow"
		}
		return "", ""
	case h.cond.usable() || h.cond == Overloaded:
		return Overloaded, "it accepts connections, and is too slow to answer /readyz"
	}
	return Failing, "it accepts connections, and does not answer /readyz"
}
