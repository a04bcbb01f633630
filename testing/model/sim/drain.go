package sim

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"time"

	"twok/arbiter"
	"twok/internal/pair/failover"
)

// pauseTimer is the record's pause as an agent has read it first.
type pauseTimer struct {
	lasts int64
	since int
}

// over says whether the pause has lasted its ticks, each a millisecond of the record.
func (h *pauseTimer) over(rec *arbiter.Record, now int) bool {
	if rec.PauseFor != h.lasts {
		*h = pauseTimer{rec.PauseFor, now}
	}
	return h.lasts != 0 && now-h.since >= int(h.lasts)
}

// maintain is an operator's command of planned maintenance (internal/pair/maintain).
func (w *world) maintain(edit func(arbiter.Record, failover.Stamp) arbiter.Record) {
	g := &w.reg
	if g.ver == 0 {
		return
	}
	w.nonce++
	next := edit(g.rec, failover.Stamp{Nonce: "n" + strconv.FormatUint(w.nonce, 10), Now: int64(w.now+1) * 100})
	if _, err := arbiter.Encode(next); err != nil {
		w.violation("the command's record cannot be encoded: %v", err)
		return
	}
	g.swap(g.version(), next)
	w.logf("record: drain %v, %x leaves, pause %v", g.rec.Drain, g.rec.Leaving, g.rec.Pause)
}

// leave is twok drain for site i, as far as the command does not refuse it.
func (w *world) leave(i int) {
	if r := &w.reg.rec; w.reg.ver != 0 && !r.Drain && !r.Pause && r.WholeGeneration == r.Generation && slices.Contains(r.WholeMembers[:], w.sites[i].disk.id) {
		w.maintain(func(r arbiter.Record, st failover.Stamp) arbiter.Record {
			return failover.Leave(r, w.sites[i].disk.id, "", st)
		})
	}
}

// undrain is twok undrain, which waits while the member is being removed.
func (w *world) undrain() {
	if r := &w.reg.rec; w.undrains && !(r.Drain && r.Leaving != 0 && r.Confirmed.Index == 0) {
		w.undrains = false
		if r.Drain || r.Leaving != 0 {
			w.drained += map[bool]int{true: 1}[r.Drain]
			w.maintain(failover.Undrain)
		}
	}
}

func pauseFor(ticks int) func(arbiter.Record, failover.Stamp) arbiter.Record {
	return func(r arbiter.Record, st failover.Stamp) arbiter.Record {
		return failover.Pause(r, time.Duration(ticks)*time.Millisecond, "", st)
	}
}

// drawDrains is draw with drains and pauses, from a stream of their own: the schedules of draw stay
// what they are.
func drawDrains(seed uint64, steps int) schedule {
	s := draw(seed, steps)
	r := rand.New(rand.NewPCG(seed, 0xd4a1))
	for range 1 + r.IntN(4) {
		t := r.IntN(steps)
		switch r.IntN(6) {
		case 0:
			s.events = append(s.events, event{t, "forbid", []int{1 + r.IntN(60)}})
		case 1:
			s.events = append(s.events, event{t, "undrain", nil})
		default:
			s.events = append(s.events, event{t, "leave", []int{two(r)}})
		}
	}
	s.events = append(s.events, event{steps - 1, "undrain", nil})
	slices.SortStableFunc(s.events, func(a, b event) int { return a.at - b.at })
	return s
}
