package leader

import (
	"math/rand/v2"
	"reflect"
	"testing"
	"time"
)

const a, b, c, d, e = 0, 1, 2, 3, 4

// rounds is n, or a quarter of it in a short run.
func rounds(n int) int {
	if testing.Short() {
		return n / 4
	}
	return n
}

// cutBy cuts the links by the digits of a number.
func (w *world) cutBy(number, kinds int) {
	for i := range w.nodes {
		for j := range i {
			w.cut(i, j, cut(number%kinds))
			number /= kinds
		}
	}
}

// Every kind of cut on every link, with every leader, set of processes and restarted member.
func TestEveryCutOfThree(t *testing.T) {
	seed(t, 1)
	moved := 0
	for cuts := range 4 * 4 * 4 {
		for leader := range 3 {
			if testing.Short() && leader != cuts%3 {
				continue
			}
			for running := 1; running < 8; running++ {
				for restarted := -1; restarted < 3; restarted++ {
					w := newWorld(3, leader)
					for i, n := range w.nodes {
						n.runs = running>>i&1 == 1
					}
					if restarted >= 0 {
						w.start(restarted)
					}
					w.cutBy(cuts, 4)
					if broken := w.violation(25 * time.Second); broken != "" {
						t.Fatalf("%s: %s", broken, w)
					}
					moved += len(w.transfers)
				}
			}
		}
	}
	t.Logf("%d transfers", moved)
	if moved == 0 {
		t.Error("there was no transfer")
	}
}

// Every set of cut links, with every leader.
func TestEveryCutOfFive(t *testing.T) {
	seed(t, 1)
	moved := 0
	for cuts := range 1 << 10 {
		for leader := range 5 {
			if testing.Short() && leader != cuts%5 {
				continue
			}
			w := newWorld(5, leader)
			w.cutBy(cuts, 2)
			if broken := w.violation(15 * time.Second); broken != "" {
				t.Fatalf("%s: %s", broken, w)
			}
			moved += len(w.transfers)
		}
	}
	t.Logf("%d transfers", moved)
	if moved == 0 {
		t.Error("there was no transfer")
	}
}

// Random cuts of single ports too, with members that are down, restarted or learners.
func TestRandomCutsOfFive(t *testing.T) {
	seed(t, 1)
	r, moved := rand.New(rand.NewPCG(1, 2)), 0
	for range rounds(200) {
		for leader := range 5 {
			w := newWorld(5, leader)
			for i, n := range w.nodes {
				n.runs = r.IntN(5) > 0
				n.next = time.Duration(r.IntN(500)) * time.Millisecond
				n.settings.Weight = r.IntN(3)
				switch fate := r.IntN(16); {
				case fate < 2:
					w.start(i)
				case fate < 4:
					w.crash(i)
				case fate == 4 && i != leader:
					w.demote(i)
				}
				for j := range i {
					if r.IntN(4) == 0 {
						w.cut(i, j, []cut{allPorts, allPorts, peerPort, clientPort}[r.IntN(4)])
					}
				}
			}
			if broken := w.violation(40 * time.Second); broken != "" {
				t.Fatalf("%s: %s", broken, w)
			}
			moved += len(w.transfers)
		}
	}
	t.Logf("%d transfers", moved)
	if moved < rounds(200)/2 {
		t.Error("too few cases have a transfer")
	}
}

// Each situation begins after five quiet seconds in which a leads.
func TestSituations(t *testing.T) {
	seed(t, 1)
	const s = time.Second
	ab := func(w *world) { w.cut(a, b, allPorts) }
	for _, x := range []struct {
		name    string
		members int
		change  func(*world)
		to      int           // the leader after a minute
		after   time.Duration // that the transfer takes, and up to two seconds more
		reason  Reason        // of c at the end
	}{
		{"nothing", 3, func(*world) {}, a, 0, AllFollow},
		{"a-b", 3, ab, c, 3 * s / 2, Leading},
		{"large packets", 3, func(w *world) { w.cut(a, b, largePackets) }, c, 10 * s, Leading},
		{"restarted", 3, func(w *world) { ab(w); w.start(b) }, c, 15 * s, Leading},
		{"b-c", 3, func(w *world) { w.cut(b, c, allPorts) }, a, 0, MemberUnreached},
		{"b down", 3, func(w *world) { w.crash(b) }, a, 0, MemberUnreached},
		{"a and b down", 3, func(w *world) { w.crash(a); w.crash(b) }, -1, 0, Leaderless},
		{"c down", 3, func(w *world) { w.crash(c) }, a, 0, EtcdUnreached},
		{"a closed client port", 3, func(w *world) { w.cut(b, c, clientPort) }, a, 0, AllFollow},
		{"the leader's closed", 3, func(w *world) { ab(w); w.cut(a, c, clientPort) }, a, 0, LeaderUnreached},
		{"a snapshot", 3, func(w *world) {
			w.snapshotTakes = time.Hour
			w.crash(b)
			w.run(2 * time.Minute)
			w.start(b)
			w.nodes[b].mute = false
		}, a, 0, CatchingUp},
		{"a slow start", 3, func(w *world) { w.start(b); w.nodes[b].hung = true }, a, 0, CatchingUp},
		{"a short start without metrics", 3, func(w *world) {
			w.start(b)
			w.nodes[b].hung = true
			w.nodes[a].noMetrics = true
			w.run(10 * s)
			w.nodes[b].hung = false
		}, a, 0, AllFollow},
		{"a disk that pauses", 3, func(w *world) {
			w.nodes[b].hung = true
			w.run(8 * s)
			w.nodes[b].hung = false
		}, a, 0, AllFollow},
		{"observe", 3, func(w *world) { ab(w); w.nodes[c].settings.Observe = true }, a, 0, ModeObserve},
		{"two voters", 3, func(w *world) { w.demote(b) }, a, 0, TooFewVoters},
		{"a learner", 4, func(w *world) { ab(w); w.demote(c) }, d, 3 * s / 2, Learner},
		{"a cut-off learner", 4, func(w *world) { ab(w); w.demote(b) }, a, 0, AllFollow},
		{"five, a-b", 5, ab, c, 3 * s / 2, Leading},
		{"five, a-b and c-d", 5, func(w *world) { ab(w); w.cut(c, d, allPorts) }, e, 5 * s / 2, MemberUnreached},
		{"five, a heavier one", 5, func(w *world) { ab(w); w.nodes[e].settings.Weight = 1 }, e, 3 * s / 2, AllFollow},
		{"five, one down", 5, func(w *world) { ab(w); w.crash(d) }, c, 3 * s / 2, Leading},
		{"five, one down, no metrics", 5,
			func(w *world) { ab(w); w.crash(d); w.nodes[a].noMetrics = true }, a, 0, MemberUnreached},
		{"five, c gets no entries", 5, func(w *world) { ab(w); w.nodes[c].hung = true }, d, 3 * s / 2, Election},
	} {
		t.Run(x.name, func(t *testing.T) {
			w := newWorld(x.members, a)
			w.run(5 * s)
			x.change(w)
			w.run(time.Minute)
			if w.leader() != x.to || len(w.transfers) != min(max(x.to, 0), 1) || w.nodes[c].last.Reason != x.reason {
				t.Fatal(w)
			}
			for _, m := range w.transfers {
				if took := m.at - 5*s; took < x.after || took > x.after+2*s {
					t.Errorf("the transfer came after %v, want %v", took, x.after)
				}
			}
		})
	}
}

// A member whose disk hangs looks like one that loses large packets, but only until the first transfer.
func TestHungMemberCostsOneTransfer(t *testing.T) {
	seed(t, 1)
	for _, n := range []int{3, 5} {
		w := newWorld(n, a)
		w.run(time.Second)
		w.nodes[b].hung = true
		w.run(time.Hour)
		if len(w.transfers) != 1 {
			t.Error(w)
		}
	}
}

// b loses large packets on both of its links, so no leader helps it.
func TestTransferThatDoesNotHelp(t *testing.T) {
	seed(t, 1)
	w := newWorld(3, a)
	w.cut(a, b, largePackets)
	w.cut(c, b, largePackets)
	w.run(7 * time.Minute)
	if len(w.transfers) != 1 || w.nodes[a].last.Reason != Cooldown {
		t.Fatal(w)
	}
	w.run(time.Hour)
	if len(w.transfers) < 2 || len(w.transfers) > 8 {
		t.Error(w)
	}
	// One link is repaired, which only a transfer can find out.
	other := a + c - w.leader()
	w.cut(other, b, whole)
	w.run(dampingWindow + time.Minute)
	if w.leader() != other {
		t.Error(w)
	}
}

func TestFlapping(t *testing.T) {
	seed(t, 1)
	for _, seconds := range []time.Duration{1, 3, 10, 60} {
		period := seconds * time.Second
		w := newWorld(3, a)
		w.nodes[a].settings.Weight = 1
		for w.now < time.Hour {
			w.cut(a, b, allPorts)
			w.run(period)
			w.cut(a, b, whole)
			w.run(period)
		}
		// A cut that is shorter than the election timeout may pass unnoticed.
		if len(w.transfers) > 1 || len(w.transfers) == 0 && period > 2*time.Second {
			t.Errorf("one link, %v: %s", period, w)
		}

		// The worst case: whoever leads loses b. Transfers end when the hold is longer than a cut.
		w = newWorld(3, a)
		allowed := 0
		for hold := Defaults().Hold; hold < period; hold *= 2 {
			allowed++
		}
		for w.now < dampingWindow-period {
			leader := w.leader()
			w.cut(leader, b, allPorts)
			w.run(period)
			w.cut(leader, b, whole)
			w.run(time.Second)
		}
		if len(w.transfers) > allowed || len(w.transfers) == 0 && period > 2*time.Second {
			t.Errorf("the leader's link, %v: want at most %d transfers: %s", period, allowed, w)
		}
	}
}

func TestHoldDoublesAndIsForgotten(t *testing.T) {
	seed(t, 1)
	w := newWorld(3, a)
	w.crash(b)
	for i := range 12 {
		w.run(time.Second)
		if got, want := w.nodes[c].last.Hold, min(500*time.Millisecond<<i, maxHold); got != want {
			t.Errorf("after %d changes: %v, want %v", i, got, want)
		}
		w.transferTo(w.leader(), a+c-w.leader())
	}
	w.run(dampingWindow + time.Second)
	if w.nodes[c].last.Hold != 500*time.Millisecond {
		t.Error(w.nodes[c].last.Hold)
	}
}

func TestFailedRequestsAreSpaced(t *testing.T) {
	seed(t, 1)
	w := newWorld(3, a)
	w.refuse = true
	w.cut(a, b, allPorts)
	w.run(20 * time.Second)
	if w.nodes[c].last.Reason != TransferFailed {
		t.Error(w)
	}
	w.run(9 * time.Minute)
	if len(w.transfers) < 5 || len(w.transfers) > 11 {
		t.Error(w)
	}
	w.refuse = false
	w.run(maxHold + 5*time.Second)
	if w.leader() != c {
		t.Error(w)
	}
}

func TestWeights(t *testing.T) {
	seed(t, 1)
	w := newWorld(5, c)
	w.nodes[b].settings.Weight = 5
	w.nodes[d].settings.Weight = 10
	w.nodes[c].settings.Weight = -1
	w.run(5*time.Minute - time.Second)
	if len(w.transfers) > 0 || w.nodes[d].last.Reason != Settling {
		t.Fatal(w)
	}
	w.run(time.Hour)
	if len(w.transfers) != 1 || w.leader() != d {
		t.Fatal(w)
	}
	// The leadership stays away while the cut lasts, even if only the peer port is cut.
	for _, kind := range []cut{allPorts, peerPort} {
		w.transfers = nil
		w.cut(d, a, kind)
		w.run(time.Hour)
		if len(w.transfers) != 1 || w.leader() != b {
			t.Fatal(w)
		}
		w.cut(d, a, whole)
		w.run(time.Hour)
		if len(w.transfers) != 2 || w.leader() != d {
			t.Fatal(w)
		}
	}
}

// The preferred member cannot see that its link loses large packets until it leads.
func TestReturnByWeightSlowsDown(t *testing.T) {
	seed(t, 1)
	w := newWorld(3, c)
	w.nodes[a].settings.Weight = 1
	w.cut(a, b, largePackets)
	// It tries after 5, 10, 20, 40 and 80 minutes, and each time c takes the leadership back.
	w.run(3 * time.Hour)
	if len(w.transfers) != 10 || w.leader() != c {
		t.Error(w)
	}
}

// Each case changes the poll at which c would request a transfer.
func TestGuards(t *testing.T) {
	seed(t, 1)
	w := newWorld(5, a)
	w.run(5 * time.Second)
	w.cut(a, b, allPorts)
	for w.nodes[c].last.Reason != Holding {
		w.run(minPollInterval)
	}
	for _, n := range w.nodes {
		n.runs = false
	}
	w.run(w.nodes[c].next - w.now)
	before := w.nodes[c].state
	decide := func(change func(*Observation, *DecisionSettings)) Decision {
		obs, settings := w.observation(c), Defaults().DecisionSettings
		change(&obs, &settings)
		obs.Self = obs.Members[min(c, len(obs.Members)-1)]
		obs.Self.ID = c + 1
		_, decision := Step(before, obs, settings)
		return decision
	}
	first := decide(func(*Observation, *DecisionSettings) {})
	if !first.Transfer() || first.Leader != a+1 {
		t.Fatalf("%+v", first)
	}
	follow := func(obs *Observation) { obs.Members[b].Leader, obs.Members[b].Commit = a+1, obs.Members[a].Commit }
	for name, x := range map[string]struct {
		want   Reason
		change func(*Observation, *DecisionSettings)
	}{
		"the hold":         {Holding, func(obs *Observation, _ *DecisionSettings) { obs.Now -= time.Millisecond }},
		"a frozen process": {Holding, func(obs *Observation, _ *DecisionSettings) { obs.Now += time.Minute }},
		"no probe":         {Holding, func(obs *Observation, _ *DecisionSettings) { obs.Members[d].Peer = NotAsked }},
		"own log":          {Behind, func(obs *Observation, _ *DecisionSettings) { obs.Members[c].Commit = 1 }},
		"a heavier one":    {OthersFirst, func(obs *Observation, _ *DecisionSettings) { obs.Members[e].Weight = 1 }},
		"own login":        {NoAccess, func(obs *Observation, _ *DecisionSettings) { obs.Members[c] = Member{Denied: true} }},
		"the leader's":     {NoAccess, func(obs *Observation, _ *DecisionSettings) { obs.Members[a] = Member{ID: a + 1, Denied: true} }},
		"not listed":       {NoMemberList, func(obs *Observation, _ *DecisionSettings) { obs.Members = obs.Members[:2] }},
		"a newer leader":   {Election, func(obs *Observation, _ *DecisionSettings) { obs.Members[e].Leader, obs.Members[e].Term = e+1, 9 }},
		"stepped down":     {Election, func(obs *Observation, _ *DecisionSettings) { obs.Members[a].Leader = 0 }},
		"a follower's peer port": {MemberUnreached, func(obs *Observation, _ *DecisionSettings) {
			obs.Members[d].Peer = NotReached
		}},
		"no quorum": {NoQuorum, func(obs *Observation, _ *DecisionSettings) { obs.Members[d].Leader, obs.Members[e].Leader = 0, 0 }},
		"weight":    {WeightUnpublished, func(obs *Observation, s *DecisionSettings) { follow(obs); s.Weight = 1 }},
	} {
		if got := decide(x.change); got.Reason != x.want || got.Detail == "" {
			t.Errorf("%s: %s (%s), want %s", name, got.Reason, got.Detail, x.want)
		}
	}
	if again := decide(func(*Observation, *DecisionSettings) {}); !reflect.DeepEqual(first, again) {
		t.Errorf("Step has changed its input: %+v", again)
	}
}
