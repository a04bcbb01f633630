package explore

import (
	"slices"

	"twok/internal/pair/failover"
)

// swap: late swaps stay in the store's queue; of those that can still be applied.
func (w *World) swap(i int, a *failover.Action, how How, e *failover.Event) bool {
	s := &w.Sites[i]
	if a.Claim {
		s.Own = s.S.LastClaim // the action's Own: it stays the same until the answer
	}
	if w.Off.has(P7Order) && a.Claim && s.Locked {
		w.appendOffline(i, &failover.Action{Remove: s.S.Data.Confs.Remove, Term: s.S.Data.Term + 1}, 2)
	}
	switch how {
	case OK, Lose, Keep:
		drains := a.Record.Drain && !w.Rec.Drain
		if drains && prevOf(a) == w.Ver {
			w.checkComplete(i, "claims")
		}
		for j := range w.Sites { // without the locks it takes back the record
			if a.Claim && !drains && !s.Locked && !s.S.Live() && a.Record.WholeGeneration == 0 && prevOf(a) == w.Ver && !w.Off.has(A1) && slices.Contains(w.Sites[j].Own.Nonces[:], w.Rec.ClaimNonce) {
				w.violate("S6", "the claim that %s made is taken back", w.name(j))
			}
		}
		e.Outcome = failover.Conflict
		if w.compareAndSwap(a) {
			e.Outcome = failover.Done
			s.Won = s.Won || (a.Claim && (s.Locked || s.S.Live()))
			if a.Claim && s.Locked { // a live claim may be outdated: its vote is refused then
				w.checkComplete(i, "claims")
			}
		}
		if how == Lose {
			e.Outcome = failover.Unknown
		}
		return true
	case Swallow:
		e.Outcome = failover.Done
		return true
	case Later:
		for k := range w.Late {
			if w.Stale(w.Late[k]) {
				w.Late[k] = a
				return true
			}
		}
	}
	return false
}

// appendOffline is the offline append (P8), as far as stage: 0 the first hard state, 1 the entries, 2 all.
func (w *World) appendOffline(i int, a *failover.Action, stage int) {
	n := &w.Nodes[i]
	s := &w.Sites[i]
	if s.Running {
		s.Running = false
		w.halt(i)
	}
	if w.Off.has(P8Truncate) {
		n.Log = n.Log[:max(n.HS, min(n.DB, len(n.Log)))]
		n.Log = n.Log[:len(n.Log):len(n.Log)]
	}
	n.Term, n.Vote = uint32(a.Term), n.ID
	if w.Off.has(P8Term) {
		n.Term--
	}
	if stage == 0 {
		return
	}
	var es []Entry
	for _, id := range a.Remove {
		if id != 0 {
			es = append(es, Entry{Kind: Remove, Term: n.Term, ID: id})
		}
	}
	// In the order in which they came in: IDs are random, their order says nothing.
	slices.SortStableFunc(es, func(a, b Entry) int { return w.since(n, a.ID) - w.since(n, b.ID) })
	if len(es) == 0 {
		es = append(es, Entry{Term: n.Term})
	}
	for k := range es {
		w.UIDs++
		es[k].UID = w.UIDs
	}
	w.checkComplete(i, "appends")
	s.Before = [2]int{n.HS, len(w.Hist)}
	n.push(es...)
	if stage == 2 {
		n.HS = len(n.Log)
		w.commit(i, len(n.Log))
	}
	w.halt(i)
}

// undo takes back an append that nobody led by (P21). A leader's first entry is empty, that of a
// pair's append is a removal, and etcd's own removals look different on disk. What is cut off was
// committed in name only.
func (w *World) undo(i int, how How, e *failover.Event) bool {
	s, n := &w.Sites[i], &w.Nodes[i]
	if !s.Locked || how != OK && how != Lose {
		return false
	}
	own := s.S.LastClaim
	end := int(own.End.Index)
	if len(n.Log) > end && !n.appended(&own) {
		e.Outcome = failover.Failed
		return how == OK
	}
	if len(n.Log) > end {
		led := false
		for _, x := range n.Log[end:] {
			led = led || uint64(x.Term) != own.Fork.Term
		}
		if s.Before[1] == 0 {
			w.violate("S2", "%s takes back an append that it has not made", w.name(i))
			return true
		}
		if led && !w.Off.any() {
			w.violate("S2", "%s takes back more than its append", w.name(i))
			return true
		}
		if !led && len(w.Hist) > end {
			w.Hist = w.Hist[:s.Before[1]:s.Before[1]]
		}
		n.Log, n.HS = n.Log[:end:end], s.Before[0]
		n.Term, n.DB = uint32(min(uint64(n.Term), own.Fork.Term-1)), min(n.DB, end)
	}
	w.halt(i)
	if how == OK {
		e.Outcome = failover.Done
	}
	return true
}

// appended says whether the log holds the append of this claim.
func (n *Node) appended(o *failover.Own) bool {
	end := int(o.End.Index)
	return len(n.Log) > end && n.Log[end].Kind == Remove && uint64(n.Log[end].Term) == o.Fork.Term
}

func (w *World) since(n *Node, id uint64) int {
	for k, e := range n.Log {
		if (e.Kind == Add || e.Kind == AddLearner) && e.ID == id {
			return 10 + k
		}
	}
	if p := w.Base.Conf.find(id); p != nil {
		return int(p.Site)
	}
	return 9
}

func (w *World) appendEntries(i int, a *failover.Action, how How, e *failover.Event) bool {
	s, n := &w.Sites[i], &w.Nodes[i]
	if !s.Locked || (how != OK && how != Tear1 && how != Tear2) {
		return false
	}
	if w.Off.has(P7Order) {
		e.Outcome = failover.Done
		return how == OK
	}
	if !s.Won && !w.Off.any() {
		w.violate("S5", "%s appends without its own swap under these locks (P7)", w.name(i))
		return true
	}
	if uint64(n.Term)+1 != a.Term && !w.Off.any() {
		w.violate("S5", "%s appends on data that it did not decide on (P7)", w.name(i))
		return true
	}
	stage := map[How]int{OK: 2, Tear1: 0, Tear2: 1}[how]
	w.appendOffline(i, a, stage)
	e.Outcome = failover.Done
	return true
}
