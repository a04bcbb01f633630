package failover

import (
	"testing"

	"twok/arbiter"
)

// A voter whose peer URLs were changed while it was a learner may not claim, by neither ground:
// another member may do without its vote. Any other change of URLs is in nobody's way, nor is what
// happened to others.
func TestVoteUnsure(t *testing.T) {
	update := func(id uint64) ConfChange {
		return ConfChange{Kind: ChangeUpdate, ID: id, PeerURLs: []string{url(id)}}
	}
	add := func(id uint64) ConfChange { return ConfChange{Kind: ChangeAdd, ID: id} }
	learner := func(id uint64) ConfChange { return ConfChange{Kind: ChangeAddLearner, ID: id} }
	promote := func(id uint64) ConfChange { return ConfChange{Kind: ChangePromote, ID: id} }
	for _, c := range []struct {
		name    string
		changes []ConfChange
		want    bool
	}{
		{"nothing", nil, false},
		{"promoted, never updated", []ConfChange{learner(idA), promote(idA)}, false},
		{"updated before the promotion", []ConfChange{learner(idA), update(idA), promote(idA)}, true},
		{"the same, and again after it", []ConfChange{learner(idA), update(idA), promote(idA), update(idA)}, true},
		{"updated, and a voter without a promotion: before 3.6.12", []ConfChange{learner(idA), update(idA)}, true},
		{"updated after the promotion", []ConfChange{learner(idA), promote(idA), update(idA)}, false},
		{"its addition left the log", []ConfChange{update(idA), promote(idA)}, true},
		{"only its promotion is left", []ConfChange{promote(idA), update(idA), promote(idA)}, false},
		{"an addition as a voter that left the log", []ConfChange{update(idA)}, false},
		{"a voter's", []ConfChange{add(idA), update(idA), promote(idA)}, false},
		{"a learner that was refused, and the voter of that ID", []ConfChange{learner(idA), add(idA), update(idA)}, false},
		{"an addition as a learner that etcd rejected", []ConfChange{add(idA), learner(idA), update(idA)}, false},
		{"another one's update", []ConfChange{learner(idA), update(idB), promote(idA)}, false},
		{"its own between those of another one", []ConfChange{learner(idB), learner(idA), update(idA)}, true},
		{"a promotion whose addition left the log, and no update", []ConfChange{promote(idA)}, false},
		{"an update that etcd rejected, before it was there", []ConfChange{update(idA), learner(idA), promote(idA)}, false},
		{"another one", []ConfChange{learner(idB), update(idB), promote(idB), learner(idA), promote(idA)}, false},
	} {
		got := voteMayNotCount(idA, placed(30, 4, c.changes...))
		if got != c.want {
			t.Errorf("%s: %t, want %t", c.name, got, c.want)
		}
	}
	for _, r := range []arbiter.Record{baseRecord(), namedRecord()} {
		d := baseData()
		if _, why := Eligible(r, d, 0); why != None {
			t.Errorf("the base: %v", why)
		}
		d.VoteMayNotCount = true
		if g, why := Eligible(r, d, 0); g != NoGround || why != VoteUnsure {
			t.Errorf("unsure: %v, %v", g, why)
		}
	}
}

// A forced claim of such a member gives it a new ID. Its old one is removed first: Raft may know
// that as a learner, and would be left without any voter.
func TestForcedWithAnUnsureVote(t *testing.T) {
	d := baseData()
	d.VoteMayNotCount = true
	forcedUnderNewID(t, d)
}

// The same of a learner, which its survivor did not promote, or only in the log's tail.
func TestForcedLearner(t *testing.T) {
	members := []ConfMember{{ID: idA, Learner: true, PeerURLs: []string{url(idA)}}, {ID: idB, PeerURLs: []string{url(idB)}}}
	for _, tail := range [][]ConfChange{nil, {{Kind: ChangePromote, ID: idA}}} {
		d := baseData()
		d.Confs = foldSite(idA, []string{url(idA)}, members, nil, tail)
		forcedUnderNewID(t, d)
	}
	d := baseData() // the only voter in the end: etcd could not remove it first
	d.Confs = foldSite(idA, []string{url(idA)}, members, nil,
		[]ConfChange{{Kind: ChangePromote, ID: idA}, {Kind: ChangeRemove, ID: idB}})
	if got := ForcedClaim(baseRecord(), d, 99, Stamp{}); got.Survivor.ID != idA {
		t.Errorf("the only voter goes on as %x", got.Survivor.ID)
	}
}

func forcedUnderNewID(t *testing.T, d Data) {
	t.Helper()
	order := Force(baseRecord(), arbiter.Member{ID: idA}, "", "", Stamp{Nonce: "order"})
	if g, why := Eligible(order, d, 0); g != ByForce {
		t.Fatalf("refused: %v", why)
	}
	claim := ForcedClaim(order, d, 99, Stamp{Nonce: "claim"})
	got := AppendFor(d, claim)
	want := Action{Kind: Append, For: ToChangeData, Term: claim.Fork.Term, Forced: true, ID: 99, Remove: [MaxRemove]uint64{idA, idB}, FormerIDs: 1}
	if got != want {
		t.Errorf("%+v, want %+v", got, want)
	}
	d.OwnURLsUnknown = true
	if _, why := Eligible(order, d, 0); why != EtcdNeverSeen {
		t.Errorf("without its URLs: %v", why)
	}
}
