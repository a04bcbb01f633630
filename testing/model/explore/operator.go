package explore

import (
	"twok/arbiter"
	"twok/internal/pair/failover"
)

// operator has the moves of people.
func (w *World) operator(m Move, a int) bool {
	n := &w.Nodes[a]
	switch m.Op {
	case AddThird:
		if w.Nodes[2].ID != 0 || !w.propose(a, Entry{Kind: Add, ID: w.IDs + 1, Site: 2}) {
			return false
		}
		w.IDs++
		w.Nodes[2] = Node{ID: w.IDs, Up: true, Start: 1}
		return true
	case DropThird:
		return w.Nodes[2].ID != 0 && a != 2 && w.propose(a, Entry{Kind: Remove, ID: w.Nodes[2].ID})
	case DropOther:
		return w.Nodes[1-a].ID != 0 && w.drop(a)
	case Drain:
		if w.Ver == 0 || w.Rec.Drain || !w.alive(a) {
			return false
		}
		if w.Off.has(P19Whole) { // the claim at once, whatever the pair is like
			next := failover.DrainClaim(w.Rec, arbiter.Member{ID: n.ID}, w.data(a, 0).Last, w.stamp())
			own := w.Sites[a].S.LastClaim.With(w.Rec, next)
			w.Sites[a].S.LastClaim, w.Sites[a].Own = own, own
			w.operatorSwap(next)
			return true
		}
		if w.Rec.WholeGeneration != w.Rec.Generation || w.Rec.Leaving != 0 {
			return false
		}
		w.operatorSwap(failover.Leave(w.Rec, w.Nodes[1-a].ID, "", w.stamp()))
		return true
	case HandOver:
		r := &w.Rec
		if w.Ver == 0 || r.Drain || r.Leaving != 0 || r.WholeGeneration != r.Generation || !w.alive(a) {
			return false
		}
		w.operatorSwap(failover.HandOver(w.Rec, w.Nodes[1-a].ID, "", w.stamp()))
		return true
	case DropDrained:
		return w.Off.has(P19Leads) && w.Rec.Drain && w.drop(a)
	case Undrain:
		if !w.Rec.Drain && w.Rec.Leaving == 0 {
			return false
		}
		w.operatorSwap(failover.Undrain(w.Rec, w.stamp()))
		return true
	case CopyDisk:
		d := w.data(a, w.Rec.Confirmed.Index)
		if _, why := failover.Eligible(w.Rec, d, w.Rec.Generation); w.Ver == 0 || why != failover.None {
			return false
		}
		if w.mayLackVote(a, d.Confs.Other) {
			return false // the copy's agent follows P34 too
		}
		next := failover.Claim(w.Rec, d, "", w.stamp())
		next.Confirmed = next.Fork
		w.operatorSwap(next)
		return true
	case Rollback:
		if w.Rec.History[0].First == 0 {
			return false
		}
		next := w.Rec
		k := 0
		for k+1 < arbiter.HistoryLen && next.History[k+1].First != 0 {
			k++
		}
		next.Generation = next.History[k].First - 1
		next.History[k] = arbiter.HistoryEntry{}
		next.Survivor.ID = 0
		if k > 0 {
			next.Survivor.ID = next.History[k-1].Survivor
		}
		next.Confirmed, next.MarkGeneration, next.MarkIndex = arbiter.Position{}, 0, 0
		next.WholeGeneration = next.Generation
		next.ClaimNonce = "n0"
		w.operatorSwap(next)
		return true
	}
	return false
}

// drain carries out a step of a drain for the agent of site i. Lose: proposed, applied when the
// moves say so.
func (w *World) drain(i int, a *failover.Action, how How, e *failover.Event) bool {
	n, o := &w.Nodes[i], 1-i
	if how != OK && how != Lose || !w.alive(i) {
		return false
	}
	if a.For == failover.ToPrefer {
		if !w.transferByWeight(i, a.ID) {
			return false
		}
	} else if a.Kind == failover.TransferLeadership {
		if !w.meets(o, i) || !w.Nodes[o].Leader || n.ID != a.ID {
			return false
		}
		w.replicate(o, i, true)
		if !w.elect(i, false) {
			return false
		}
	} else if c := w.conf(n, n.Applied); c.find(a.ID) == nil || !w.linear(i) || !w.propose(i, Entry{Kind: Remove, ID: a.ID}) {
		return false
	}
	if how == Lose {
		return true
	}
	e.Outcome = failover.Done
	if a.Kind == failover.RemoveVoter {
		w.spread(i)
		w.applyAll(i)
	}
	return true
}

// drop removes the other site's member, through the leader a.
func (w *World) drop(a int) bool {
	c := w.conf(&w.Nodes[a], w.Nodes[a].Applied)
	return c.find(w.Nodes[1-a].ID) != nil && w.linear(a) && w.propose(a, Entry{Kind: Remove, ID: w.Nodes[1-a].ID})
}

// operatorSwap is an operator's swap of the record as it is.
func (w *World) operatorSwap(next arbiter.Record) {
	w.Nons++
	next.Nonce = tag(w.Nons)
	w.Rec = next
	w.Vers++
	w.Ver = w.Vers
}
