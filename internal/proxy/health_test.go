package proxy

import (
	"testing"
	"time"
)

const ms = time.Millisecond

var epoch = time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)

func at(d time.Duration) time.Time { return epoch.Add(d) }

// ended is a probe that began at a time and came to a result after a while.
func ended(began, took time.Duration, state HealthState) probeResult {
	return probeResult{began: at(began), at: at(began + took), waited: took, final: true, state: state}
}

// hangs is a probe that has no answer yet, while /livez takes lag. Zero is no answer.
func hangs(began, waited, lag time.Duration) probeResult {
	s := probeResult{began: at(began), at: at(began + waited), waited: waited, livezAnswered: lag > 0, livezLatency: lag}
	if lag == 0 {
		s.livezLatency = waited - suspectAfter
	}
	return s
}

func TestObserve(t *testing.T) {
	const s = time.Second
	silent := func(d time.Duration) probeResult {
		x := hangs(s, d+suspectAfter, 0)
		x.silent = d
		return x
	}
	far := ended(0, 2*ms, Ready)
	far.distance = distance{measured: true, rtt: 200 * ms}
	veryFar := far
	veryFar.rtt = 2 * s
	localFailure := ended(s, ms, Unreachable)
	localFailure.localFailure = true
	slow := ended(s, 900*ms, Ready)
	distant := func(x probeResult) probeResult {
		x.allowance = 2700 * ms
		return x
	}
	first := func(x probeResult) probeResult {
		x.newConnection = true
		return x
	}
	for _, c := range []struct {
		name         string
		kind         Kind
		seen         []probeResult // after one prompt 200
		want         HealthState
		shuttingDown bool
	}{
		{"a short hang is nothing", APIServer, []probeResult{hangs(s, 700*ms, 2*ms)}, Ready, false},
		{"a hang beside a prompt livez", APIServer, []probeResult{hangs(s, 750*ms, 2*ms)}, Stuck, false},
		{"slow in both", APIServer, []probeResult{hangs(s, 2*s, 300*ms)}, Slow, false},
		{"ten times as slow as livez", APIServer, []probeResult{hangs(s, 3*s, 300*ms)}, Stuck, false},
		{"slow in both for too long", APIServer, []probeResult{hangs(s, 10*s, 2*s)}, Overloaded, false},
		{"mute for a while", APIServer, []probeResult{hangs(s, 2*s, 0)}, Slow, false},
		{"frozen", APIServer, []probeResult{hangs(s, 3*s, 0)}, Overloaded, false},
		{"mute under load", APIServer, []probeResult{slow, hangs(3*s, 3*s, 0)}, Slow, false},
		{"slow answers raise the timeout", APIServer, []probeResult{slow, hangs(3*s, 3*s, ms)}, Slow, false},
		{"the raised timeout expires", APIServer, []probeResult{slow, hangs(20*s, s, ms)}, Stuck, false},
		{"an outage does not raise the timeout", APIServer,
			[]probeResult{hangs(s, s, ms), ended(s, 3*s, Ready), hangs(5*s, s, ms)}, Stuck, false},
		{"no acknowledgement", APIServer, []probeResult{silent(750 * ms)}, Unreachable, false},
		{"a silent machine is not overloaded", APIServer, []probeResult{veryFar, silent(3 * s)}, Slow, false},
		{"a far server has longer", APIServer, []probeResult{far, silent(750 * ms)}, Slow, false},
		{"a read between distant sites", Etcd, []probeResult{distant(hangs(s, 2*s, ms))}, Ready, false},
		{"the first probe between distant sites", APIServer, []probeResult{first(distant(hangs(s, 4*s, ms)))}, Ready, false},
		{"its answer", Etcd, []probeResult{distant(slow)}, Ready, false},
		{"no quorum between distant sites", Etcd, []probeResult{distant(hangs(s, 3*s, ms))}, Stuck, false},
		{"distance alone does not keep the timeout raised", Etcd, []probeResult{distant(ended(s, 2*s, Ready)),
			distant(ended(10*s, 800*ms, Ready)), distant(hangs(20*s, 3*s, ms))}, Stuck, false},
		{"a 500 from a distant site", Etcd, []probeResult{distant(ended(s, ms, Failing))}, Failing, false},
		{"a distant machine is down", Etcd, []probeResult{far, distant(silent(1150 * ms))}, Unreachable, false},
		{"a 500 counts at once", APIServer, []probeResult{ended(s, ms, Failing)}, Failing, false},
		{"one 500 under load", APIServer, []probeResult{slow, ended(3*s, ms, Failing)}, Slow, false},
		{"only 500 under load", APIServer,
			[]probeResult{slow, ended(3*s, ms, Failing), ended(7*s, ms, Failing)}, Failing, false},
		{"401 under load", APIServer, []probeResult{slow, ended(3*s, ms, Denied)}, Denied, false},
		{"a shortage here", APIServer, []probeResult{localFailure}, Ready, false},
		{"shutdown", APIServer, []probeResult{ended(s, ms, Ending)}, Ending, true},
		{"shutdown without a delay", APIServer,
			[]probeResult{ended(s, ms, Refused), ended(2*s, ms, Refused)}, Refused, true},
		{"a stuck server is ended", APIServer,
			[]probeResult{hangs(s, s, ms), ended(3*s, ms, Refused)}, Refused, false},
		{"shutdown, then no quorum", APIServer,
			[]probeResult{ended(s, ms, Ending), hangs(2*s, s, ms)}, Stuck, false},
		{"etcd does not drain", Etcd, []probeResult{ended(s, ms, Refused)}, Refused, false},
		{"a starting etcd is not overloaded", Etcd,
			[]probeResult{ended(s, ms, Refused), hangs(2*s, 3*s, 0)}, Failing, false},
	} {
		h := health{state: Unknown}
		for _, s := range append([]probeResult{ended(0, 2*ms, Ready)}, c.seen...) {
			h = observe(h, s, c.kind, Defaults().Timing)
		}
		if h.state != c.want || h.shuttingDown != c.shuttingDown {
			t.Errorf("%s: %s, shutting down %v; want %s, %v", c.name, h.state, h.shuttingDown, c.want, c.shuttingDown)
		}
	}
}
