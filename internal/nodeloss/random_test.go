package nodeloss

import (
	"flag"
	"fmt"
	"testing"
	"time"
)

var schedules = flag.Int("schedules", 60, "of TestRandomFaults")

func TestRandomFaults(t *testing.T) {
	t.Parallel()
	counts := map[actKind]int{}
	played := 0
	for seed := range uint64(*schedules) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			w := newWorld(seed, []string{"a b", "a b w", "a b c w", "a b c d e"}[seed%4])
			w.sluggish = seed%3 > 0
			w.fence = randomFence
			w.switchOn = func(w *world, node string) (bool, time.Duration) {
				return []program{fails, switchesOn}[w.rand.IntN(2)](w, node)
			}
			if seed%5 > 1 {
				w.PowerOnCommand = "/on"
			}
			for range 14 {
				w.run(w.upTo(20 * time.Second))
				w.randomFault()
			}
			w.calm(t)
			played++
			for kind, times := range w.acts {
				counts[kind] += len(times)
			}
		})
	}
	for kind := range kinds {
		if isRare := kind == noteFalseProof || kind == disconnect; counts[kind] == 0 &&
			!isRare && played >= 60 {
			t.Errorf("no schedule has the act %s", kind)
		}
	}
}

// randomFence never lies, but it may fail and still take effect.
func randomFence(w *world, node string) (bool, time.Duration) {
	m := w.machine(node)
	off := w.upTo(4*time.Second) + tick
	took := off + tick + w.upTo(4*time.Second)
	switch w.rand.IntN(6) {
	case 0:
		return false, w.upTo(w.FenceTimeout)
	case 1:
		off = took + w.upTo(w.FenceTimeout)
	}
	w.after(off, func() { w.powerOff(m) })
	w.after(off+tick+w.upTo(40*time.Second), func() { w.powerOn(m) })
	return off < took, took
}

func (w *world) randomFault() {
	m, other := w.machines[w.rand.IntN(len(w.machines))], w.machines[w.rand.IntN(len(w.machines))]
	lasts := w.upTo(time.Minute)
	switch w.rand.IntN(8) {
	case 0:
		w.powerOff(m)
		w.after(lasts, func() { w.powerOn(m) })
	case 1, 2:
		w.cut(m)
		w.after(lasts, func() {
			m.cutOff = false
			if m.nextRenewal.Before(w.now) && len(m.running) > 0 { // its kubelet backs off
				m.nextRenewal = w.now.Add(w.upTo(7 * time.Second))
			}
		})
	case 3:
		w.blocked[[2]string{m.name, other.name}] = true
	case 4: // a shutdown
		if w.hasAPI(m) {
			w.beat(m, true)
		}
		w.powerOff(m)
		w.after(lasts, func() { w.powerOn(m) })
	case 5:
		m.noAPIServer = true
		m.hangs = w.rand.IntN(3) > 0
		w.after(lasts, func() { m.noAPIServer = false })
		w.after(w.upTo(2*time.Minute), func() { m.hangs = false })
	default:
		for range 3 {
			w.after(w.upTo(30*time.Second), func() { w.startWatcher(m) })
		}
	}
}
