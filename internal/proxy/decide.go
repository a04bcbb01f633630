package proxy

import (
	"crypto/sha256"
	"encoding/binary"
	"slices"
	"time"

	"twok/internal/roundtrip"
)

const (
	// startWait is how long the first clients wait for servers that are late with their answer.
	// Between distant sites they wait up to longestStartWait.
	startWait        = time.Second
	longestStartWait = 3 * time.Second
	// margin is how long a better server may be later with its answer than another one.
	margin = 100 * time.Millisecond
	// holdInterval is the time between probes while no etcd member is ready.
	holdInterval = 100 * time.Millisecond
	// rarely is how many intervals lie between two probes of a server that is not in use.
	rarely = 10
	// settle is how many intervals a server is ready before new clients prefer it to a working
	// one. An apiserver that has lost its quorum repeats a cached 200 for up to three seconds.
	settle = 5
	// startsWithin is how long a member with an empty disk needs to open all its ports.
	startsWithin = 3 * time.Second
	// sameSite is the difference between round trips that does not count.
	sameSite = 2 * time.Millisecond
)

// server is one address, as decide sees it.
type server struct {
	addr string
	health
	membership
	conns   int
	retired bool // no longer listed, and known only until its connections have ended
	doubted bool // a client's dial has failed since the last probe began
}

// mayServe says whether nothing is known against a server but that the probes cannot judge it.
func (s server) mayServe() bool { return s.unjudged && s.cond != Foreign }

// view is all that decide looks at.
type view struct {
	now, started time.Time
	kind         Kind
	name         string
	Timing
	current   string // of the last plan
	servers   []server
	resolving bool // some name has had no answer from DNS yet
}

// plan is what to do until the next one. Servers are named by address.
type plan struct {
	current  string   // the server in use. It stays when it fails and has no successor
	ready    bool     // current can serve
	starting bool     // new clients wait for the first probes
	order    []string // what a new client tries, one after the other
	close    []string // no connection to these may live
	home     []string // connections to these are closed one by one, when they are quiet
	probe    []string // to be probed now
	wake     time.Time
}

func (p *plan) wakeBy(t time.Time) {
	if t.Before(p.wake) {
		p.wake = t
	}
}

// decide is the whole policy.
func decide(v view) plan {
	p := plan{current: v.current, wake: v.now.Add(v.Interval)}
	unknown := func(s server) bool { return s.cond == Unknown }
	wait := min(max(startWait, allowance(v.servers)), longestStartWait)
	if end := v.started.Add(wait); v.current == "" && v.now.Before(end) &&
		(v.resolving || slices.ContainsFunc(v.servers, unknown)) {
		p.starting = true
		p.wakeBy(end)
	} else {
		cur := v.choose(&p)
		p.current, p.ready = cur.addr, cur.cond.usable()
		p.order = v.order(cur)
		v.move(&p, cur)
	}
	v.schedule(&p)
	return p
}

// allowance is how long the links alone may delay /readyz. Even a server on this machine has to ask
// a majority, so the round trip that counts is the one from here to the nearest majority.
func allowance(servers []server) time.Duration {
	var rtts []time.Duration
	for _, s := range servers {
		if s.measured && !s.retired {
			rtts = append(rtts, s.rtt)
		}
	}
	if len(rtts) == 0 {
		return 0
	}
	slices.Sort(rtts)
	return roundtrip.Allowance(rtts[len(rtts)/2])
}

// choose returns the server in use, or the zero server if none has been ready yet.
func (v view) choose(p *plan) server {
	var cur server
	if i := slices.IndexFunc(v.servers, func(s server) bool { return s.addr == v.current }); i >= 0 {
		cur = v.servers[i]
	}
	if cur.cond.usable() {
		best, ok := v.best(func(s server) bool {
			settled := s.cond == Ready && s.good.Sub(s.since) >= settle*v.Interval
			return s.addr == cur.addr || s.cond.usable() && (settled || cur.retired)
		})
		// Nothing presses, so the move waits for the better server's next answer.
		if ok && best.suspect.IsZero() && v.now.Sub(best.goodAt) < v.Interval {
			return best
		}
		return cur
	}
	next, ok := v.best(func(s server) bool { return relieves(s, cur) })
	if !ok {
		return cur
	}
	var from time.Time
	if hope, _ := v.best(func(s server) bool { return s.cond.usable() }); hope.addr != next.addr {
		from = cur.suspect.Add(margin)
	}
	if cur.cond == Stuck && v.kind == APIServer {
		// During an election all servers hang, and then all answer at nearly the same time.
		from = next.goodAt.Add(margin)
	}
	if v.now.Before(from) {
		p.wakeBy(from)
		return cur
	}
	return next
}

// relieves says whether s may take the clients of a server that has failed.
func relieves(s, failed server) bool {
	return s.cond.usable() && s.suspect.IsZero() && !s.good.Before(failed.suspect) &&
		(failed.cond != Overloaded || s.cond == Ready)
}

// best is the first of rank.
func (v view) best(fit func(server) bool) (server, bool) {
	if all := v.rank(fit); len(all) > 0 {
		return all[0], true
	}
	return server{}, false
}

// rank sorts the listed servers that fit: the nearest class first, and each class by a rendezvous
// hash, which spreads the machines evenly without any state.
func (v view) rank(fit func(server) bool) []server {
	rest := slices.DeleteFunc(slices.Clone(v.servers), func(s server) bool {
		return s.retired || !fit(s)
	})
	var all []server
	for len(rest) > 0 {
		first, most := -1, uint64(0)
		for i, s := range rest {
			if slices.ContainsFunc(rest, func(o server) bool { return o.nearer(s.distance) }) {
				continue
			}
			if w := weight(v.name, s.addr); first < 0 || w > most {
				first, most = i, w
			}
		}
		all = append(all, rest[first])
		rest = slices.Delete(rest, first, first+1)
	}
	return all
}

func weight(name, addr string) uint64 {
	sum := sha256.Sum256([]byte(name + "\x00" + addr))
	return binary.BigEndian.Uint64(sum[:])
}

// nearer says whether d is in a nearer class than o. This machine is a class of its own, so that
// a control-plane node uses its own server.
func (d distance) nearer(o distance) bool {
	switch {
	case !d.measured || !o.measured:
		return d.measured
	case d.local || o.local:
		return !o.local
	}
	return o.rtt > max(d.rtt+sameSite, 2*d.rtt)
}

// order lists what a new client tries.
func (v view) order(cur server) []string {
	var all []string
	add := func(conds ...Condition) {
		for _, s := range v.rank(func(s server) bool { return slices.Contains(conds, s.cond) }) {
			if !slices.Contains(all, s.addr) {
				all = append(all, s.addr)
			}
		}
	}
	if v.kind == Etcd {
		if cur.cond.usable() || cur.cond == Overloaded {
			all = append(all, cur.addr)
			add(Ready, Slow)
		} else if _, hope := v.best(func(s server) bool { return s.cond.usable() }); !hope {
			for _, s := range v.rank(server.mayServe) {
				// A member that starts opens its client port before its other ports.
				if s.cond != Refused || v.now.Sub(s.unjudgedAt) >= startsWithin {
					all = append(all, s.addr)
				}
			}
		}
		return all
	}
	// Unreachable servers are left out, because a dial to them would keep a kubelet waiting.
	accepting := []Condition{Overloaded, Stuck, Failing, Denied, Unknown}
	if cur.cond.usable() || slices.Contains(accepting, cur.cond) {
		all = append(all, cur.addr)
	}
	add(Ready, Slow)
	add(accepting...)
	if !cur.cond.usable() {
		add(Ending, Refused, Wrong)
	}
	return all
}

// move decides about established connections.
func (v view) move(p *plan, cur server) {
	for _, s := range v.servers {
		switch {
		case s.cond == Unknown || s.draining && s.cond != Foreign:
		case s.cond.usable():
			if v.HomeAfter > 0 && s.conns > 0 && s.addr != cur.addr && cur.cond == Ready &&
				cur.suspect.IsZero() && (s.retired || cur.nearer(s.distance)) &&
				v.now.Sub(cur.since) >= v.HomeAfter {
				p.home = append(p.home, s.addr)
			}
		case relieves(cur, s), s.cond == Foreign, v.kind == Etcd && s.cond != Overloaded && !s.mayServe():
			p.close = append(p.close, s.addr)
		}
	}
	p.order = slices.DeleteFunc(p.order, func(a string) bool { return slices.Contains(p.close, a) })
}

// schedule says which probes are due. An interval counts from the end of the last probe, because
// an apiserver answers from its cache if it is asked again within a second.
func (v view) schedule(p *plan) {
	inUse := func(s server) bool { return s.addr == p.current || s.conns > 0 }
	var alarm time.Time
	for _, s := range v.servers {
		if inUse(s) && s.suspect.After(alarm) {
			alarm = s.suspect
		}
	}
	for _, s := range v.servers {
		each := rarely * v.Interval
		switch {
		case s.pending:
			continue
		case s.asked.IsZero(), s.asked.Before(alarm) && s.suspect.Before(alarm):
			each = 0
		case s.doubted, v.kind == Etcd && !p.ready && !s.unjudged && s.cond != Foreign:
			each = holdInterval
		case inUse(s), !p.ready, !alarm.IsZero(), s.cond == Unknown:
			each = v.Interval
		}
		if due := s.ended.Add(each); due.After(v.now) {
			p.wakeBy(due)
		} else {
			p.probe = append(p.probe, s.addr)
		}
	}
}
