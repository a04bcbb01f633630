package leader

import (
	"fmt"
	"io"
	"log"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// The members of a world are the Raft library with etcd's settings. Messages take no time.

const (
	// A tick is longer than etcd's, to save time. The election timeout is the same second.
	raftTick      = 250 * time.Millisecond
	electionTicks = 4
	// keptEntries is how far a member may be behind without needing a snapshot: 30 s of writes.
	keptEntries = 60
)

var silent = &raft.DefaultLogger{Logger: log.New(io.Discard, "", 0)}

// disk outlives a crash. The membership is the world's, so that a test can simply set it.
type disk struct {
	*raft.MemoryStorage
	w *world
}

func (d disk) InitialState() (*raftpb.HardState, *raftpb.ConfState, error) {
	hard, _, err := d.MemoryStorage.InitialState()
	return hard, d.w.confState(), err
}

// snapshotInFlight is a snapshot on its way.
type snapshotInFlight struct {
	*raftpb.Message
	arrives time.Duration
}

func must(err error) {
	if err != nil {
		panic(err)
	}
}

func (w *world) confState() *raftpb.ConfState {
	cs := &raftpb.ConfState{}
	for i, n := range w.nodes {
		if n.learner {
			cs.Learners = append(cs.Learners, uint64(i+1))
		} else {
			cs.Voters = append(cs.Voters, uint64(i+1))
		}
	}
	return cs
}

// start starts a member. Its client port stays closed until it has a leader.
func (w *world) start(i int) {
	n := w.nodes[i]
	if n.disk.MemoryStorage == nil {
		n.disk = disk{raft.NewMemoryStorage(), w}
		one := uint64(1)
		first := &raftpb.SnapshotMetadata{Index: &one, Term: &one, ConfState: w.confState()}
		must(n.disk.ApplySnapshot(&raftpb.Snapshot{Metadata: first}))
	}
	var err error
	n.raft, err = raft.NewRawNode(&raft.Config{
		ID: uint64(i + 1), ElectionTick: electionTicks, HeartbeatTick: 1, Storage: n.disk,
		MaxSizePerMsg: 1 << 20, MaxInflightMsgs: 16, CheckQuorum: true, PreVote: true, Logger: silent,
	})
	must(err)
	n.down = false
	n.mute = true
}

// crash ends a member's etcd, and not its `twok leader`.
func (w *world) crash(i int) {
	w.nodes[i].down = true
	w.snapshotsInFlight = slices.DeleteFunc(w.snapshotsInFlight, func(t snapshotInFlight) bool { return t.GetFrom() == uint64(i+1) })
}

func (w *world) demote(i int) {
	w.nodes[i].learner = true
	kind, id := raftpb.ConfChangeAddLearnerNode, uint64(i+1)
	for _, n := range w.nodes {
		n.raft.ApplyConfChange(&raftpb.ConfChange{Type: &kind, NodeId: &id})
	}
}

func (n *node) works() bool { return !n.down && !n.hung }

// leader is the member that leads in the newest term, or -1.
func (w *world) leader() int {
	leader := -1
	for i, n := range w.nodes {
		leads := n.works() && n.seen.Leader == uint64(i+1)
		if leads && (leader < 0 || n.seen.Term > w.nodes[leader].seen.Term) {
			leader = i
		}
	}
	return leader
}

// tick lets time pass for Raft. A client writes twice a second.
func (w *world) tick() {
	w.ticks++
	for _, n := range w.nodes {
		if n.works() {
			n.raft.Tick()
		}
	}
	if i := w.leader(); i >= 0 && w.ticks%2 == 0 {
		_ = w.nodes[i].raft.Propose([]byte("x")) // it is dropped during a transfer of the leadership
	}
	w.snapshotsInFlight = slices.DeleteFunc(w.snapshotsInFlight, func(t snapshotInFlight) bool {
		result := raft.SnapshotFailure
		if w.passes(t.Message) {
			if w.now < t.arrives {
				return false
			}
			result = raft.SnapshotFinish
			w.receive(t.Message)
			w.snapshots++
		}
		w.nodes[t.GetFrom()-1].raft.ReportSnapshot(t.GetTo(), result)
		return true
	})
	w.exchange()
}

// exchange delivers messages until there are no more.
func (w *world) exchange() {
	for busy := true; busy; {
		busy = false
		for _, n := range w.nodes {
			if n.works() && n.raft.HasReady() {
				busy = true
				w.handle(n, n.raft.Ready())
			}
		}
	}
}

func (w *world) handle(n *node, rd raft.Ready) {
	if !raft.IsEmptySnap(rd.Snapshot) {
		must(n.disk.ApplySnapshot(rd.Snapshot))
	}
	if !raft.IsEmptyHardState(rd.HardState) {
		must(n.disk.SetHardState(rd.HardState))
	}
	must(n.disk.Append(rd.Entries))
	n.raft.Advance(rd)
	st := n.raft.BasicStatus()
	n.seen.Leader = st.Lead
	n.seen.Term = st.GetTerm()
	n.seen.Commit = st.GetCommit()
	if i := w.leader(); i >= 0 && st.Lead == uint64(i+1) && st.GetCommit() >= w.nodes[i].seen.Commit {
		n.mute = false
	}
	first, err := n.disk.FirstIndex()
	must(err)
	if st.Applied > first+2*keptEntries {
		_, err := n.disk.CreateSnapshot(st.Applied, w.confState(), nil)
		must(err)
		must(n.disk.Compact(st.Applied - keptEntries))
	}
	for _, m := range rd.Messages {
		switch {
		case m.GetType() == raftpb.MsgSnap:
			w.snapshotsInFlight = append(w.snapshotsInFlight, snapshotInFlight{m, w.now + w.snapshotTakes})
		case w.passes(m):
			w.receive(m)
		case !w.open(int(m.GetFrom()-1), int(m.GetTo()-1), peerPort):
			n.raft.ReportUnreachable(m.GetTo())
		}
	}
}

func (w *world) passes(m *raftpb.Message) bool {
	from, to := int(m.GetFrom()-1), int(m.GetTo()-1)
	large := len(m.GetEntries()) > 0 || m.GetType() == raftpb.MsgSnap
	return w.open(from, to, peerPort) && !w.nodes[to].hung && (!large || w.cuts[from][to] != largePackets)
}

func (w *world) receive(m *raftpb.Message) {
	if err := w.nodes[m.GetTo()-1].raft.Step(m); err != nil && err != raft.ErrProposalDropped {
		panic(fmt.Sprint(m, err))
	}
}

// transferTo is etcd's MoveLeader at a member.
func (w *world) transferTo(from, to int) Outcome {
	switch {
	case w.nodes[from].seen.Leader != uint64(from+1):
		return Overtaken
	case w.refuse || w.nodes[from].hung:
		return Failed
	}
	w.nodes[from].raft.TransferLeader(uint64(to + 1))
	w.exchange()
	if w.leader() != to {
		return Failed
	}
	return Transferred
}
