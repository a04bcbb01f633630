package endpoints

import (
	"strings"
	"testing"
	"time"

	"twok/internal/daemon"
	"twok/internal/suspicion"
)

func TestDeadNodeIsWithdrawnSoon(t *testing.T) {
	for machines, want := range map[string]string{
		"a b c*": "a=a !b=b c=c,b", "a b": "a=a,b !b=b", "a b c d e": "a=a,b !b=b c=c d=d e=e",
	} {
		w := settled(t, strings.Fields(machines)...)
		w.at("b").down = true
		w.run(5 * second)
		w.shows(want)
		w.writesNothingFor(time.Minute)
	}
}

// Nobody reaches the API until the takeover, however long that takes.
func TestDeadNodeOfAPair(t *testing.T) {
	w := settled(t, "a", "b")
	w.at("b").down = true
	w.at("a").serverDown = true
	w.run(20 * second)
	w.at("a").serverDown = false
	w.run(5 * second)
	w.shows("a=a,b !b=b")
}

func TestLivingNodeIsNotWithdrawn(t *testing.T) {
	for name, fault := range map[string]func(*world){
		"a partial partition": func(w *world) { w.cut("a", "b") },
		"and its publisher has ended": func(w *world) {
			w.cut("a", "b")
			w.at("b").stopped = true
		},
		"no other node reaches it": func(w *world) {
			w.cut("a", "b")
			w.cut("c", "b")
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := settled(t, "a", "b", "c*")
			fault(w)
			for range 40 {
				w.run(tick)
				w.shows("a=a b=b c=c")
			}
			w.writesNothingFor(5 * time.Minute)
		})
	}
}

func TestNodeDiesDuringAPartialPartition(t *testing.T) {
	w := settled(t, "a", "b", "c*")
	w.cut("a", "b")
	w.run(time.Minute)
	w.at("b").down = true
	w.run(5 * second)
	w.shows("a=a !b=b c=c,b")
}

func TestNewPortIsConfirmedFirst(t *testing.T) {
	w := settled(t, "a", "b", "c*")
	ports := func(want int) {
		t.Helper()
		for _, s := range w.inService() {
			if s.Ports[0].Port != want || !s.ready() {
				t.Fatalf("%+v, want the port %d", s, want)
			}
		}
	}
	w.firewall = true
	for _, m := range w.machines {
		m.cfg.Port = 7445
	}
	w.run(10 * second)
	w.writesNothingFor(time.Minute)
	ports(6443)
	if codesOf(w.at("a").last.problems) != "port-unconfirmed" {
		t.Errorf("a says %v", w.at("a").last.problems)
	}
	w.firewall = false
	w.run(10 * second)
	ports(7445)
	w.writesNothingFor(time.Minute)
}

func TestOnlyNodeNeedsNoConfirmation(t *testing.T) {
	w := newWorld(t, "IPv4", "a")
	w.at("a").cfg.Port = 7445
	w.run(10 * second)
	if w.slices["kubernetes-a"].Ports[0].Port != 7445 {
		t.Error(w.slices)
	}
}

func TestEmptyServiceIsAProblem(t *testing.T) {
	w := newWorld(t, "IPv4", "a", "b")
	w.remove(serviceName)
	w.starved = nil
	m := w.at("a")
	m.health = m.health.after(probeResult{target: target(m, 6443), state: Ready})
	for mode, want := range map[daemon.Mode]string{daemon.Observe: "service-empty", daemon.Enforce: ""} {
		m.cfg.Mode = mode
		if p, _ := decide(m.cfg, history{}, w.view(m)); codesOf(p.problems) != want {
			t.Errorf("%s: %v", mode, p.problems)
		}
	}
}

// The apiserver stops first, and the publisher a moment later.
func TestNodeThatShutsDownDoesNotAnswer(t *testing.T) {
	for delay := range 8 {
		w := settled(t, "a", "b", "c*")
		w.run(time.Duration(delay%4) * tick)
		w.at("b").serverDown = true
		w.run(time.Duration(4+delay/4) * tick)
		w.at("b").down = true
		w.run(5 * second)
		w.shows("a=a !b=b c=c,b")
	}
}

func TestLastReadySliceLeavesADeadPort(t *testing.T) {
	w := settled(t, "a", "b")
	w.at("a").cfg.Port = 7445
	w.run(10 * second)
	w.at("b").down = true
	w.run(10 * second)
	w.closedPort = 7445
	w.at("a").cfg.Port = 7446
	w.run(10 * second)
	if w.slices["kubernetes-a"].Ports[0].Port != 7446 {
		t.Error(w.slices)
	}
}

// One missed probe asks for an answer. Only the second one lets silence count.
func TestOneMissedProbeWithdrawsNothing(t *testing.T) {
	w := settled(t, "a", "b")
	a, b := w.at("a"), w.at("b")
	b.stopped = true
	a.reachability[target(b, 6443)] = suspicion.Reachability{EverReached: true, Misses: 1}
	asked := false
	for range 40 {
		w.now = w.now.Add(tick)
		var p plan
		p, a.history = decide(a.cfg, a.history, w.view(a))
		for _, x := range p.writes {
			asked = w.write(x)
		}
		w.shows("a=a b=b")
	}
	if !asked {
		t.Error("a has not asked b for an answer")
	}
}
