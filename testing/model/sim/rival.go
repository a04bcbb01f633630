package sim

import "twok/internal/pair/failover"

// This file has two members that both lead alone, and reach each other (P37).

const (
	rivalGrace = 6
	// rivalTimeout is for the grace, a call that is out, and etcd's stop.
	rivalTimeout = rivalGrace + 2*fenceTimeout
)

// title is what an agent can read of a site's etcd. The zero value means that it does not lead
// alone.
func (w *world) title(from, of int) failover.Title {
	n := w.client(from, of)
	if n == nil || !n.leads || n.state.voters().Count != 1 || !n.state.token.Present {
		return failover.Title{}
	}
	return failover.Title{Member: n.id, Token: n.state.token, Term: n.term,
		Generation: n.s.report.generation}
}

// isOutranked is Obs.Outranked. The verdict is kept beside the data.
func (a *agent) isOutranked() bool {
	w, s := a.s.w, a.s
	mine, theirs := w.title(s.i, s.i), w.title(s.i, 1-s.i)
	holds := a.outranked.Member == s.disk.id && s.disk.hs.term>>32 <= a.outranked.Term>>32
	changes := !w.off.Rival && mine.Member != 0 && theirs.Member != 0 && theirs.Outranks(mine)
	if holds { // no schedule has rivals of two records
		changes = theirs.Member == 0
	}
	switch {
	case !changes:
		a.rivalSince = 0
	case a.rivalSince == 0:
		a.rivalSince = w.now
	case w.now-a.rivalSince >= rivalGrace:
		a.rivalSince = 0
		a.outranked = mine
		if holds {
			a.outranked = failover.Title{}
		}
	}
	return holds && a.outranked.Member != 0
}

// checkRivals counts only the ticks in which both agents are able to act.
func (w *world) checkRivals() {
	w.rivalTicks++
	for i, s := range w.sites[:2] {
		able := s.a.up && s.a.paused <= w.now && s.a.blindTo <= w.now && s.a.st.Phase == failover.Alone
		if !able || w.title(1-i, i).Member == 0 {
			w.rivalTicks = 0
		}
	}
	if w.rivalTicks == rivalTimeout {
		w.violation("both members lead alone, and have reached each other for %d ticks", rivalTimeout)
	}
}
