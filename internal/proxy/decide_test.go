package proxy

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"
)

// The time of the views below, and that of a failure shortly before.
const now, failure = time.Hour, time.Hour - 500*ms

// up is an upstream at a round trip of so many milliseconds. It has always been ready, and has last
// answered some time ago.
func up(addr string, rtt int, ago time.Duration, edits ...func(*upstreamState)) upstreamState {
	last := at(now - ago)
	s := upstreamState{addr: addr, health: health{
		state: Ready, usableSince: epoch, lastOKStart: last, lastOKEnd: last, probeStart: last, probeEnd: last,
		distance: distance{measured: true, rtt: time.Duration(rtt) * ms},
	}}
	for _, edit := range edits {
		edit(&s)
	}
	return s
}

const fresh, stale = 200 * ms, 5 * time.Second

func down(state HealthState) func(*upstreamState) {
	return func(s *upstreamState) {
		s.state = state
		s.suspectSince = at(failure)
		s.shuttingDown = state == Ending
		s.pending = true
	}
}

func used(s *upstreamState)    { s.conns = 1 }
func removed(s *upstreamState) { s.removed = true }

func readyFor(d time.Duration) func(*upstreamState) {
	return func(s *upstreamState) { s.usableSince = at(now - d) }
}

func viewOf(kind Kind, current string, states ...upstreamState) view {
	return view{now: at(now), started: epoch, kind: kind, nodeName: "node", Timing: Defaults().Timing,
		current: current, states: states}
}

func (p plan) String() string {
	var words []string
	for _, part := range []struct {
		name string
		list []string
	}{{"order", p.order}, {"close", p.close}, {"home", p.failback}, {"probe", p.probe}} {
		if len(part.list) > 0 {
			words = append(words, part.name+" "+strings.Join(part.list, ""))
		}
	}
	return strings.Join(words, ", ")
}

func TestDecide(t *testing.T) {
	a := func(state HealthState) upstreamState { return up("a", 1, stale, used, down(state)) }
	b, c := up("b", 10, fresh), up("c", 30, fresh)
	api := func(current string, s ...upstreamState) view { return viewOf(APIServer, current, s...) }
	etcd := func(current string, s ...upstreamState) view { return viewOf(Etcd, current, s...) }
	noFailback := api("a", up("a", 1, fresh), up("b", 10, fresh, used))
	noFailback.HomeAfter = 0
	for _, x := range []struct {
		name string
		view view
		want string
	}{
		{"the nearest", api("", c, b, up("a", 1, fresh)), "order abc"},
		{"this machine is nearer than its neighbour", api("", up("a", 0, fresh),
			up("b", 1, fresh, func(s *upstreamState) { s.local = true })), "order ba"},
		{"only the server in use is probed each second",
			api("a", up("a", 1, time.Second), up("b", 10, stale), up("c", 30, 10*time.Second)),
			"order abc, probe ac"},
		{"a first hang probes the others", api("a", a(Ready), up("b", 10, stale), up("c", 30, stale)),
			"order abc, probe bc"},
		{"an old answer is not enough", api("a", a(Stuck), up("b", 10, stale)), "order ab, probe b"},
		{"the nearer one has not answered since", api("a", a(Stuck), up("b", 10, stale), c),
			"order cb, close a, probe b"},
		{"the other one hangs too", api("a", a(Stuck), up("b", 10, fresh, down(Ready))), "order ab"},
		{"an election has just ended", api("a", a(Stuck), up("b", 10, 10*ms)), "order ab"},
		{"a failure", api("a", a(Failing), b, c), "order bc, close a"},
		{"401", api("a", a(Denied), b), "order b, close a"},
		{"shutdown", api("a", a(Ending), b), "order b"},
		{"slow", api("a", a(Slow), b), "order ab"},
		{"overloaded beside a prompt one", api("a", a(Overloaded), b), "order b, close a"},
		{"overloaded beside a slow one",
			api("a", a(Overloaded), up("b", 10, fresh, func(s *upstreamState) { s.state = Slow })), "order ab"},
		{"no apiserver is ready", api("a", a(Refused), up("b", 10, stale, down(Unreachable)),
			up("c", 30, stale, used, down(Denied))), "order ca"},
		{"no etcd is ready", etcd("a", a(Stuck), up("b", 10, stale, down(Stuck))), "close ab"},
		{"etcd is not probed quickly while one member serves", etcd("a", a(Stuck), b, up("c", 30, fresh,
			down(Failing), func(s *upstreamState) { s.pending = false })), "order b, close ac"},
		{"an old answer of etcd", etcd("a", a(Stuck), up("b", 10, stale)), "close a, probe b"},
		{"holding", etcd("a", a(Stuck), up("b", 10, 100*ms, down(Refused),
			func(s *upstreamState) { s.pending = false })), "close ab, probe b"},
		{"etcd is overloaded", etcd("a", a(Overloaded), up("b", 10, stale, down(Slow))), "order ab"},
		{"a cached 200 brings nobody back",
			api("b", up("a", 1, fresh, readyFor(2*time.Second)), up("b", 10, fresh, used)), "order ba"},
		{"new clients go back first",
			api("b", up("a", 1, fresh, readyFor(time.Minute)), up("b", 10, fresh, used)), "order ab"},
		{"but not on an old answer", api("b", up("a", 1, stale), up("b", 10, fresh)), "order ba"},
		{"home", api("a", up("a", 1, fresh), up("b", 10, fresh, used)), "order ab, home b"},
		{"home is off", noFailback, "order ab"},
		{"a server that is no longer listed",
			api("a", up("a", 1, fresh, used, removed), b), "order b, home a"},
	} {
		if got := decide(x.view).String(); got != x.want {
			t.Errorf("%s: %q, want %q", x.name, got, x.want)
		}
	}
}

func TestFirstClientsWaitForTheFirstProbes(t *testing.T) {
	v := viewOf(APIServer, "", upstreamState{addr: "a", health: health{state: Unknown}}, up("b", 10, 0))
	v.started = v.now.Add(-startWait / 2)
	if p := decide(v); !p.starting || len(p.order) > 0 || p.wake.After(v.started.Add(startWait)) {
		t.Errorf("while a has not answered: %+v", p)
	}
	v.started = v.now.Add(-startWait)
	if p := decide(v); p.starting || p.current != "b" {
		t.Errorf("after the wait: %+v", p)
	}
}

// Machines spread evenly over one site, and only those of a lost upstream move.
func TestSpread(t *testing.T) {
	v := viewOf(APIServer, "", up("a", 1, 0), up("b", 2, 0), up("c", 3, 0), up("far", 4, 0))
	without := viewOf(APIServer, "", v.states[:2]...)
	count := map[string]int{}
	for i := range 3000 {
		v.nodeName = fmt.Sprint("node-", i)
		without.nodeName = v.nodeName
		chosen := decide(v).current
		count[chosen]++
		if chosen != "c" && decide(without).current != chosen {
			t.Fatalf("%s leaves %s when c is lost", v.nodeName, chosen)
		}
		if back := v; chosen != "a" {
			back.states = slices.Clone(v.states)
			back.current = "a"
			back.states[0].conns = 1
			if p := decide(back); len(p.failback) > 0 {
				t.Fatalf("%s moves connections within its site: %v", v.nodeName, p)
			}
		}
	}
	if min(count["a"], count["b"], count["c"]) < 900 || count["far"] > 0 {
		t.Errorf("3000 machines chose %v", count)
	}
}

// Random probe results go through observe and decide. Each plan keeps the promises of doc.go, and a
// world in which one upstream stays well ends with its clients there.
func TestRandomHistories(t *testing.T) {
	results := []HealthState{Ready, Ready, Ready, Ready, "", "", Failing, Refused, Ending, Denied, Unreachable}
	switches := 0
	for seed := range uint64(300) {
		r := rand.New(rand.NewPCG(seed, 1))
		v := viewOf([]Kind{APIServer, Etcd}[seed%2], "")
		for i := range 2 + r.IntN(4) {
			v.states = append(v.states, upstreamState{addr: fmt.Sprint(i), health: health{state: Unknown}})
		}
		fate, lag := make([]HealthState, len(v.states)), make([]time.Duration, len(v.states))
		var p plan
		const steps, calm = 1500, 1200
		for step := range steps {
			v.now = v.now.Add(tick)
			for i := range v.states {
				s := &v.states[i]
				if step >= calm {
					fate[i] = map[bool]HealthState{true: Ready, false: Failing}[i == 0]
				} else if r.IntN(40) == 0 {
					fate[i] = results[r.IntN(len(results))]
					lag[i] = time.Duration(r.IntN(3)*r.IntN(300)) * ms
				}
				if waited := v.now.Sub(s.probeStart); s.pending && (fate[i] != "" || waited >= suspectAfter) {
					s.health = observe(s.health, probeResult{
						began: s.probeStart, at: v.now, waited: waited, state: fate[i], livezLatency: lag[i],
						final: fate[i] != "" || waited >= probeTimeout, livezAnswered: lag[i] > 0,
						distance: distance{measured: true, rtt: time.Duration(i%3*5) * ms},
					}, v.kind, v.Timing)
				}
			}
			p = decide(v)
			if err := violation(v, p); err != "" {
				t.Fatalf("seed %d, step %d: %s\n%+v\n%v", seed, step, err, v, p)
			}
			if p.current != v.current {
				switches++
			}
			v.current = p.current
			for i := range v.states {
				s := &v.states[i]
				if slices.Contains(p.probe, s.addr) {
					s.pending = true
					s.probeStart = v.now
				}
				if slices.Contains(p.close, s.addr) {
					s.conns = 0
				} else if len(p.order) > 0 && p.order[0] == s.addr {
					s.conns = 1
				}
			}
		}
		elsewhere := slices.ContainsFunc(v.states[1:], func(s upstreamState) bool { return s.conns > 0 })
		if p.current != "0" || !p.ready || elsewhere {
			t.Fatalf("seed %d: the clients are not at the only ready server\n%+v\n%v", seed, v, p)
		}
	}
	if switches < 1000 {
		t.Errorf("only %d switches were seen", switches)
	}
}

// violation names the invariant that a plan breaks.
func violation(v view, p plan) string {
	of := map[string]upstreamState{}
	for _, s := range v.states {
		of[s.addr] = s
	}
	old, cur := of[v.current], of[p.current]
	switch {
	case !p.wake.After(v.now):
		return "the loop would spin"
	case p.current != v.current && !cur.state.usable():
		return "a switch to a server that is not ready"
	case p.current != v.current && !old.state.usable() && cur.lastOKStart.Before(old.suspectSince):
		return "a switch to a server that has not answered since the failure"
	case v.kind == APIServer && len(p.close) > 0 && !p.ready:
		return "connections are closed while no apiserver is ready"
	}
	for _, s := range v.states {
		closed, tried := slices.Contains(p.close, s.addr), slices.Contains(p.order, s.addr)
		switch {
		case closed && (s.state.usable() || s.shuttingDown || tried):
			return "closed: " + s.addr
		case tried && v.kind == Etcd && !s.state.usable() && s.state != Overloaded:
			return "clients go to a member without a quorum"
		case tried && (s.state == Unreachable || p.ready && s.state == Ending):
			return "tried: " + s.addr
		case !tried && v.kind == APIServer && !p.ready && !p.starting && s.state != Unreachable:
			return "an apiserver that may accept is not tried"
		case s.pending && slices.Contains(p.probe, s.addr):
			return "two probes at once"
		}
	}
	return ""
}

func TestStartWaitsLongerForDistantServers(t *testing.T) {
	unknown := func(s *upstreamState) { s.state = Unknown }
	v := viewOf(Etcd, "", up("a", 200, 0, unknown), up("b", 200, 0), up("c", 200, 0, unknown))
	v.started = v.now.Add(-startWait)
	if p := decide(v); !p.starting {
		t.Errorf("%s is chosen before the others could answer", p.current)
	}
	v.started = v.now.Add(-maxStartWait)
	if p := decide(v); p.current != "b" {
		t.Errorf("%+v", p)
	}
}

func TestAllowanceFollowsTheNearestMajority(t *testing.T) {
	for _, c := range []struct {
		name   string
		states []upstreamState
		want   time.Duration
	}{
		{"none has been reached", []upstreamState{{}, {}}, 0},
		{"a distant witness", []upstreamState{up("a", 0, 0), up("b", 1, 0), up("c", 200, 0)}, 24 * ms},
		{"three cities", []upstreamState{up("a", 20, 0), up("b", 0, 0), up("c", 43, 0)}, 480 * ms},
		{"a distant pair", []upstreamState{up("a", 0, 0), up("b", 200, 0)}, 2700 * ms},
		{"one of three is down", []upstreamState{up("a", 0, 0), up("b", 200, 0), {}}, 2700 * ms},
	} {
		if got := allowance(c.states); got != c.want {
			t.Errorf("%s: %v, want %v", c.name, got, c.want)
		}
	}
}
