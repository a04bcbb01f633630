package leader

import (
	cryptorand "crypto/rand"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"go.etcd.io/raft/v3"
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

// world is a cluster, with `twok leader` beside its members. Member i has the ID i+1.
type world struct {
	now   time.Duration
	ticks int
	nodes []*node
	cuts  [5][5]cut
	moves []move

	refuse        bool // the leader fails every request
	snapshotTakes time.Duration
	transfers     []transfer
	snapshots     int // that have arrived
}

type node struct {
	raft          *raft.RawNode
	disk          disk
	down, learner bool
	mute          bool // it has started, and has not caught up since
	hung          bool // it answers with what it knew when its disk stopped
	noMetrics     bool
	seen          Member

	runs        bool // twok leader does
	set         Settings
	unpublished bool // its weight is not in etcd
	state       State
	last        Decision
	next        time.Duration
}

type move struct {
	at            time.Duration
	to            int
	before, after []int // the voters without a working leader
}

// seed makes Raft's election timeouts repeatable. It draws them from crypto/rand, so a test with a
// world must not run beside another test.
func seed(t *testing.T, n uint64) {
	saved := cryptorand.Reader
	t.Cleanup(func() { cryptorand.Reader = saved })
	cryptorand.Reader = rand.NewChaCha8([32]byte{byte(n), byte(n >> 8)})
}

// newWorld has a leader, which all follow.
func newWorld(n, leader int) *world {
	w := &world{snapshotTakes: 20 * time.Second}
	for range n {
		w.nodes = append(w.nodes, &node{runs: true, set: Defaults().Settings})
	}
	for i := range n {
		w.start(i)
	}
	must(w.nodes[leader].raft.Campaign())
	w.exchange()
	return w
}

func (w *world) cut(a, b int, c cut) { w.cuts[a][b], w.cuts[b][a] = c, c }

func (w *world) String() string {
	s := fmt.Sprintf("at %v: leader %d, cuts %v, moves %+v", w.now, w.leader(), w.cuts, w.moves)
	for i, n := range w.nodes {
		s += fmt.Sprintf("\n%d: down %t mute %t runs %t weight %d hold %v: %s: %s",
			i, n.down, n.mute, n.runs, n.set.Weight, n.last.Hold, n.last.Reason, n.last.Detail)
	}
	return s
}

func (w *world) open(a, b int, port cut) bool {
	return !w.nodes[b].down && (port == clientPort || !w.nodes[a].down) &&
		w.cuts[a][b] != allPorts && w.cuts[a][b] != port
}

// without are the living voters that would get no entries from a leader. Without a quorum that is
// everybody.
func (w *world) without(leader int) (ids []int) {
	voters, with := 0, 0
	for i, n := range w.nodes {
		switch {
		case n.learner:
			continue
		case leader >= 0 && w.open(leader, i, peerPort) && w.cuts[leader][i] != largePackets && !n.hung:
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

func (w *world) look(from int) Look {
	l, asked, leader := Look{At: w.now}, w.nodes[from].last, w.leader()
	for i, n := range w.nodes {
		m := Member{ID: uint64(i + 1), Name: string(rune('a' + i)), Learner: n.learner}
		if !n.unpublished {
			m.Weight = n.set.Weight
		}
		if m.Answered = w.open(from, i, clientPort) && !n.mute; m.Answered {
			m.Leader, m.Term, m.Commit = n.seen.Leader, n.seen.Term, n.seen.Commit
		}
		if i != from && (asked.Probe || !m.Answered) {
			if m.Peer = NotReached; w.open(from, i, peerPort) {
				m.Peer = Reached
				m.Serves = !m.Answered && !slices.Contains(w.without(leader), i) &&
					n.seen.Commit == w.nodes[leader].seen.Commit
			}
		}
		if asked.Metrics && m.Answered && (i != from || m.Leader == m.ID) {
			w.readMetrics(i, &m)
		}
		l.Members = append(l.Members, m)
	}
	l.Self = l.Members[from]
	return l
}

func (w *world) readMetrics(i int, m *Member) {
	if m.Metrics = NotReached; w.nodes[i].noMetrics {
		return
	}
	m.Metrics = Reached
	for j := range w.nodes {
		if j != i && w.open(i, j, peerPort) {
			m.Links = append(m.Links, uint64(j+1))
		}
	}
	for _, t := range w.transfers {
		if t.GetFrom() == m.ID && w.passes(t.Message) {
			m.Snapshots = append(m.Snapshots, t.GetTo())
		}
	}
}

// run lets Raft tick, and each process poll when it wants to.
func (w *world) run(d time.Duration) {
	for end := w.now + d; ; {
		from, next := -1, time.Duration(w.ticks+1)*raftTick
		for i, n := range w.nodes {
			if n.runs && n.next < next {
				from, next = i, n.next
			}
		}
		if w.now = max(w.now, min(next, end)); next > end {
			return
		}
		if from < 0 {
			w.tick()
		} else {
			w.poll(from)
		}
	}
}

func (w *world) poll(from int) {
	n := w.nodes[from]
	n.state, n.last = Step(n.state, w.look(from), n.set)
	if n.next = w.now + n.last.Again; !n.last.Move() {
		return
	}
	w.moves = append(w.moves, move{w.now, from, w.without(w.leader()), w.without(from)})
	n.state = n.state.Asked(n.last, w.transferTo(int(n.last.Leader-1), from), w.now, n.set)
}

// helpable says whether the cluster commits without a living voter, and a running follower reaches
// every living member.
func (w *world) helpable() bool {
	leader := w.leader()
	if cutOff := w.without(leader); len(cutOff) == 0 || len(cutOff) == len(w.nodes) {
		return false
	}
	for i, n := range w.nodes {
		fit := n.runs && !n.down && !n.learner && i != leader
		for j, o := range w.nodes {
			fit = fit && (o.down || o.learner || w.cuts[i][j] == whole)
		}
		if fit {
			return true
		}
	}
	return false
}

func (m move) cutsOff() bool {
	return slices.ContainsFunc(m.after, func(i int) bool { return !slices.Contains(m.before, i) })
}

// verdict runs a cut that stays, and says which promise is broken.
func (w *world) verdict(d time.Duration) string {
	switch w.run(d); {
	case len(w.moves) > 1:
		return "more than one move"
	case w.helpable():
		return "a member reaches everybody, and somebody is still cut off"
	case len(w.moves) == 0:
	case w.moves[0].cutsOff():
		return "the move has cut somebody off"
	case len(w.moves[0].after) >= len(w.moves[0].before):
		return "the move has helped nobody"
	}
	return ""
}
