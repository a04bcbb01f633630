package sim

import (
	"math/rand/v2"

	"twok/internal/etcd/membership"
	"twok/internal/pair/failover"
)

// This file has an etcd that works through its log for long after each start (P7).

// committedAlone says whether the saved commit leaves this member the only voter, with no change
// behind it but a learner's addition.
func (s *site) committedAlone() bool {
	d := s.disk
	members, removed := d.db.members, d.db.removed
	ents, _ := d.after(min(d.db.ci, d.hs.commit))
	for _, e := range ents {
		c, ok := s.w.changeOf(e)
		switch {
		case ok && e.GetIndex() > d.hs.commit && c.Kind != failover.ChangeAddLearner:
			return false
		case ok && e.GetIndex() > d.db.ci:
			accept(&members, &removed, c)
		}
	}
	v := membership.VotersOf(members)
	return v.Count == 1 && v.IDs[0] == d.id
}

// checkLeftToWork checks that a survivor is not stopped in its replay, which it would begin again.
// The core reads the WAL beside each etcd that it has seen. So what etcd commits after its start
// does not count.
func (a *agent) checkLeftToWork(act *failover.Action) {
	s := a.s
	impatient := act.For == failover.ToStopForClaim
	seen := a.st.Obs.StartID == a.inc()
	if impatient && seen && s.n != nil && s.n.busyTo > s.w.now && s.n.startedAlone {
		s.w.violation("%s stops a survivor that is applying its log", s.name)
	}
}

// drawSlowStarts is a schedule with cuts, in which starts take longer than a claim waits.
func drawSlowStarts(seed uint64, steps int) schedule {
	s := []func(uint64, int) schedule{draw, drawSwift, drawLive}[seed%3](seed, steps)
	r := rand.New(rand.NewPCG(seed, 0x2007))
	for range 1 + r.IntN(2) {
		at, ticks := r.IntN(steps/2), 20+r.IntN(80)
		s.events = append(s.events, event{at, "slowstart", []int{0, ticks}},
			event{at, "slowstart", []int{1, ticks}}, event{at + r.IntN(20), "cut", nil})
	}
	return s.sorted()
}
