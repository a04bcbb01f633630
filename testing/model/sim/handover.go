package sim

import (
	"math/rand/v2"
	"slices"

	"twok/arbiter"
	"twok/internal/pair/failover"
)

// handOverTimeout is how many ticks an agent waits for its removal.
const handOverTimeout = 30

// leaving is a planned stop of a site that is under way (P24).
type leaving struct {
	until int // the agent stops then, handed over or not; zero: it is not stopping
	down  int // ticks until the site starts again

	removed bool // the other member's list has lacked this one
	halted  bool // the core has had that etcd ended
}

// handOver tells the agent to stop, and to stay down for so many ticks. It gives the order, or
// declines the other member's, as internal/pair/maintain does.
func (a *agent) handOver(down int) {
	w, rec, self := a.s.w, &a.s.w.reg.rec, a.s.disk.id
	if !a.up || a.leaving.until != 0 {
		return
	}
	a.leaving = leaving{until: w.now + 1, down: down}
	armed, _ := a.st.Armed()
	switch {
	case !armed || a.arb != arbUp || w.reg.ver == 0 || rec.Drain || rec.Pause:
	case rec.HandOver && rec.Leaving != self:
		w.maintain(func(r arbiter.Record, st failover.Stamp) arbiter.Record {
			return failover.NotDrained(r, "", st)
		})
	case rec.WholeGeneration == rec.Generation && slices.Contains(rec.WholeMembers[:], self):
		a.leaving.until = w.now + handOverTimeout
		w.maintain(func(r arbiter.Record, st failover.Stamp) arbiter.Record {
			return failover.HandOver(r, self, "", st)
		})
	}
}

// leave stops the site once the core has ended the etcd that the other member has removed, or when
// the time is over. An order that nobody has begun stays in the record, as it does when the arbiter is away.
func (a *agent) leave() {
	w, s := a.s.w, a.s
	if !a.up || a.leaving.until == 0 {
		return
	}
	if n := w.client(s.i, 1-s.i); n != nil && !a.leaving.removed {
		_, listed := n.state.member(s.disk.id)
		a.leaving.removed = !listed && w.reg.rec.HandOver
	}
	if !a.leaving.halted && w.now < a.leaving.until {
		return
	}
	if a.leaving.removed {
		w.handed++
	}
	w.logf("%s stops, handed over: %v", s.name, a.leaving.removed)
	s.crash(len(s.disk.pend))
	a.kill()
	s.startAt, a.startAt = w.now+a.leaving.down, w.now+a.leaving.down
}

// haltEtcd is the action Halt, which may end only an etcd that the pair has removed.
func (a *agent) haltEtcd(j *job) bool {
	w := a.s.w
	if !a.leaving.removed {
		w.violation("%s halts an etcd that no hand-over has removed", a.s.name)
	}
	if j.stage == 0 {
		return j.wait(w, 1)
	}
	a.s.crash(-1)
	a.leaving.halted = true
	w.tally.Halts++
	return j.done()
}

// stopOnLoss gives both agents --on-loss stop (P25).
func (w *world) stopOnLoss() {
	w.onLoss = true
	for _, s := range w.sites[:2] {
		s.a.st.P.StopOnLoss = true
	}
}

// drawHandOvers is draw with planned stops of one site or of both, and often with --on-loss stop.
func drawHandOvers(seed uint64, steps int) schedule {
	s := draw(seed, steps)
	r := rand.New(rand.NewPCG(seed, 0x4a2d))
	if r.IntN(3) > 0 {
		s.events = append(s.events, event{0, "onloss", nil})
	}
	for range 1 + r.IntN(4) {
		t, site := r.IntN(steps), two(r)
		s.events = append(s.events, event{t, "handover", []int{site, 1 + r.IntN(60)}})
		if r.IntN(3) == 0 {
			both := min(t+r.IntN(20), steps-1)
			s.events = append(s.events, event{both, "handover", []int{1 - site, 1 + r.IntN(60)}})
		}
	}
	slices.SortStableFunc(s.events, func(a, b event) int { return a.at - b.at })
	return s
}
