package sim

import (
	"math/rand/v2"
	"slices"

	"twok/internal/failover"
)

// replaceDisk gives a machine that lost its disk a new one. The agent starts without its memory and
// keeps etcd from starting. No rule helps where the other member lacks something that was
// acknowledged, or is a learner: such a disk stays. So does one that etcd may start on, since there is
// no record yet.
func (w *world) replaceDisk(s *site) {
	o := w.sites[1-s.i]
	last, _ := o.disk.last()
	m, ok := o.disk.db.member(o.disk.id)
	if !ok || m.Learner || last < w.lines[0].top.index ||
		w.reg.ver == 0 || len(w.lines) > 1 || w.third != 0 {
		return
	}
	armed, _ := o.a.st.Armed()
	w.stranded = w.stranded || !armed && w.reg.rec.Survivor.ID != o.disk.id
	w.replaced = append(w.replaced, s.disk.id)
	w.power(s)
	s.disk = &disk{}
	s.a.own, s.a.seen = failover.Own{}, map[string]uint64{}
	s.a.home = true // etcd's flags name the URLs
}

// updateLearner is a script's member update of a learner, to the URLs that it has. The model keeps
// the whole log then: a change that has left it is not seen (failover.Data.VoteMayNotCount).
func (w *world) updateLearner() {
	n := w.leader()
	if n == nil || n.applied != n.commit || w.cfg.snapCount != 1<<30 {
		return
	}
	for _, m := range n.state.members {
		if m.Learner {
			c := failover.ConfChange{Kind: failover.ChangeUpdate, ID: m.ID, PeerURLs: m.PeerURLs}
			n.propose(payload{kind: payConf, conf: c})
			w.pump(n.s)
			return
		}
	}
}

// drawReplaced is draw with replaced disks and updated learners, from a stream of their own: the
// schedules of draw stay what they are.
func drawReplaced(seed uint64, steps int) schedule {
	s := draw(seed, steps)
	r := rand.New(rand.NewPCG(seed, 0xb1a4c))
	if seed%2 == 0 {
		for range 1 + r.IntN(2) {
			s.events = append(s.events, event{r.IntN(steps), "blank", []int{two(r)}})
		}
	} else {
		for at := 0; at < steps; at += 1 + r.IntN(4) { // a learner is there for a moment only
			s.events = append(s.events, event{at, "update", nil})
		}
		if seed%4 == 1 {
			s.events = append(s.events, drawOrder(r, r.IntN(steps*3/4))...)
		}
	}
	s.events = slices.DeleteFunc(s.events, func(e event) bool {
		return e.verb == "third" || e.verb == "remove"
	})
	slices.SortStableFunc(s.events, func(a, b event) int { return a.at - b.at })
	return s
}
