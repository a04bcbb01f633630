package bind

import (
	"testing"

	"twok/arbiter"
	"twok/internal/pair/failover"
	"twok/testing/lab"
)

// A pair moves away and back. Only the record that it has left is ever retired.
func TestMoveBackToARetiredKey(t *testing.T) {
	b := start(t)
	move := func(to, from string) Result {
		t.Helper()
		o := b.options(to)
		o.Rebind, o.Old = true, b.register(from)
		res, err := Init(b.WaitContext(), o)
		if err != nil || res.RetireErr != nil || failover.IsRetired(b.record(to)) || b.token().RecordID != b.record(to).ID {
			t.Fatalf("from %s to %s: %+v, %v", from, to, res, err)
		}
		return res
	}
	if res := move("one", "empty"); res.Retired {
		t.Errorf("nothing was there: %+v", res)
	}
	if res := move("one", "one"); res.Retired {
		t.Errorf("the present record: %+v", res)
	}
	away := move("two", "one")
	tombstone := b.record("one")
	if again := move("two", "one"); !away.Retired || !again.Retired || !failover.IsRetired(tombstone) || b.record("one") != tombstone {
		t.Fatalf("%+v, again %+v, left %+v", away, again, tombstone)
	}
	// The retired copy of a record that was in use counts as used too.
	tombstone.WholeGeneration, tombstone.WholeMembers, tombstone.WholeAt = tombstone.Generation, [2]uint64{1, 2}, 1
	b.store("one", tombstone)
	back := move("one", "two")
	if !back.Created || back.RecordID == tombstone.ID || back.Generation <= away.Generation || !failover.IsRetired(b.record("two")) {
		t.Errorf("back: %+v", back)
	}

	for key, cluster := range map[string]uint64{"unseen": tombstone.ClusterID, "foreign": tombstone.ClusterID + 1} {
		rec := failover.Create(arbiter.NewID(), cluster, failover.Stamp{Nonce: "n", Now: 1})
		b.store(key, rec)
		wasLeft := func(string) bool { return key == "foreign" }
		retired, err := Retire(b.WaitContext(), b.register(key), b.register("one"), back.RecordID, wasLeft)
		if retired || err != nil || b.record(key) != rec {
			t.Errorf("%s: retired %t, %v", key, retired, err)
		}
	}
}

// The token of a pair's move was committed by a member that had taken over in the meantime, so the
// new record names nobody. The next Init makes a record for that survivor.
func TestInitAfterAMissedTakeover(t *testing.T) {
	b := start(t)
	o := b.options("pair")
	first, err := Init(b.WaitContext(), o)
	b.Must(err)
	lone := b.LeaderSite()
	id := b.ID(lone)
	_, err = b.Client(lone).MemberRemove(b.WaitContext(), b.ID(lab.Other(lone)))
	b.Must(err)
	b.Must(b.Site(lab.Other(lone)).Stop())
	o.ClientURLs = []string{b.Site(lone).ClientURL}
	if res, err := Init(b.WaitContext(), o); err != nil || res.Created || res.Token {
		t.Errorf("not asked for: %+v, %v", res, err)
	}
	o.Rebind = true
	res, err := Init(b.WaitContext(), o)
	b.Must(err)
	rec, token := b.record("pair"), b.tokenAt(lone)
	if rec.ID == first.RecordID || rec.Survivor.ID != id || token.RecordID != rec.ID || token.Generation != rec.Generation-1 {
		t.Errorf("%+v, %+v, %+v", res, rec, token)
	}
	if again, err := Init(b.WaitContext(), o); err != nil || again.Created || again.Token {
		t.Errorf("again: %+v, %v", again, err)
	}
}
