package leader

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"
)

var histories = flag.Int("histories", 150, "how many random histories TestRandomHistories runs")

// rescueTimeout bounds the wait of a voter whom a transfer would help: an election, the snapshot of
// the member that asks, and the wait for a restarted voter. The hold comes on top.
const rescueTimeout = 40 * time.Second

// Links break and heal, and members crash and fall behind, for ten minutes. A voter whom a transfer
// would help gets it within a bound, which only earlier transfers may raise.
func TestRandomHistories(t *testing.T) {
	transfers, snapshots := 0, 0
	for n := range uint64(rounds(*histories)) {
		seed(t, n)
		r := rand.New(rand.NewPCG(n, 3))
		w := newWorld(3+2*r.IntN(2), a)
		for _, node := range w.nodes {
			node.next = time.Duration(r.IntN(500)) * time.Millisecond
		}
		var story []string
		for w.now < 10*time.Minute {
			story = append(story, fmt.Sprintf("%v: %s", w.now, w.disturb(r)))
			lasts := []time.Duration{500, 1500, 4000, 15000, 90000}[r.IntN(5)] * time.Millisecond
			if broken := w.watch(lasts); broken != "" {
				t.Fatalf("history %d: %s\n%s\n%s", n, broken, strings.Join(story, "\n"), w)
			}
		}
		transfers += len(w.transfers)
		snapshots += w.snapshots
	}
	t.Logf("%d transfers, %d snapshots", transfers, snapshots)
	if min(transfers, snapshots) < rounds(*histories) {
		t.Error("the histories are too quiet")
	}
}

func (w *world) disturb(r *rand.Rand) string {
	i, j := r.IntN(len(w.nodes)), r.IntN(len(w.nodes))
	if leader := w.leader(); leader >= 0 && r.IntN(2) == 0 {
		i = leader
	}
	switch kind := r.IntN(8); {
	case kind < 3 && i != j:
		w.cut(i, j, []cut{allPorts, allPorts, peerPort}[kind])
		return fmt.Sprintf("%d-%d is cut (%d)", i, j, w.cuts[i][j])
	case kind < 5:
		w.crash(i)
		w.run(time.Duration(r.IntN(3000)) * time.Millisecond)
		w.start(i)
		return fmt.Sprintf("%d has restarted", i)
	case kind == 5:
		w.crash(i)
		return fmt.Sprintf("%d crashes", i)
	}
	w.cuts = [5][5]cut{}
	for i, n := range w.nodes {
		if n.down {
			w.start(i)
		}
	}
	return "all is repaired"
}

// watch lets time pass without a new fault, and says which promise is broken.
func (w *world) watch(d time.Duration) string {
	since, before := w.now, len(w.transfers)
	for end := w.now + d; w.now < end; w.run(raftTick) {
		if !w.helpable() {
			since = w.now
		}
		hold := Defaults().Hold
		for _, m := range w.transfers {
			if since-m.at < dampingWindow {
				hold = min(2*hold, maxHold)
			}
		}
		if w.now-since > rescueTimeout+hold {
			return "a voter waits for a transfer that would help it"
		}
	}
	for _, m := range w.transfers[before:] {
		if m.cutsOff() {
			return "a transfer has cut somebody off"
		}
	}
	return ""
}

// A rescue leaves a-b cut, and c as the leader. Then c's etcd crashes, and a or b wins the election.
func TestRescueAfterTheLeaderHasCrashed(t *testing.T) {
	rescues := 0
	for n := range uint64(40) {
		seed(t, n)
		w := newWorld(3, c)
		w.cut(a, b, allPorts)
		w.run(time.Minute)
		w.crash(c)
		w.run(3 * time.Second)
		w.start(c)
		w.run(8 * time.Second)
		if w.leader() != c {
			t.Fatal(w)
		}
		rescues += len(w.transfers)
	}
	if rescues == 0 {
		t.Error("c has won each election by itself")
	}
}

func TestCrashesDoNotRaiseTheHold(t *testing.T) {
	seed(t, 1)
	w := newWorld(3, a)
	for range 12 {
		w.run(5 * time.Second)
		leader := w.leader()
		w.crash(leader)
		w.run(10 * time.Second)
		w.start(leader)
	}
	for _, n := range w.nodes {
		if n.last.Hold != Defaults().Hold {
			t.Fatal(w)
		}
	}
}

// b is so far behind that the rescue begins with a snapshot, during which c loses the leadership.
func TestRescueWithASnapshotStartsNoCooldown(t *testing.T) {
	seed(t, 1)
	w := newWorld(3, a)
	w.cut(a, b, allPorts)
	w.nodes[c].runs = false
	w.run(2 * time.Minute)
	w.nodes[c].runs = true
	w.run(15 * time.Second)
	if w.leader() != c || len(w.snapshotsInFlight) != 1 {
		t.Fatal(w)
	}
	w.transferTo(c, a)
	w.snapshotsInFlight = nil
	w.run(6 * time.Second)
	if w.leader() != c {
		t.Error(w)
	}
}

// The key of the weights is deleted, and the lighter member writes its weight first.
func TestDeletedWeightsCauseNoTransfer(t *testing.T) {
	seed(t, 1)
	w := newWorld(3, a)
	w.nodes[a].settings.Weight = 10
	w.nodes[c].settings.Weight = 5
	w.run(10 * time.Minute)
	w.nodes[a].unpublished = true
	w.run(2 * listInterval) // a reads the key, and may have just tried a write
	w.nodes[a].unpublished = false
	w.run(time.Minute)
	if len(w.transfers) > 0 {
		t.Fatal(w)
	}
	w.nodes[a].unpublished = true // for good, as when its process was removed
	w.run(time.Minute)
	if w.leader() != c {
		t.Error(w)
	}
}

// Under load a follower is always some entries behind its leader, however often it is polled.
func TestFollowerThatLagsALittleStillAsks(t *testing.T) {
	var s State
	var d Decision
	for at := minPollInterval; !d.Transfer(); at += minPollInterval {
		if at > 5*time.Second {
			t.Fatal(d.Reason, d.Detail)
		}
		commit := uint64(1000 + at.Milliseconds())
		self := Member{ID: 3, Answered: true, Leader: 1, Commit: commit - 300}
		s, d = Step(s, Observation{Now: at, Self: self, Members: []Member{
			{ID: 1, Answered: true, Leader: 1, Commit: commit, Peer: Reached},
			{ID: 2, Answered: true, Peer: Reached}, self,
		}}, Defaults().DecisionSettings)
	}
}
