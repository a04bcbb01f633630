package walsurgery

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"twok/testing/lab"
)

// A log of several segments that etcd itself began: the survivor leads alone and the loser returns
// with its rewritten log.
func TestSeveralSegments(t *testing.T) {
	lab.Long(t) // writes 400 MB
	smallSegments(t, 64<<20)
	version := "3.6"
	pair := newPair(t, version)
	for _, m := range pair {
		m.Start()
	}
	c := pair[0].Serving()
	val := strings.Repeat("x", 512<<10)
	var wg sync.WaitGroup
	for w := range 4 {
		wg.Go(func() {
			for i := range 66 {
				err := lab.Retry(lab.Context(t), "write", func(ctx context.Context) error {
					_, err := c.Put(ctx, fmt.Sprintf("big/%d/%d", w, i), val)
					return err
				})
				if err != nil {
					t.Error(err)
				}
			}
		})
	}
	wg.Wait()
	w := write(t, "/lab/", 200, pair[:]...)
	survivor, loser := pair[0], pair[1]
	survivor.Kill()
	loser.Kill()
	w.Stop()
	before := entriesOf(t, survivor.wal())
	operate(t, survivor, loser.id())
	after := entriesOf(t, survivor.wal())
	if len(after) != len(before)+1 || !slices.EqualFunc(after[:len(before)], before, sameEntry) {
		t.Fatal("the append changed the entries")
	}
	survivor.Start()
	rejoin(t, w, survivor, loser, func(id uint64) {
		old := loser.id()
		hash, entries := segmentsHash(t, loser.wal()), entriesOf(t, loser.wal())
		aside, err := RewriteID(nil, loser.wal(), id)
		must(t, err)
		if aside != fmt.Sprintf("%s.before-%x", loser.wal(), old) || segmentsHash(t, aside) != hash {
			t.Errorf("the old log is not in %s", aside)
		}
		l, err := Inspect(nil, loser.wal())
		must(t, err)
		defer l.Close()
		if s := l.Summary(); s.Segments < 3 || s.First.Index != 1 || s.MemberID != id || !slices.EqualFunc(slices.Collect(l.Entries()), entries, sameEntry) {
			t.Errorf("rewritten: %s", s)
		}
	})
	n, err := survivor.Client().Get(lab.Context(t), "big/", clientv3.WithPrefix(), clientv3.WithCountOnly())
	if err != nil || n.Count != 4*66 {
		t.Errorf("%v, %v", n, err)
	}
}

// The kill of a process does not lose what it handed to the kernel; a power
// failure does. Every prefix of the append's bytes, cut at any sector, is a log
// that Open repairs and on which the append completes.
func TestAppendTornAtAnySector(t *testing.T) {
	smallSegments(t, 1<<20)
	for _, version := range lab.Versions() {
		base := seed(t, version)
		s, err := scanDir(base)
		if err != nil {
			t.Fatal(err)
		}
		s.close()
		name, from := s.segs[0].name, s.off
		var many []uint64
		for i := range 60 {
			many = append(many, uint64(1000+i))
		}
		full := filepath.Join(fastDir(t), "full")
		must(t, os.CopyFS(full, os.DirFS(base)))
		p := applyTo(t, full, many)
		whole, err := os.ReadFile(filepath.Join(full, name))
		if err != nil {
			t.Fatal(err)
		}
		l, err := Inspect(nil, full)
		if err != nil {
			t.Fatal(err)
		}
		to := l.Summary().LogBytes
		l.Close()
		cuts := 0
		for at := from; at <= to; at += 8 {
			if at%sector != 0 && at != from && at+sector < to && at%(8*13) != 0 {
				continue // each sector boundary, and some frame boundaries and middles
			}
			cuts++
			dir := filepath.Join(fastDir(t), "cut")
			must(t, os.CopyFS(dir, os.DirFS(base)))
			b := slices.Clone(whole)
			clear(b[at:])
			must(t, os.WriteFile(filepath.Join(dir, name), b, 0o600))
			l, err := Open(nil, dir)
			if err != nil {
				// A frame cut in the middle of a sector is not torn for etcd: it has zeros
				// but no zero sector. That cannot happen to an aligned write; it is refused.
				if at%sector != 0 && typed(err) {
					continue
				}
				t.Fatalf("%s: cut at %d: %v", version, at, err)
			}
			if got := l.Summary().Last; got.Index < p.Last.Index {
				t.Fatalf("%s: cut at %d: the log ends at %s", version, at, got)
			}
			l.Close()
			applyTo(t, dir, many)
			if e := readAsEtcd(dir); e.err != nil || e.hs.Commit != e.last.Index || e.last.Index < p.End.Index {
				t.Fatalf("%s: cut at %d: etcd reads %+v", version, at, e)
			}
		}
		if cuts < 10 {
			t.Fatalf("only %d cuts", cuts)
		}
	}
}

func applyTo(t testing.TB, dir string, remove []uint64) Plan {
	t.Helper()
	l, err := Open(nil, dir)
	if err != nil {
		t.Fatal(err)
	}
	p, err := l.Plan(remove)
	if err != nil {
		t.Fatal(err)
	}
	if err := l.Apply(p); err != nil {
		t.Fatal(err)
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	return p
}

// etcd starts on a log that was rewritten from its snapshot on, and the old log stays whole.
func TestRewriteFromTheSnapshot(t *testing.T) {
	lab.Long(t) // writes 300 MB
	smallSegments(t, 64<<20)
	pair := newPair(t, "3.6")
	for _, m := range pair {
		m.Start()
	}
	c := pair[0].Serving()
	for i := range 140 {
		_, err := c.Put(lab.Context(t), fmt.Sprint("big/", i%4), strings.Repeat("x", 512<<10))
		must(t, err)
	}
	w := write(t, "/lab/", 300, pair[:]...)
	survivor, loser := pair[0], pair[1]
	survivor.Kill()
	loser.Kill()
	w.Stop()
	operate(t, survivor, loser.id())
	survivor.Start()
	summary := func() Summary {
		l, err := Inspect(nil, loser.wal())
		must(t, err)
		defer l.Close()
		return l.Summary()
	}
	rejoin(t, w, survivor, loser, func(id uint64) {
		hash, before := segmentsHash(t, loser.wal()), summary()
		if _, err := RewriteIDFrom(nil, loser.wal(), id, before.Last.Index+1); err == nil {
			t.Error("a snapshot that the log lacks was accepted")
		}
		aside, err := RewriteIDFrom(nil, loser.wal(), id, before.Snapshot.Index)
		must(t, err)
		after := summary()
		if before.Segments != 2 || after.Segments != 1 || after.Last != before.Last ||
			after.Snapshot != before.Snapshot || segmentsHash(t, aside) != hash {
			t.Errorf("%s became %s", before, after)
		}
	})
}
