package proxy

import (
	"crypto/sha256"
	"encoding/binary"
	"slices"
	"time"

	"twok/internal/roundtrip"
)

const (
	// startWait is how long the first clients wait for upstreams that are late with their answer.
	// Between distant sites they wait up to maxStartWait.
	startWait    = time.Second
	maxStartWait = 3 * time.Second
	// answerMargin is how much later than another upstream a better one may answer, and still win.
	answerMargin = 100 * time.Millisecond
	// fastProbeInterval is the time between probes while no etcd member is ready, and before a
	// recheck.
	fastProbeInterval = 100 * time.Millisecond
	// idleIntervalFactor is how many intervals lie between two probes of an upstream that is not in
	// use.
	idleIntervalFactor = 10
	// settleIntervals is how many intervals an upstream is ready before new clients prefer it to a
	// working one. An apiserver that has lost its quorum repeats a cached 200 for up to three seconds.
	settleIntervals = 5
	// portsOpenWindow is how long a member with an empty disk needs to open all its ports.
	portsOpenWindow = 3 * time.Second
	// sameSiteTolerance is the difference between round trips that does not count.
	sameSiteTolerance = 2 * time.Millisecond
)

// upstreamState is all that is known about one upstream, of which its HealthState is one field.
// decide works on these.
type upstreamState struct {
	addr string
	health
	clusterRelation
	conns int // of clients, at the last step
	// removed is set if the settings, DNS and discovery no longer list the upstream. It is kept until
	// its connections have ended, so that its clients still leave it when it fails.
	removed bool
	// recheck brings the next probe forward, and has it read the cluster info. It is set when a
	// client's dial has failed or the upstream's cluster is in question, and cleared when a probe
	// begins.
	recheck bool
}

// onlyInconclusive says whether nothing is known against an upstream but that its probes are
// inconclusive.
func (s upstreamState) onlyInconclusive() bool { return s.inconclusive && s.state != Foreign }

// view is the input of decide.
type view struct {
	now, started time.Time
	kind         Kind
	nodeName     string // seeds the rendezvous hash
	Timing
	current   string // of the last plan
	states    []upstreamState
	resolving bool // some name has had no answer from DNS yet
}

// plan is what to do until the next one. Upstreams are named by address.
type plan struct {
	current  string    // the upstream in use. It stays when it fails and has no successor
	ready    bool      // current can serve
	starting bool      // new clients wait for the first probes
	order    []string  // what a new client tries, one after the other
	close    []string  // no connection to these may live
	failback []string  // connections to these are closed one by one, when they are quiet
	probe    []string  // to be probed now
	wake     time.Time // decide is called again by then
}

func (p *plan) wakeBy(t time.Time) {
	if t.Before(p.wake) {
		p.wake = t
	}
}

// decide is the whole policy.
func decide(v view) plan {
	p := plan{current: v.current, wake: v.now.Add(v.Interval)}
	unknown := func(s upstreamState) bool { return s.state == Unknown }
	wait := min(max(startWait, allowance(v.states)), maxStartWait)
	if end := v.started.Add(wait); v.current == "" && v.now.Before(end) &&
		(v.resolving || slices.ContainsFunc(v.states, unknown)) {
		p.starting = true
		p.wakeBy(end)
	} else {
		cur, retryAt := v.choose()
		if !retryAt.IsZero() {
			p.wakeBy(retryAt)
		}
		p.current = cur.addr
		p.ready = cur.state.usable()
		p.order = v.order(cur)
		v.planConnections(&p, cur)
	}
	v.planProbes(&p)
	return p
}

// allowance is how long the links alone may delay /readyz. Even an upstream on this machine has to
// ask a majority, so the round trip that counts is the one from here to the nearest majority.
func allowance(states []upstreamState) time.Duration {
	var rtts []time.Duration
	for _, s := range states {
		if s.measured && !s.removed {
			rtts = append(rtts, s.rtt)
		}
	}
	if len(rtts) == 0 {
		return 0
	}
	slices.Sort(rtts)
	return roundtrip.Allowance(rtts[len(rtts)/2])
}

// choose returns the upstream in use, or the zero value if none has been ready yet. If it puts a
// switch off, retryAt is when to choose again. Otherwise that is zero.
func (v view) choose() (_ upstreamState, retryAt time.Time) {
	var cur upstreamState
	i := slices.IndexFunc(v.states, func(s upstreamState) bool { return s.addr == v.current })
	if i >= 0 {
		cur = v.states[i]
	}
	if cur.state.usable() {
		best, ok := v.best(func(s upstreamState) bool {
			settled := s.state == Ready && s.lastOKStart.Sub(s.usableSince) >= settleIntervals*v.Interval
			return s.addr == cur.addr || s.state.usable() && (settled || cur.removed)
		})
		// The current one works, so the switch waits for the better upstream's next answer.
		if ok && best.suspectSince.IsZero() && v.now.Sub(best.lastOKEnd) < v.Interval {
			return best, time.Time{}
		}
		return cur, time.Time{}
	}
	next, ok := v.best(func(s upstreamState) bool { return canReplace(s, cur) })
	if !ok {
		return cur, time.Time{}
	}
	var notBefore time.Time
	best, _ := v.best(func(s upstreamState) bool { return s.state.usable() })
	if best.addr != next.addr {
		// A better upstream has not answered since the failure, and gets a moment to do so.
		notBefore = cur.suspectSince.Add(answerMargin)
	}
	if cur.state == Stuck && v.kind == APIServer {
		// During an election all upstreams hang, and then all answer at nearly the same time.
		notBefore = next.lastOKEnd.Add(answerMargin)
	}
	if v.now.Before(notBefore) {
		return cur, notBefore
	}
	return next, time.Time{}
}

// canReplace says whether s may take the clients of an upstream that has failed.
func canReplace(s, failed upstreamState) bool {
	return s.state.usable() && s.suspectSince.IsZero() && !s.lastOKStart.Before(failed.suspectSince) &&
		(failed.state != Overloaded || s.state == Ready)
}

// best is the first of rank.
func (v view) best(fit func(upstreamState) bool) (upstreamState, bool) {
	if all := v.rank(fit); len(all) > 0 {
		return all[0], true
	}
	return upstreamState{}, false
}

// rank sorts the listed upstreams that fit: the nearest distance tier first (see nearer), and each
// tier by a rendezvous hash, which spreads the machines evenly without any state.
func (v view) rank(fit func(upstreamState) bool) []upstreamState {
	rest := slices.DeleteFunc(slices.Clone(v.states), func(s upstreamState) bool {
		return s.removed || !fit(s)
	})
	var all []upstreamState
	for len(rest) > 0 {
		first := -1
		maxWeight := uint64(0)
		for i, s := range rest {
			if slices.ContainsFunc(rest, func(o upstreamState) bool { return o.nearer(s.distance) }) {
				continue
			}
			if w := rendezvousWeight(v.nodeName, s.addr); first < 0 || w > maxWeight {
				first = i
				maxWeight = w
			}
		}
		all = append(all, rest[first])
		rest = slices.Delete(rest, first, first+1)
	}
	return all
}

func rendezvousWeight(name, addr string) uint64 {
	sum := sha256.Sum256([]byte(name + "\x00" + addr))
	return binary.BigEndian.Uint64(sum[:])
}

// nearer says whether d is in a nearer distance tier than o. This machine is a tier of its own, so
// that a control-plane node uses its own upstream.
func (d distance) nearer(o distance) bool {
	switch {
	case !d.measured || !o.measured:
		return d.measured
	case d.local || o.local:
		return !o.local
	}
	return o.rtt > max(d.rtt+sameSiteTolerance, 2*d.rtt)
}

// order lists the upstreams that a new client tries.
func (v view) order(cur upstreamState) []string {
	var all []string
	add := func(wanted ...HealthState) {
		for _, s := range v.rank(func(s upstreamState) bool { return slices.Contains(wanted, s.state) }) {
			if !slices.Contains(all, s.addr) {
				all = append(all, s.addr)
			}
		}
	}
	if v.kind == Etcd {
		if cur.state.usable() || cur.state == Overloaded {
			all = append(all, cur.addr)
			add(Ready, Slow)
		} else if _, found := v.best(func(s upstreamState) bool { return s.state.usable() }); !found {
			for _, s := range v.rank(upstreamState.onlyInconclusive) {
				// A member that starts opens its client port before its other ports.
				if s.state != Refused || v.now.Sub(s.inconclusiveSince) >= portsOpenWindow {
					all = append(all, s.addr)
				}
			}
		}
		return all
	}
	// Unreachable upstreams are left out, because a dial to them would keep a kubelet waiting.
	accepting := []HealthState{Overloaded, Stuck, Failing, Denied, Unknown}
	if cur.state.usable() || slices.Contains(accepting, cur.state) {
		all = append(all, cur.addr)
	}
	add(Ready, Slow)
	add(accepting...)
	if !cur.state.usable() {
		add(Ending, Refused, Wrong)
	}
	return all
}

// planConnections decides which established connections are closed, and which fail back to a nearer
// upstream.
func (v view) planConnections(p *plan, cur upstreamState) {
	for _, s := range v.states {
		switch {
		case s.state == Unknown || s.shuttingDown && s.state != Foreign:
		case s.state.usable():
			if v.HomeAfter > 0 && s.conns > 0 && s.addr != cur.addr && cur.state == Ready &&
				cur.suspectSince.IsZero() && (s.removed || cur.nearer(s.distance)) &&
				v.now.Sub(cur.usableSince) >= v.HomeAfter {
				p.failback = append(p.failback, s.addr)
			}
		case canReplace(cur, s), s.state == Foreign,
			v.kind == Etcd && s.state != Overloaded && !s.onlyInconclusive():
			p.close = append(p.close, s.addr)
		}
	}
	p.order = slices.DeleteFunc(p.order, func(a string) bool { return slices.Contains(p.close, a) })
}

// planProbes says which probes are due. An interval counts from the end of the last probe, because
// an apiserver answers from its cache if it is asked again within a second.
func (v view) planProbes(p *plan) {
	inUse := func(s upstreamState) bool { return s.addr == p.current || s.conns > 0 }
	var lastFailure time.Time
	for _, s := range v.states {
		if inUse(s) && s.suspectSince.After(lastFailure) {
			lastFailure = s.suspectSince
		}
	}
	for _, s := range v.states {
		interval := idleIntervalFactor * v.Interval
		switch {
		case s.pending:
			continue
		case s.probeStart.IsZero(),
			s.probeStart.Before(lastFailure) && s.suspectSince.Before(lastFailure):
			interval = 0
		case s.recheck, v.kind == Etcd && !p.ready && !s.inconclusive && s.state != Foreign:
			interval = fastProbeInterval
		case inUse(s), !p.ready, !lastFailure.IsZero(), s.state == Unknown:
			interval = v.Interval
		}
		if due := s.probeEnd.Add(interval); due.After(v.now) {
			p.wakeBy(due)
		} else {
			p.probe = append(p.probe, s.addr)
		}
	}
}
