package endpoints

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

var schedules = flag.Int("schedules", 70, "how many random schedules TestRandomSchedules runs")

// Requests of the publishers interleave at random while machines, servers and publishers fail and
// apiservers change their flag. world.checkedWrite checks each write. Then the faults stay as they
// are: the publishers must come to the right Service, and fall silent.
func TestRandomSchedules(t *testing.T) {
	layouts := []string{"a b c*", "a b", "a b c", "a1:a a2:a b1:b b2:b c*", "a b c:a*", "a:z b:z c:z", "a b: c:*"}
	for seed := range *schedules {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			rnd := rand.New(rand.NewPCG(uint64(seed), 0))
			w := newWorld(t, []string{"IPv4", "IPv6"}[rnd.IntN(2)], strings.Fields(layouts[seed%len(layouts)])...)
			w.racing = true
			port := []int{6443, 6443, 7443}[rnd.IntN(3)]
			for _, m := range w.machines {
				m.cfg.Port = port
				m.reconciles = true
			}
			w.machines[0].cfg.Zones = manyZones([]int{0, 1, 9}[rnd.IntN(3)])
			w.run(3 * second)
			for range 400 {
				if rnd.IntN(10) == 0 {
					w.disturb(rnd)
				}
				w.shuffle(rnd)
			}
			w.frozen = false
			for _, m := range w.machines {
				m.stopped = false
				m.noAPI = false
				w.restart(m, false)
			}
			survivor := w.machines[rnd.IntN(len(w.machines))]
			survivor.down = false
			survivor.serverDown = false
			w.logf("no more faults")
			for range 400 {
				w.shuffle(rnd)
			}
			w.isRight()
			// Only a proxy whose apiserver is down needs a heartbeat.
			if !slices.ContainsFunc(w.machines, func(m *machine) bool { return w.serves(m) && !m.up() }) {
				w.writesNothingFor(40 * second)
			}
		})
	}
}

// shuffle is one tick with a random order of requests. Some rounds end early, as after an error.
func (w *world) shuffle(rnd *rand.Rand) {
	w.pass()
	for range rnd.IntN(3 * len(w.machines)) {
		m := w.machines[rnd.IntN(len(w.machines))]
		w.step(m)
		if rnd.IntN(20) == 0 {
			m.pending = nil
		}
	}
}

func (w *world) disturb(rnd *rand.Rand) {
	m := w.machines[rnd.IntN(len(w.machines))]
	switch rnd.IntN(9) {
	case 0:
		m.down = !m.down
	case 1, 2:
		m.serverDown = !m.serverDown
	case 3: // all others at once
		for _, o := range w.machines {
			o.serverDown = o != m
		}
	case 4:
		m.stopped = !m.stopped
	case 5:
		m.noAPI = !m.noAPI
	case 6:
		w.restart(m, rnd.IntN(3) == 0)
	case 7:
		w.frozen = rnd.IntN(4) == 0
	case 8:
		m.down = false
		m.serverDown = false
		m.stopped = false
		m.noAPI = false
	}
	w.logf("%s: down %v, server down %v, stopped %v, blind %v; frozen %v",
		m.cfg.Node, m.down, m.serverDown, m.stopped, m.noAPI, w.frozen)
}

// isRight compares where pods are sent with which servers work.
func (w *world) isRight() {
	w.Helper()
	var working []string
	for _, m := range w.machines {
		if w.serves(m) {
			working = append(working, m.cfg.Node)
		}
		if got := w.slices[sliceName(m.cfg.Node)].ready(); got != w.serves(m) {
			w.Fatalf("%s: the slice of %s is ready: %v", w.picture(), m.cfg.Node, got)
		}
	}
	w.defaultObjectsName(working...)
	roomy := len(w.machines[0].cfg.Zones)+len(w.machines) <= maxHints
	for _, m := range w.machines {
		got := w.route(m.zone)
		local := w.addresses(func(o *machine) bool { return w.serves(o) && o.zone == m.zone && !o.cfg.Fallback })
		witness := w.addresses(func(o *machine) bool { return w.serves(o) && o.cfg.Fallback })
		switch {
		case m.zone == "":
		case len(local) > 0 && !slices.Equal(got, local),
			len(local) == 0 && roomy && (len(got) != 1 || len(witness) > 0 && !slices.Equal(got, witness)):
			w.Fatalf("%s: zone %s goes to %v", w.picture(), m.zone, got)
		}
	}
}
