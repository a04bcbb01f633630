package sim

import (
	"math/rand/v2"
	"slices"

	"twok/arbiter"
	"twok/internal/pair/failover"
)

// This file has a pair that was upgraded to etcd 3.6, and reboots without an agent (P33).

// upgrade makes it so that this site's log began under etcd 3.5, and that its agent has not vouched
// for 3.6 yet. That cannot be at a loser's site, because the claim against it needed its note.
func (s *site) upgrade() {
	w, a := s.w, s.a
	if w.cfg.v37 || w.reg.ver == 0 || a.hasLost() || s.disk.hasStaleFile() {
		return
	}
	s.upgraded = true
	s.disk.olderVersion = s.disk.snapshot().index + 3
	a.kill()
	a.found = failover.RaftUnchecked
	w.maintain(func(r arbiter.Record, st failover.Stamp) arbiter.Record {
		r.Nonce = st.Nonce
		r.Raft = withoutNote(r.Raft, s.disk.id)
		return r
	})
}

// rebootWithoutAgent starts a site's etcd again, and its agent only after so many ticks.
func (s *site) rebootWithoutAgent(ticks int) {
	s.w.powerOff(s)
	s.a.startAt = s.w.now + ticks
}

// provokeSnapshot is the agent's empty entries, after which etcd takes a snapshot. They take some
// ticks, and need a leader.
func (a *agent) provokeSnapshot(o *failover.Obs) {
	w, n := a.s.w, a.s.n
	if o.Raft != failover.RaftExposed || !a.st.Phase.HasLeader() || !a.s.running() || w.r.IntN(6) > 0 {
		return
	}
	if n.lead != 0 && n.applied >= n.state.ci && n.applied > n.snapAt && len(n.queue) == 0 {
		n.takeSnapshot()
		w.tally.Provoked++
	}
}

// drawUpgrades is draw with logs from etcd 3.5, and with reboots after which no agent starts.
func drawUpgrades(seed uint64, steps int) schedule {
	s := draw(seed, steps)
	r := rand.New(rand.NewPCG(seed, 0x2036))
	s.start = alone + start(r.IntN(int(starts-alone))) // so that a member was alone
	s.events = slices.DeleteFunc(s.events, func(e event) bool {
		return e.verb == "third" || e.verb == "remove"
	})
	at := r.IntN(steps / 2)
	for site := range 2 {
		reboot := at + r.IntN(40)
		s.events = append(s.events, event{at, "upgraded", []int{site}})
		if r.IntN(3) > 0 {
			s.events = append(s.events, event{reboot, "absent", []int{site, 1 + r.IntN(steps)}},
				event{reboot + r.IntN(40), "cut", nil}, event{reboot + r.IntN(60), "term", []int{site}})
		}
	}
	return s.sorted()
}
