package sim

import (
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"twok/arbiter"
	"twok/internal/pair/failover"
)

// This file holds the report of lost writes to what the clients were told (P36).

// writes is Data.Writes.
func (a *agent) writes(data failover.Data) (out failover.Writes) {
	w, d := a.s.w, a.s.disk
	if w.off.Losses {
		return out
	}
	out.CommitTerm = d.term(data.Committed())
	out.OwnVote = d.hs.vote == d.id
	for _, e := range d.kept() {
		c, ok := w.changeOf(e)
		if ok && c.Kind == failover.ChangeRemove && c.ID == d.id && e.GetIndex() <= data.Committed() {
			out.RemovalTerm = e.GetTerm()
			break
		}
	}
	for _, e := range slices.Backward(d.kept()) {
		if _, p, ok := w.payloadOf(e); ok && p.kind == payPut {
			out.Newest = arbiter.Position{Index: e.GetIndex(), Term: e.GetTerm()}
			break
		}
	}
	return out
}

// noteLostWrites is called after each step of the core.
func (a *agent) noteLostWrites(before failover.Phase) {
	w, d := a.s.w, a.s.disk
	if id := a.st.LosesWrites(before); id == 0 || id != d.id || d.reported {
		return
	}
	d.reported = true
	w.tally.Reported++
	w.logf("%s reports lost writes", a.s.name)
	// After a claim that had no effect, a leader of the pair looks like one that has elected itself.
	inDoubt := d.hs.vote == d.id && a.st.Phase == failover.Preparing && !a.st.Data.NeedsNobody &&
		a.st.Rec.Generation > d.db.token.Generation+1
	// Without its memory, an agent cannot tell a cache's old record from a store that has forgotten.
	misled := a.wiped && a.st.Rec.Generation < w.reg.rec.Generation
	if inDoubt || misled {
		w.tally.Doubted++
	} else if !w.meddled && w.off == (Off{}) {
		w.violation("%s reports lost writes, and the store has forgotten nothing", a.s.name)
	}
}

// checkLossIsReported is called before a rejoin changes the data. Without an order nothing is lost
// unless an assumption is broken, so this needs a run that goes on after that.
func (a *agent) checkLossIsReported(rewrite *failover.Action) {
	w, d := a.s.w, a.s.disk
	survivor := w.sites[1-a.s.i].disk
	isLost := func(o *op) bool {
		return o.write && o.ret != 0 && w.holds(d, o) && !w.holds(survivor, o)
	}
	if !w.broken || !slices.ContainsFunc(w.ops, isLost) {
		return
	}
	w.tally.Losses++
	if !d.reported || rewrite.Keep || rewrite.Why == failover.Drained {
		w.fail("%s rejoins with lost writes: reported %v, log kept %v, set aside as %s",
			a.s.name, d.reported, rewrite.Keep, rewrite.Why)
	}
}

// holds says whether a log that was never purged has a client's write.
func (w *world) holds(d *disk, o *op) bool {
	return slices.ContainsFunc(d.ents, func(e *raftpb.Entry) bool {
		id, _, ok := w.payloadOf(e)
		return ok && id == o.req.id
	})
}
