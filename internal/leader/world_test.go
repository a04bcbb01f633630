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
	now       time.Duration
	ticks     int
	nodes     []*node
	cuts      [5][5]cut
	transfers []transfer

	refuse            bool // the leader fails every request
	snapshotTakes     time.Duration
	snapshotsInFlight []snapshotInFlight
	snapshots         int // that have arrived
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
	settings    DecisionSettings
	unpublished bool // its weight is not in etcd
	state       State
	last        Decision
	next        time.Duration
}

type transfer struct {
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
		w.nodes = append(w.nodes, &node{runs: true, settings: Defaults().DecisionSettings})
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
	s := fmt.Sprintf("at %v: leader %d, cuts %v, transfers %+v", w.now, w.leader(), w.cuts, w.transfers)
	for i, n := range w.nodes {
		s += fmt.Sprintf("\n%d: down %t mute %t runs %t weight %d hold %v: %s: %s",
			i, n.down, n.mute, n.runs, n.settings.Weight, n.last.Hold, n.last.Reason, n.last.Detail)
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

func (w *world) observation(from int) Observation {
	obs, asked, leader := Observation{Now: w.now}, w.nodes[from].last, w.leader()
	for i, n := range w.nodes {
		m := Member{ID: uint64(i + 1), Name: string(rune('a' + i)), Learner: n.learner}
		if !n.unpublished {
			m.Weight = n.settings.Weight
		}
		m.Answered = w.open(from, i, clientPort) && !n.mute
		if m.Answered {
			m.Leader = n.seen.Leader
			m.Term = n.seen.Term
			m.Commit = n.seen.Commit
		}
		if i != from && (asked.Probe || !m.Answered) {
			m.Peer = NotReached
			if w.open(from, i, peerPort) {
				m.Peer = Reached
				m.Serves = !m.Answered && !slices.Contains(w.without(leader), i) &&
					n.seen.Commit == w.nodes[leader].seen.Commit
			}
		}
		if asked.Metrics && m.Answered && (i != from || m.Leader == m.ID) {
			w.readMetrics(i, &m)
		}
		obs.Members = append(obs.Members, m)
	}
	obs.Self = obs.Members[from]
	return obs
}

func (w *world) readMetrics(i int, m *Member) {
	m.Metrics = NotReached
	if w.nodes[i].noMetrics {
		return
	}
	m.Metrics = Reached
	for j := range w.nodes {
		if j != i && w.open(i, j, peerPort) {
			m.Links = append(m.Links, uint64(j+1))
		}
	}
	for _, t := range w.snapshotsInFlight {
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
				from = i
				next = n.next
			}
		}
		w.now = max(w.now, min(next, end))
		if next > end {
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
	n.state, n.last = Step(n.state, w.observation(from), n.settings)
	n.next = w.now + n.last.NextPoll
	if !n.last.Transfer() {
		return
	}
	w.transfers = append(w.transfers, transfer{w.now, from, w.without(w.leader()), w.without(from)})
	n.state = n.state.AfterTransfer(n.last, w.transferTo(int(n.last.Leader-1), from), w.now, n.settings)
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

func (m transfer) cutsOff() bool {
	return slices.ContainsFunc(m.after, func(i int) bool { return !slices.Contains(m.before, i) })
}

// violation runs a cut that stays, and says which promise is broken.
func (w *world) violation(d time.Duration) string {
	switch w.run(d); {
	case len(w.transfers) > 1:
		return "more than one transfer"
	case w.helpable():
		return "a member reaches everybody, and somebody is still cut off"
	case len(w.transfers) == 0:
	case w.transfers[0].cutsOff():
		return "the transfer has cut somebody off"
	case len(w.transfers[0].after) >= len(w.transfers[0].before):
		return "the transfer has helped nobody"
	}
	return ""
}
