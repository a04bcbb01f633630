package explore

import (
	"slices"

	"twok/internal/pair/failover"
)

// This file has etcd 3.6, whose Raft may not count the other member (P33), and the agents' notes on
// that (P34). Of the ways in which its voters can be wrong, only that one can lose a write.

const (
	etcd36 = 3<<16 | 6
	etcd37 = 3<<16 | 7
)

func (s *Site) version() uint32 {
	if s.Runs36 {
		return etcd36
	}
	return etcd37
}

// raftConf is the configuration by which a node's Raft counts votes and acknowledgements.
func (w *World) raftConf(n *Node) Conf {
	c := w.conf(n, n.Applied)
	for k := range c.Peers[:c.N] {
		p := &c.Peers[k]
		p.Learner = p.Learner || n.Lone && p.ID != n.ID
	}
	return c
}

// wouldPanic says whether a Raft that counts only this member holds its removal. It could elect
// itself, but panics when it applies that entry, before it has answered any client.
func (n *Node) wouldPanic() bool {
	return n.Lone && slices.ContainsFunc(n.Log, func(e Entry) bool {
		return e.Kind == Remove && e.ID == n.ID
	})
}

// writeStale has a 3.6 of a pair write a snapshot from which its next start does not count the
// other member.
func (w *World) writeStale(i int) bool {
	n := &w.Nodes[i]
	if !w.Sites[i].Runs36 || n.Stale || !w.alive(i) || w.Nodes[2].ID != 0 {
		return false
	}
	if _, pair := w.pairOf(i); !pair {
		return false
	}
	for _, e := range n.Log[n.Applied:] {
		if e.conf() {
			return false // the replay would go on to other voters
		}
	}
	n.Stale = true
	return true
}

// startChecking replaces an agent that knows nothing of Raft's voters by one that does.
func (w *World) startChecking(i int) bool {
	s := &w.Sites[i]
	changed := s.Runs36 && !s.Checks
	s.Checks = true
	return changed
}

// raftCheck is the value of Obs.Raft. The agent can tell that all is well only when the client port
// is open, for which an entry of the present term has to be committed (A0).
func (w *World) raftCheck(i int) failover.RaftCheck {
	n := &w.Nodes[i]
	switch {
	case !w.Sites[i].Checks:
		return failover.RaftUnchecked
	case n.Lone && w.alive(i):
		return failover.RaftDiffers
	case n.Stale:
		return failover.RaftNextDiffers
	}
	if l, ok := w.leaderOf(i); ok && (w.linear(l) || w.Off.has(P34Port)) {
		return failover.RaftAgrees
	}
	return failover.RaftUnchecked
}

// repairRaft leaves the files of a running etcd with other voters, because only they show that.
func (w *World) repairRaft(i int) {
	if n := &w.Nodes[i]; w.Sites[i].Checks && !(n.Lone && w.alive(i)) {
		n.Stale = false
	}
}

// vouchedFor says whether a positive note of a member is in the record, or on its way there.
func (w *World) vouchedFor(i int) bool {
	id := w.Nodes[i].ID
	vouched := w.Rec.RaftNoteOf(id).Etcd != 0
	for _, a := range [...]*failover.Action{w.Late[0], w.Late[1], w.Sites[i].Out[arb]} {
		vouched = vouched || !w.Stale(a) && a.Record.RaftNoteOf(id).Etcd != 0
	}
	return vouched
}

// excludedByAssumption says whether a move would start an etcd on a stale snapshot, behind the back
// of an agent that has vouched for it. A person's change of the members of such a pair is plain
// etcd's own risk.
func (w *World) excludedByAssumption(m Move) bool {
	switch m.Op {
	case DropOther, AddThird:
		return w.Nodes[0].Stale || w.Nodes[1].Stale
	case Restart, Break, Repair, LoseLast:
	case Die, Forget:
		if !w.Sites[m.A].Locked {
			return false
		}
	default:
		return false
	}
	return w.Nodes[m.A].Stale && w.vouchedFor(int(m.A)) && !w.Off.has(P34Absent)
}

// mayLackVote says whether nothing shows that the other member's Raft counts the one of site i.
func (w *World) mayLackVote(i int, other uint64) bool {
	return w.Sites[i].Runs36 && other != 0 && w.Rec.RaftNoteOf(other).Etcd == 0
}
