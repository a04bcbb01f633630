package bind

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"twok/arbiter"
	"twok/arbiter/arbitertest"
	"twok/internal/pair/failover"
	"twok/testing/lab"
)

// A pair moves away and back. Only the record that it has left is ever retired.
func TestMoveBackToARetiredKey(t *testing.T) {
	b := start(t)
	type outcome struct {
		Result
		Retired bool
	}
	move := func(to, from string) (res outcome) {
		t.Helper()
		o := b.options(to)
		o.Rebind, o.Old = true, b.register(from)
		var err, retireErr error
		res.Result, err = Init(b.WaitContext(), o)
		res.Retired, retireErr = Retirement{Former: o.Old, Present: o.Register, PresentID: res.RecordID}.Do(b.WaitContext())
		if err != nil || retireErr != nil || failover.IsRetired(b.record(to)) || b.token().RecordID != b.record(to).ID {
			t.Fatalf("from %s to %s: %+v, %v, %v", from, to, res, err, retireErr)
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
		r := Retirement{Former: b.register(key), Present: b.register("one"), PresentID: back.RecordID, Nonces: map[string]string{}}
		if key == "foreign" {
			r.Nonces[rec.ID] = rec.Nonce
		}
		retired, err := r.Do(b.WaitContext())
		if retired || errors.Is(err, ErrUnseen) != (key == "unseen") || b.record(key) != rec {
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

// Copies of a pair have moved, and the original goes on with the record (P3).
func TestRecordInUseIsNotRetired(t *testing.T) {
	for name, c := range map[string]struct {
		lastRead  string
		writtenIn time.Duration // zero: never again
		want      error
	}{
		"it was left":                     {lastRead: "n"},
		"written since, and now at rest":  {lastRead: "older", want: ErrInUse},
		"written a minute after the move": {lastRead: "n", writtenIn: time.Minute, want: ErrInUse},
	} {
		synctest.Test(t, func(t *testing.T) {
			former, present := arbitertest.NewMemory(), arbitertest.NewMemory()
			put := func(m *arbitertest.Memory, id, nonce string) {
				value, err := arbiter.Encode(failover.Create(id, 7, failover.Stamp{Nonce: nonce, Now: 1}))
				if err != nil {
					t.Error(err)
				}
				m.Put(value)
			}
			oldID, newID := arbiter.NewID(), arbiter.NewID()
			put(former, oldID, "n")
			put(present, newID, "n")
			if c.writtenIn > 0 {
				time.AfterFunc(c.writtenIn, func() { put(former, oldID, "later") })
			}
			retired, err := Retirement{Former: former.Client(), Present: present.Client(), PresentID: newID,
				Nonces: map[string]string{oldID: c.lastRead}, Quiet: QuietTime}.Do(t.Context())
			if !errors.Is(err, c.want) || retired != (c.want == nil) {
				t.Errorf("%s: retired %t, %v", name, retired, err)
			}
		})
	}
}
