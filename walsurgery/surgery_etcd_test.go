package walsurgery

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"twok/testing/lab"
)

// operate is the survivor's append as the agent does it, without the record.
func operate(t testing.TB, m member, remove ...uint64) (p Plan) {
	t.Helper()
	alone(func() { p = applyTo(t, m.wal(), remove) })
	t.Log(p)
	return p
}

// leadsAlone starts each survivor, and checks that it is the only member of its cluster, takes
// writes, and has every acknowledged write.
func leadsAlone(t testing.TB, w *lab.Writer, ms ...member) {
	t.Helper()
	for _, m := range ms {
		m.Start()
	}
	for _, m := range ms {
		audit(t, w, m)
		c := m.Client()
		_, err := c.Put(lab.Context(t), "after", "surgery")
		must(t, errors.Join(err, c.Close()))
		m.Kill()
	}
}

// The former leader and the former follower each lead alone after the append, started with the same
// flags, with every acknowledged write.
func TestSurvivorLeadsAlone(t *testing.T) {
	t.Parallel()
	lab.EachVersion(t, func(t *testing.T, version string) {
		t.Parallel()
		cr := crash(t, version)
		var ms []member
		for i, id := range cr.ids {
			m := cr.restore(t, 1-i)
			p := operate(t, m, id)
			if p.Term != p.State.Term+1 || p.Fork.Index != p.Last.Index+1 || !slices.Equal(p.Remove, []uint64{id}) {
				t.Fatalf("plan %+v", p)
			}
			ms = append(ms, m)
		}
		leadsAlone(t, cr.writes, ms...)
	})
}

// rejoin adds the loser as a learner, lets prepare give it a log under the new ID, starts it with its
// usual flags, promotes it and compares the two.
func rejoin(t testing.TB, w *lab.Writer, survivor, loser member, prepare func(newID uint64)) {
	t.Helper()
	c := survivor.Serving()
	id := lab.AddMember(t, c, loser.PeerURL, true)
	alone(func() { prepare(id) })
	loser.Start()
	lab.PromoteMember(t, c, id)
	audit(t, w, survivor, loser)
}

// The loser returns with its own log under a new ID, its tail diverged from the survivor's, on each
// version.
func TestRejoinWithRewrittenWAL(t *testing.T) {
	lab.EachVersion(t, func(t *testing.T, version string) {
		t.Parallel()
		cr := crash(t, version)
		loser, survivor := cr.restoreBoth(t)
		old := cr.ids[cr.leader]
		operate(t, survivor, old)
		survivor.Start()
		rejoin(t, cr.writes, survivor, loser, func(newID uint64) {
			before := entriesOf(t, loser.wal())
			aside, err := RewriteID(nil, loser.wal(), newID)
			if err != nil || aside != fmt.Sprintf("%s.before-%x", loser.wal(), old) || loser.id() != newID {
				t.Fatalf("set aside as %s: %v", aside, err)
			}
			if !slices.EqualFunc(before, entriesOf(t, loser.wal()), sameEntry) {
				t.Fatal("the rewrite changed the entries")
			}
		})
		if r, err := Replaced(loser.wal()); err != nil || len(r) != 1 {
			t.Fatalf("%v %v", r, err)
		}
	})
}

// The loser returns with nothing but a prepared log, by snapshot, because the survivor has compacted
// its log. Then it is a full member: both are killed again and it survives alone in its turn.
func TestRejoinFromEmptyThenSurvive(t *testing.T) {
	lab.Long(t)
	lab.EachVersion(t, func(t *testing.T, version string) {
		t.Parallel()
		cr := crash(t, version)
		survivor, loser := cr.restoreBoth(t)
		fork := operate(t, survivor, cr.ids[cr.follower]).Fork
		keep := "--snapshot-catchup-entries=10"
		if version == "3.5" {
			keep = "--experimental-snapshot-catchup-entries=10"
		}
		survivor.Start(keep)
		survivor.Serving()
		more := write(t, "/more/", 500, survivor)
		more.Stop()
		must(t, os.Rename(loser.DataDir, loser.DataDir+".aside"))
		rejoin(t, more, survivor, loser, func(newID uint64) {
			owner, err := ReadMetadata(survivor.wal())
			must(t, err)
			must(t, os.MkdirAll(filepath.Dir(loser.wal()), 0o700))
			must(t, CreateEmpty(nil, loser.wal(), Metadata{MemberID: newID, ClusterID: owner.ClusterID}))
		})
		survivor.Kill()
		loser.Kill()
		l, err := Inspect(nil, loser.wal())
		must(t, err)
		sum := l.Summary()
		l.Close()
		if sum.First.Index <= fork.Index || !sum.HasConfState || len(sum.Voters) != 1 || len(sum.Learners) != 1 {
			t.Fatalf("this return was not by snapshot: %+v", sum)
		}
		operate(t, loser, cr.ids[cr.leader])
		leadsAlone(t, more, loser)
		leadsAlone(t, cr.writes, loser)
	})
}

// Beside a running etcd under load Inspect is clean every time, sees the log grow, and nothing that
// needs the lock does anything.
func TestBesideRunningEtcd(t *testing.T) {
	t.Parallel()
	lab.EachVersion(t, func(t *testing.T, version string) {
		t.Parallel()
		cr := crash(t, version)
		m := cr.restore(t, 0)
		operate(t, m, cr.ids[1])
		m.Start()
		m.Serving()
		names := namesIn(t, m.wal())
		w := write(t, "/beside/", 1, m)
		first := lastOf(t, m)
		last := first
		for i := 0; i < 50 || last.Index < first.Index+50; i++ {
			l, err := Inspect(nil, m.wal())
			if err != nil {
				t.Fatalf("Inspect %d: %v", i, err)
			}
			s := l.Summary()
			if s.Last.Index < last.Index || s.MemberID != cr.ids[0] || s.Unsupported > 0 || s.Inconsistent != "" {
				t.Fatalf("Inspect %d: %+v after %v", i, s, last)
			}
			for e := range l.From(s.Last.Index - 100) {
				must(t, e.Err)
			}
			last = s.Last
			must(t, l.Close())
			if i%10 > 0 {
				continue
			}
			if locked, err := Locked(m.wal()); err != nil || !locked {
				t.Fatalf("Locked: %v %v", locked, err)
			}
			if _, err := Open(nil, m.wal()); !errors.Is(err, ErrLocked) {
				t.Fatalf("Open: %v", err)
			}
			if _, err := RewriteID(nil, m.wal(), 0xbeef); !errors.Is(err, ErrLocked) {
				t.Fatalf("RewriteID: %v", err)
			}
			if err := CreateEmpty(nil, m.wal(), Metadata{1, 2}); !errors.Is(err, ErrExists) {
				t.Fatalf("CreateEmpty: %v", err)
			}
		}
		m.Kill()
		w.Stop()
		if got := namesIn(t, m.wal()); !slices.Equal(got, names) {
			t.Fatalf("files %v became %v", names, got)
		}
		leadsAlone(t, w, m)
	})
}

// While a Log is open etcd cannot take the WAL; after Close it can.
func TestOpenLogKeepsEtcdOut(t *testing.T) {
	cr := crash(t, "3.7")
	m := cr.restore(t, 0)
	l, err := Open(nil, m.wal())
	must(t, err)
	etcd := m.Start()
	lab.Until(t, "etcd ends", func() bool { return !etcd.Alive() })
	if !strings.Contains(said(t, m), "failed to open WAL") {
		t.Fatal("etcd ended for another reason")
	}
	must(t, l.Close())
	if locked, err := Locked(m.wal()); err != nil || locked {
		t.Fatalf("Locked after Close: %v %v", locked, err)
	}
	idles(t, m)
}

// The next term matters: with the removal in the loser's own term, at an index where the loser has an
// entry of its own, the two logs look the same there. The loser keeps its entry, never applies the
// removal, and etcd panics. With P8's term the same loser returns.
func TestSameTermRemovalPanicsTheLoser(t *testing.T) {
	lab.EachVersion(t, func(t *testing.T, version string) {
		t.Parallel()
		cr := crash(t, version)
		for _, sameTerm := range []bool{true, false} {
			t.Run(fmt.Sprintf("same term %t", sameTerm), func(t *testing.T) { returnAfter(t, cr, sameTerm) })
		}
	})
}

// returnAfter lets the loser return to a survivor that removed it in its own term, or in P8's.
func returnAfter(t *testing.T, cr *crashed, sameTerm bool) {
	loser, survivor := cr.restoreBoth(t)
	alone(func() {
		l, err := Open(nil, survivor.wal())
		must(t, err)
		defer l.Close()
		p, err := l.Plan([]uint64{cr.ids[cr.leader]})
		must(t, err)
		if !sameTerm {
			must(t, errors.Join(l.Apply(p), l.Close()))
			return
		}
		p.Term, p.Fork.Term, p.End.Term = p.State.Term, p.State.Term, p.State.Term
		if err := l.Apply(p); !errors.Is(err, ErrStalePlan) {
			t.Fatalf("Apply took a plan in the old term: %v", err)
		}
		must(t, errors.Join(l.save(p), l.Close()))
	})
	survivor.Start()
	c := survivor.Serving()
	id := lab.AddMember(t, c, loser.PeerURL, true)
	alone(func() {
		_, err := RewriteID(nil, loser.wal(), id)
		must(t, err)
	})
	etcd := loser.Start()
	lab.Eventually(t, "the loser is promoted, or panics", func(ctx context.Context) error {
		// The panic comes when the loser applies what it cannot: before or after the
		// survivor has answered the promotion.
		if err := lab.TryPromote(ctx, c, id); sameTerm && etcd.Alive() {
			return fmt.Errorf("the loser lives with a removal in its own term (promotion: %v)", err)
		} else if !sameTerm {
			return err
		}
		return nil
	})
	if panicked := strings.Contains(said(t, loser), "member unknown"); panicked != sameTerm {
		t.Fatalf("the loser panicked: %t", panicked)
	}
}
