package explore

import (
	"twok/arbiter"
	"twok/internal/pair/failover"
)

// candidate is the ID in whose name agents ask for a vote. The model has no use for a fresh one.
const candidate = 0xca

// messageNames are the messages of a live claim, in the order of Site.Sent.
var messageNames = [4]string{"vote", "removal", "commit", "step-down"}

// goLive gives an agent --takeover live.
func (w *World) goLive(i int) bool {
	s := &w.Sites[i]
	changed := !s.Live
	s.Live = true
	s.S.P.Live = true
	return changed
}

// tickStalled is a tick at which the agent finds that its etcd names a leader, and commits nothing.
// That may be wrong.
func (w *World) tickStalled(i int) bool {
	obs := w.obs(i)
	if obs.Etcd != failover.EtcdHasLeader || obs.Voters.Count != 2 || !w.Sites[i].Live {
		return false
	}
	obs.Stalled = true
	obs.LiveTested = true
	obs.PeerReachable = false
	obs.Contact = false
	w.tickWith(i, obs)
	return true
}

// sendMessage sends a message of a live append (P31). It arrives now, unless it is Later, and may
// arrive any number of times after that. Lose: the agent does not see its result.
func (w *World) sendMessage(i int, a *failover.Action, how How, e *failover.Event) bool {
	s, n := &w.Sites[i], &w.Nodes[i]
	if how != OK && how != Lose && how != Later {
		return false
	}
	if !s.Won && !w.Off.any() && a.Kind != failover.SendStepDown {
		w.violate("S5", "%s sends a message without its own swap in this claim (P31)", w.name(i))
		return true
	}
	if how != Later && !w.alive(i) {
		return false
	}
	s.Sent[a.Kind-failover.SendVote] = a
	if how == Later {
		return true
	}
	voted := w.receive(i, a)
	if how == Lose {
		return true
	}
	index, term := n.last()
	e.Raft = failover.RaftState{Term: uint64(n.Term), Commit: uint64(n.HS),
		Last: arbiter.Position{Index: uint64(index), Term: uint64(term)}}
	if voted || a.Kind != failover.SendVote && a.Kind != failover.SendStepDown { // the vote of a term does not change
		e.Raft.Vote = candidate
	}
	if a.Kind == failover.SendVote && w.Off.has(P31End) {
		e.Raft.Last = a.After
	}
	e.Outcome = failover.Failed
	if e.Raft.Answers(*a) {
		e.Outcome = failover.Done
	}
	return true
}

// repeat has a message arrive that was sent earlier.
func (w *World) repeat(i, message int) bool {
	a := w.Sites[i].Sent[message]
	if a == nil || !w.alive(i) {
		return false
	}
	w.receive(i, a)
	return true
}

// receive is what Raft makes of a message. It says whether it has granted a vote.
func (w *World) receive(i int, a *failover.Action) (voted bool) {
	n := &w.Nodes[i]
	term := uint32(a.Term)
	if term < n.Term || term == n.Term && n.Leader {
		return false
	}
	newTerm := term > n.Term
	n.Term = term
	n.Leader = false
	if a.Kind == failover.SendStepDown {
		if newTerm {
			n.Unvoted = term
		}
		return false
	}
	prev := int(a.After.Index)
	if a.Kind == failover.SendVote {
		index, last := n.last()
		upToDate := a.After.Term > uint64(last) || a.After.Term == uint64(last) && prev >= index
		return newTerm && (upToDate || w.Off.has(P31End))
	}
	if prev < n.Commit || prev > len(n.Log) || uint64(n.Log[prev-1].Term) != a.After.Term {
		return false
	}
	if len(n.Log) == prev || n.Log[prev].Term != term {
		w.UIDs++
		entry := Entry{Kind: Empty, Term: term, UID: w.UIDs}
		n.Log = n.Log[:prev:prev]
		if a.Kind == failover.SendRemoval {
			entry.Kind = Remove
			entry.ID = a.ID
			w.checkComplete(i, "appends")
			if w.Off.has(P21Live) {
				w.Sites[i].Before = [2]int{n.HS, len(w.Hist)}
			}
		}
		n.push(entry)
	}
	if a.Kind == failover.SendCommit {
		w.commit(i, prev)
		n.HS = n.Commit
	}
	return false
}

// dropVoidMessages forgets the messages whose term is over, and those to a former member ID.
func (w *World) dropVoidMessages() {
	for i := range w.Sites {
		if n := &w.Nodes[i]; n.Unvoted != n.Term {
			n.Unvoted = 0
		}
		for k, a := range w.Sites[i].Sent {
			if n := &w.Nodes[i]; a != nil && (a.Term < uint64(n.Term) || len(n.Log) == 0) {
				w.Sites[i].Sent[k] = nil
			}
		}
	}
}
