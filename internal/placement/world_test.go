package placement

import (
	"fmt"
	"slices"
	"time"
)

// cut is the state of the link between two members. TCP makes a one-way cut a cut of both ways.
type cut uint8

const (
	whole cut = iota
	allPorts
	peerPort
	clientPort
	largePackets // heartbeats and polls pass, entries do not
)

// world is a cluster as Raft leaves it: the leader stays, and whoever has a link to it follows.
// Member i has the ID i+1.
type world struct {
	now    time.Duration
	leader int
	term   uint64
	commit uint64
	nodes  []*node
	cuts   [5][5]cut
	moves  []move
	refuse bool // the leader fails every request
}

type node struct {
	down, learner bool
	mute          bool // it has started, and has not had a leader since
	hung          bool // it answers with what it knew when its disk stopped
	noMetrics     bool
	snapshot      bool // the leader is sending it one
	seen          Member

	runs  bool // twok leader does
	set   Settings
	state State
	last  Decision
	next  time.Duration
}

type move struct {
	at            time.Duration
	to            int
	before, after []int // the voters without a working leader
}

func newWorld(n, leader int) *world {
	w := &world{leader: leader, term: 2}
	for range n {
		w.nodes = append(w.nodes, &node{runs: true, set: Defaults().Settings})
	}
	return w
}

func (w *world) cut(a, b int, c cut) { w.cuts[a][b], w.cuts[b][a] = c, c }

func (w *world) String() string {
	s := fmt.Sprintf("leader %d, cuts %v, moves %+v", w.leader, w.cuts, w.moves)
	for i, n := range w.nodes {
		s += fmt.Sprintf("\n%d: down %t mute %t runs %t weight %d: %s: %s",
			i, n.down, n.mute, n.runs, n.set.Weight, n.last.Reason, n.last.Detail)
	}
	return s
}

func (w *world) open(a, b int, port cut) bool {
	return !w.nodes[a].down && !w.nodes[b].down && w.cuts[a][b] != allPorts && w.cuts[a][b] != port
}

// without are the living voters that get no entries from a leader.
func (w *world) without(leader int) (ids []int) {
	voters, with := 0, 0
	for i, n := range w.nodes {
		switch {
		case n.learner:
			continue
		case w.open(leader, i, peerPort) && w.cuts[leader][i] != largePackets && !n.hung && !n.snapshot:
			with++
		case !n.down:
			ids = append(ids, i)
		}
		voters++
	}
	if with <= voters/2 {
		return []int{0, 1, 2, 3, 4}[:len(w.nodes)]
	}
	return ids
}

func (w *world) quorum() bool { return len(w.without(w.leader)) < len(w.nodes) }

// replicate commits an entry.
func (w *world) replicate() {
	w.commit++
	quorum := w.quorum()
	for i, n := range w.nodes {
		switch {
		case n.hung:
		case !quorum || !w.open(w.leader, i, peerPort):
			n.seen.Leader = 0
		default:
			n.mute, n.seen.Leader, n.seen.Term = false, uint64(w.leader+1), w.term
			if w.cuts[w.leader][i] != largePackets && !n.snapshot {
				n.seen.Commit = w.commit
			}
		}
	}
}

func (w *world) look(from int) Look {
	l, asked := Look{At: w.now}, w.nodes[from].last
	for i, n := range w.nodes {
		m := Member{ID: uint64(i + 1), Name: string(rune('a' + i)), Learner: n.learner, Weight: n.set.Weight}
		if m.Answered = w.open(from, i, clientPort) && !n.mute; m.Answered {
			m.Leader, m.Term, m.Commit = n.seen.Leader, n.seen.Term, n.seen.Commit
		}
		if i != from && (asked.Probe || !m.Answered) {
			if m.Peer = NotReached; w.open(from, i, peerPort) {
				m.Peer, m.Serves = Reached, !m.Answered && n.seen.Commit == w.commit
			}
		}
		if i != from && asked.Metrics && m.Answered {
			m.Metrics = NotReached
		}
		if m.Metrics != NotAsked && !n.noMetrics {
			m.Metrics = Reached
			for j, o := range w.nodes {
				if j != i && w.open(i, j, peerPort) {
					m.Links = append(m.Links, uint64(j+1))
				}
				if o.snapshot && i == w.leader {
					m.Snapshots = append(m.Snapshots, uint64(j+1))
				}
			}
		}
		l.Members = append(l.Members, m)
	}
	l.Self = l.Members[from]
	return l
}

// run lets each process poll when it wants to.
func (w *world) run(d time.Duration) {
	for end := w.now + d; ; {
		from, next := -1, end
		for i, n := range w.nodes {
			if n.runs && !n.down && n.next < next {
				from, next = i, n.next
			}
		}
		if w.now = max(w.now, next); from < 0 {
			return
		}
		w.replicate()
		n := w.nodes[from]
		n.state, n.last = Step(n.state, w.look(from), n.set)
		if n.next = w.now + n.last.Again; !n.last.Move() {
			continue
		}
		w.moves = append(w.moves, move{w.now, from, w.without(w.leader), w.without(from)})
		outcome := Failed
		if !w.refuse {
			outcome, w.leader, w.term = Moved, from, w.term+1
		}
		n.state = n.state.Asked(n.last, outcome, w.now, n.set)
	}
}

// rescuer says whether a running follower reaches every living member, and the metrics that show
// that the others are down.
func (w *world) rescuer() bool {
	for i, n := range w.nodes {
		fit := n.runs && !n.down && !n.learner && i != w.leader
		for j, o := range w.nodes {
			fit = fit && (o.down || o.learner || w.cuts[i][j] == whole)
		}
		if fit {
			return true
		}
	}
	return false
}

// verdict runs a cut that stays, and says which promise is broken.
func (w *world) verdict(d time.Duration) string {
	due := w.quorum() && len(w.without(w.leader)) > 0 && w.rescuer()
	w.run(d)
	if len(w.moves) > 1 {
		return "more than one move"
	}
	if due && len(w.without(w.leader)) > 0 {
		return "a member reaches everybody, and somebody is still cut off"
	}
	for _, m := range w.moves {
		if slices.ContainsFunc(m.after, func(i int) bool { return !slices.Contains(m.before, i) }) {
			return "the move has cut somebody off"
		}
		if len(m.after) >= len(m.before) {
			return "the move has helped nobody"
		}
	}
	return ""
}
