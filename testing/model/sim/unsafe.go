package sim

import (
	"math/rand/v2"

	"twok/internal/pair/failover"
)

// This file has --force-new-cluster in etcd's command. A start with it drops the tail of the log
// and removes the other member without a claim, so the agent must never cause one (A0).

// endEtcd ends etcd for an action, and remembers whether the core knew of the flag when it asked.
func (a *agent) endEtcd(j *job, keep int) {
	// The flag changes nothing for a member that is alone already. If the stop for the check of its
	// start fails, the fence repeats it.
	checksStart := a.st.Section == failover.StartCheck || a.st.Fence.Why == failover.StartWaits
	if a.s.n != nil && !checksStart {
		a.endedUnsafe = j.unsafe
	}
	a.s.crash(keep)
}

// startEtcd starts etcd for an action.
func (a *agent) startEtcd() {
	if a.endedUnsafe && a.s.isUnsafe() {
		a.s.w.violation("%s restarts an etcd that has --force-new-cluster", a.s.name)
	}
	a.s.boot()
}

func (s *site) isUnsafe() bool { return s.unsafeTo > s.w.now }

// refound is a person's restart of etcd with the flag. What such a start drops, and a claim before
// the note, are beyond any agent. So it happens only while both logs are all committed, and after
// the note. Any other start is taken to come after the flag was removed.
func (w *world) refound(s *site) {
	other := w.sites[1-s.i]
	note := w.reg.rec.RaftNoteOf(s.disk.id)
	if !s.isUnsafe() || note.Member == 0 || note.Etcd != 0 || !w.atRest() {
		return
	}
	s.crash(-1)
	d := s.disk
	last, term := d.last()
	d.entry(removal(last+1, term, other.disk.id))
	d.hs.commit = last + 1
	d.saved = d.hs
	w.tally.Refounded++
}

// atRest says whether both members of a pair have applied all that either log holds.
func (w *world) atRest() bool {
	a, b := w.sites[0].n, w.sites[1].n
	if a == nil || b == nil || a.applied != b.applied || a.state.voters().Count != 2 {
		return false
	}
	endA, _ := a.ms.LastIndex()
	endB, _ := b.ms.LastIndex()
	return endA == a.applied && endB == b.applied && !a.rn.HasReady() && !b.rn.HasReady()
}

// showsUnsafe is the value of Obs.Unsafe.
func (a *agent) showsUnsafe() bool { return a.s.isUnsafe() && !a.s.w.off.Unsafe }

// drawUnsafe is a schedule with the flag in one command or in both, for a while and in outages.
func drawUnsafe(seed uint64, steps int) schedule {
	draws := []func(uint64, int) schedule{draw, drawLive, drawHandOvers, drawFailedStarts}
	s := draws[seed%4](seed, steps)
	r := rand.New(rand.NewPCG(seed, 0x20a0))
	for range 1 + r.IntN(3) {
		at := r.IntN(steps)
		s.events = append(s.events, event{at, "unsafe", []int{two(r), 1 + r.IntN(120)}})
		if r.IntN(2) == 0 {
			s.events = append(s.events, event{max(at-20+r.IntN(30), 0), "cut", nil})
		}
	}
	return s.sorted()
}
