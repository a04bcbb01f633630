package sim

import (
	"math/rand/v2"
	"slices"

	"twok/internal/pair/failover"
)

// replaceDisk gives a machine that lost its disk a new one. The agent starts without its memory and
// keeps etcd from starting. No rule helps where the other member lacks something that was
// acknowledged, or is a learner: such a disk stays. So does one that etcd may start on, since there is
// no record yet.
func (w *world) replaceDisk(s *site) {
	o := w.sites[1-s.i]
	last, _ := o.disk.last()
	m, ok := o.disk.db.member(o.disk.id)
	if !ok || m.Learner || last < w.histories[0].top.index ||
		w.reg.ver == 0 || len(w.histories) > 1 || w.third != 0 {
		return
	}
	armed, _ := o.a.st.Armed()
	w.stranded = w.stranded || !armed && w.reg.rec.Survivor.ID != o.disk.id
	w.replaced = append(w.replaced, s.disk.id)
	w.powerOff(s)
	s.disk = &disk{}
	s.a.own, s.a.seen = failover.Own{}, map[string]uint64{}
	s.a.peerVersion = 0
	s.a.knowsURLs = true // etcd's flags name the URLs
}

// invite is kubeadm join for a site without data: its etcd is told to join, and a learner is added
// for it.
func (w *world) invite() {
	n := w.leader()
	if n == nil || n.s.i > 1 || n.applied != n.commit || len(n.state.members) != 1 {
		return
	}
	if s := w.sites[1-n.s.i]; s.disk.id == 0 {
		s.joins = true
		n.propose(payload{kind: payConf, conf: failover.ConfChange{Kind: failover.ChangeAddLearner,
			ID: w.randomID(), PeerURLs: s.peerURLs()}})
		w.pump(n.s)
	}
}

// drawInvited is draw with a site that is lost or removed by hand, wiped, and added by hand.
func drawInvited(seed uint64, steps int) schedule {
	s := draw(seed, steps)
	s.events = slices.DeleteFunc(s.events, func(e event) bool {
		return e.verb == "third" || e.verb == "remove"
	})
	r := rand.New(rand.NewPCG(seed, 0x101e))
	at, site := r.IntN(steps/2), []int{two(r)}
	if seed%2 == 0 {
		s.events = append(s.events, event{at, "remove", site})
	}
	for at += 10; at < steps; at += 1 + r.IntN(4) {
		if !slices.ContainsFunc(s.events, func(e event) bool { return e.verb == "blank" }) {
			s.events = append(s.events, event{at, "blank", site})
		}
		s.events = append(s.events, event{at, "invite", nil})
	}
	slices.SortStableFunc(s.events, func(a, b event) int { return a.at - b.at })
	return s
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
