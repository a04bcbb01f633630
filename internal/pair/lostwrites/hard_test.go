package lostwrites

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"twok/arbiter"
	"twok/internal/pair/failover"
	pairtoken "twok/internal/pair/token"
	"twok/testing/lab"
	"twok/walsurgery"
)

// token writes a pair token as P14 would, and returns its revision.
func (p *pair) token(generation uint64) int64 {
	p.Helper()
	st, err := p.Site("a").Status(p.WaitContext())
	p.Must(err)
	a, b := p.ids["a"], p.ids["b"]
	tok := failover.Token{Present: true, RecordID: recordID, Generation: generation,
		Cluster: st.Header.ClusterId,
		Members: [2]uint64{min(a, b), max(a, b)}, Term: st.RaftTerm}
	v, err := pairtoken.Encode(tok, arbiter.NewNonce())
	p.Must(err)
	r, err := p.Client("a").Put(p.WaitContext(), pairtoken.Key, string(v))
	p.Must(err)
	return r.Header.Revision
}

const recordID = "0123456789abcdef0123456789abcdef"

// etcd 3.5 and 3.6 leave out the reads of a transaction that they apply again after a start. So they
// carry one out that they had refused, because it read a revision that is not there (etcd issue
// 18667). The list has what clients were told: before that start nothing, and after it the write.
func TestCarriedOutLater(t *testing.T) {
	t.Parallel()
	lab.EachVersion(t, func(t *testing.T, minor string) {
		t.Parallel()
		p := startPair(t, minor, "--backend-batch-interval=1h", "--backend-batch-limit=1000000")
		p.split()
		p.lead("a")
		c := p.Client("a")
		start, err := c.Put(p.WaitContext(), "x", "")
		p.Must(err)
		_, err = c.Txn(p.WaitContext()).Then(clientv3.OpPut("refused", ""),
			clientv3.OpGet("x", clientv3.WithRev(1<<40))).Commit()
		if !errors.Is(err, rpctypes.ErrFutureRev) {
			t.Fatal(err)
		}
		for _, when := range []string{"refused", "after a start"} {
			_, err := c.Put(p.WaitContext(), "x", when)
			p.Must(err)
			want, _ := p.watch(c, start.Header.Revision)
			p.kill("a")
			same(t, listed(t, p.open(p.against())), want)
			t.Logf("%s: %d changes", when, len(want))
			p.lead("a")
			p.flush(c)
		}
	})
}

// Of what was compacted beyond the fork the last value of each key is listed, and the survivor
// tells which keys were deleted, by a range too.
func TestCompacted(t *testing.T) {
	t.Parallel()
	lab.EachVersion(t, func(t *testing.T, minor string) {
		t.Parallel()
		p := startPair(t, minor)
		before(p, p.Client("a"))
		p.split()
		p.lead("a")
		c := p.Client("a")
		ctx := p.WaitContext()
		start, err := c.Get(ctx, "x")
		p.Must(err)
		fork := start.Header.Revision
		mod := map[string]int64{}
		for i := range 200 { // as Kubernetes writes
			k := fmt.Sprintf("object/%d", i%20)
			r, err := c.Txn(ctx).If(clientv3.Compare(clientv3.ModRevision(k), "=", mod[k])).
				Then(clientv3.OpPut(k, fmt.Sprint("version ", i))).Else(clientv3.OpGet(k)).Commit()
			p.Must(err)
			if !r.Succeeded {
				t.Fatal("a compare failed")
			}
			mod[k] = r.Header.Revision
			if i%7 == 0 { // and loses
				r, err := c.Txn(ctx).If(clientv3.Compare(clientv3.ModRevision(k), "=",
					1)).Then(clientv3.OpPut(k, fmt.Sprint("never ",
					i))).Else(clientv3.OpGet(k)).Commit()
				if err != nil || r.Succeeded {
					t.Fatal(r, err)
				}
			}
		}
		_, err = c.Delete(ctx, "object/3")
		p.Must(err)
		_, err = c.Delete(ctx, "shared/00")
		p.Must(err)
		_, err = c.Delete(ctx, "shared/1", clientv3.WithPrefix())
		p.Must(err)
		for range 2 {
			_, err = c.Put(ctx, "after", "1")
			p.Must(err)
		}
		want, last := p.watch(c, fork+1)
		_, err = c.Compact(ctx, last-1, clientv3.WithCompactPhysical())
		p.Must(err)
		_, err = c.Defragment(ctx, p.Site("a").ClientURL)
		p.Must(err)
		p.flush(c)
		p.kill("a")
		l := p.open(p.against())
		covers(t, l, want)
		// 19 objects, and "after" twice: the first time at the revision of the compaction.
		if len(l.Changes) != 21 || l.LowRevision != fork || l.HighRevision != fork ||
			l.Compacted != last-1 {
			t.Errorf("%d changes of %d; fork %d to %d, compacted %d; %q", len(l.Changes), len(want),
				l.LowRevision, l.HighRevision, l.Compacted, l.Notes)
		}
		if n := len(l.Unknown); n == 0 || l.Unknown[n-1].What != `delete of "shared/1" to "shared/2"` {
			t.Errorf("the last of the unknown entries is not the deletion of the range: %+v", l.Unknown)
		}
		p.lead("b")
		cb := p.Client("b")
		_, err = cb.Put(ctx, "shared/11", "survivor's")
		p.Must(err)
		_, err = cb.Put(ctx, "later", "x")
		p.Must(err)
		for range 2 { // it may be repeated
			p.Must(l.Compare(ctx, cb))
			deleted := map[string]bool{}
			for _, k := range l.Keys {
				if k.Status != Lost {
					t.Errorf("%q: %s, want lost: %+v now %+v", k.Key, k.Status, k.AtFork, k.Now)
				}
				if k.Presumed == k.Lost.Exists {
					t.Errorf("%q: presumed deleted %t, exists %t", k.Key, k.Presumed, k.Lost.Exists)
				}
				if !k.Lost.Exists {
					deleted[string(k.Key)] = true
				}
			}
			// shared/00 and the range without the key that the survivor has written since.
			if len(deleted) != 10 || !deleted["shared/00"] || !deleted["shared/10"] ||
				deleted["shared/11"] || len(l.Keys) != 30 || len(l.Changes) != 31 {
				t.Errorf("deleted: %v, %d keys, %d changes", deleted, len(l.Keys), len(l.Changes))
			}
		}
		if testing.Short() {
			return // the script needs etcdctl
		}
		if out, err := runScript(p, l, false); err != nil {
			t.Fatalf("replay: %v, %s", err, out)
		}
		if got := keysOf(p, cb); got["shared/00"] != "" || got["shared/11"] != "survivor's" ||
			got["object/5"] != "version 185" || len(got) != 30-10+19+3 {
			t.Errorf("after the replay %q", got)
		}
	})
}

// The other member was forced with older data, so the pair has written its token after the fork.
func TestTokenAfterTheFork(t *testing.T) {
	t.Parallel()
	p := startPair(t, "3.7")
	p.split()
	p.lead("a")
	c := p.Client("a")
	first, err := c.Put(p.WaitContext(), "before the token", "lost")
	p.Must(err)
	p.token(1)
	want, _ := p.watch(c, first.Header.Revision)
	p.flush(c)
	p.kill("a")
	same(t, listed(t, p.open(p.against())), want)
}

// The log was purged beyond the fork, as after days alone: all since the fork is listed, what may
// predate it is marked, and the survivor tells those apart as the same.
func TestPurged(t *testing.T) {
	lab.Long(t)
	t.Parallel()
	lab.EachVersion(t, func(t *testing.T, minor string) {
		t.Parallel()
		p := startPair(t, minor, "--snapshot-count=20")
		before(p, p.Client("a"))
		const shared = 20 // more than the entries of a split, which make no revision
		for i := range shared {
			_, err := p.Client("a").Put(p.WaitContext(), fmt.Sprintf("shared/since/%d", i), "shared")
			p.Must(err)
		}
		p.token(1)
		rec := p.splitByClaims()
		byRecord := Sources{Record: &rec}
		p.lead("a")
		c := p.Client("a")
		start, err := c.Get(p.WaitContext(), "x")
		p.Must(err)
		fork := start.Header.Revision
		big := strings.Repeat("\x00v", 600_000)
		for i := range 150 {
			_, err := c.Put(p.WaitContext(), fmt.Sprintf("big/%d", i%10), fmt.Sprint(i, big))
			p.Must(err)
		}
		p.flush(c)
		p.kill("a")
		purge(t, p.wal("a"))
		l := p.open(byRecord)
		if l.First.Index <= l.Fork.High || l.LowRevision >= fork || l.LowRevision < fork-shared ||
			l.HighRevision <= fork {
			t.Fatalf("first %s, fork %d at revision %d; revisions %d to %d", l.First, l.Fork.High,
				fork, l.LowRevision, l.HighRevision)
		}
		n := int64(0)
		for _, ch := range l.Changes {
			if ch.Revision > fork {
				n++
			}
			if ch.MayPredateFork != (ch.Revision <= l.HighRevision) {
				t.Errorf("revision %d: perhaps %t, high %d", ch.Revision, ch.MayPredateFork, l.HighRevision)
			}
		}
		if n != 150 || int64(len(l.Changes)) != n+fork-l.LowRevision {
			t.Errorf("%d of 150 changes are listed, %d in all", n, len(l.Changes))
		}
		if notes := strings.Join(l.Notes, "\n"); !strings.Contains(notes, "no longer has") {
			t.Errorf("notes: %s", notes)
		}
		p.lead("b")
		compare := func(l *Listing, by string) {
			p.Must(l.Compare(p.WaitContext(), p.Client("b")))
			for _, k := range l.Keys {
				if k.Status != Lost || k.MayPredateFork || !strings.HasPrefix(string(k.Key), "big/") {
					t.Errorf("by %s: %q is %s, perhaps shared: %t", by, k.Key, k.Status, k.MayPredateFork)
				}
			}
		}
		compare(l, "the survivor's history")
		l = p.open(byRecord)
		high := l.HighRevision
		p.Must(l.narrowByHistory(p.WaitContext(), compactedAt{p.Client("b"), high - 1}))
		if l.HighRevision != high-2 {
			t.Errorf("a survivor that has compacted to %d leaves the fork at %d", high-1, l.HighRevision)
		}
		p.kill("b")
		p.force("b", 3)
		p.lead("b")
		compare(p.open(byRecord), "the survivor's bump")
	})
}

// compactedAt is the client of a cluster that has compacted its history to a revision.
type compactedAt struct {
	clientv3.KV
	revision int64
}

func (c compactedAt) Get(ctx context.Context, key string,
	opts ...clientv3.OpOption) (*clientv3.GetResponse, error) {
	if rev := clientv3.OpGet(key, opts...).Rev(); rev > 0 && rev < c.revision {
		return nil, rpctypes.ErrCompacted
	}
	return c.KV.Get(ctx, key, opts...)
}

// purge takes away what etcd would: the segments before the one that holds the newest snapshot.
func purge(t *testing.T, wal string) {
	t.Helper()
	log, err := walsurgery.Inspect(nil, wal)
	if err != nil {
		t.Fatal(err)
	}
	snap := log.Summary().Snapshot.Index
	log.Close()
	segments, err := filepath.Glob(filepath.Join(wal, "*.wal"))
	if err != nil {
		t.Fatal(err)
	}
	n := 0
	for i, s := range segments {
		var seq, index uint64
		if i+1 == len(segments) {
			break
		}
		if _, err := fmt.Sscanf(filepath.Base(segments[i+1]), "%016x-%016x.wal", &seq,
			&index); err != nil {
			t.Fatal(err)
		}
		if index > snap {
			break
		}
		if err := os.Remove(s); err != nil {
			t.Fatal(err)
		}
		n++
	}
	if n == 0 {
		t.Fatalf("nothing to purge: %d segments, snapshot at %d", len(segments), snap)
	}
}

// With users: what etcd refused is not listed, what it took is, also where users and roles change
// in the part of the log that no database has.
func TestUsers(t *testing.T) {
	t.Parallel()
	lab.EachVersion(t, func(t *testing.T, minor string) {
		t.Parallel()
		p := startPair(t, minor)
		c := p.Client("a")
		ctx := p.WaitContext()
		ok := func(_ any, err error) {
			t.Helper()
			p.Must(err)
		}
		before(p, c)
		ok(c.UserAdd(ctx, "root", "r"))
		ok(c.UserGrantRole(ctx, "root", "root"))
		ok(c.UserAdd(ctx, "u", "u"))
		ok(c.RoleAdd(ctx, "some"))
		ok(c.RoleGrantPermission(ctx, "some", "u/", "u0",
			clientv3.PermissionType(clientv3.PermReadWrite)))
		ok(c.RoleGrantPermission(ctx, "some", "w", "", clientv3.PermissionType(clientv3.PermWrite)))
		ok(c.UserGrantRole(ctx, "u", "some"))
		ok(c.AuthEnable(ctx))
		p.split()
		db := filepath.Join(p.Site("a").DataDir, "member", "snap", "db")
		old, err := os.ReadFile(db)
		p.Must(err)
		p.Must(p.Site("a").StartEtcd())
		rc, uc := p.as("root", "r"), p.as("u", "u")
		start, err := rc.Get(ctx, "x")
		p.Must(err)
		fork := start.Header.Revision
		denied := func(_ any, err error) {
			t.Helper()
			if err == nil {
				t.Fatal("it was permitted")
			}
		}
		lease, err := rc.Grant(ctx, 1000)
		p.Must(err)
		ok(rc.Put(ctx, "r", "1", clientv3.WithLease(lease.ID)))
		ok(uc.Put(ctx, "u/1", "1"))
		ok(uc.Put(ctx, "w", "1"))
		denied(uc.Put(ctx, "w", "2", clientv3.WithPrevKV()))
		denied(uc.Put(ctx, "x", "1"))
		denied(uc.Put(ctx, "u/1", "2", clientv3.WithLease(lease.ID))) // it holds a key of root's
		denied(uc.Delete(ctx, "t", clientv3.WithRange("u/2")))
		ok(uc.Delete(ctx, "u/", clientv3.WithPrefix()))
		denied(uc.Txn(ctx).If(clientv3.Compare(clientv3.Version("w"), ">",
			0)).Then(clientv3.OpPut("u/2", "1")).Commit())
		denied(uc.Txn(ctx).Then(clientv3.OpPut("u/2", "1")).Else(clientv3.OpPut("x", "1")).Commit())
		ok(uc.Txn(ctx).If(clientv3.Compare(clientv3.Version("u/9"), "=",
			0)).Then(clientv3.OpPut("u/3", "1"), clientv3.OpPut("w", "3")).Commit())
		ok(rc.RoleGrantPermission(ctx, "some", "u0", "u2",
			clientv3.PermissionType(clientv3.PermWrite)))
		ok(uc.Put(ctx, "u1", "1"))
		ok(uc.Delete(ctx, "u/3", clientv3.WithRange("u1"))) // over two permissions
		ok(rc.RoleRevokePermission(ctx, "some", "w", ""))
		denied(uc.Put(ctx, "w", "4"))
		ok(rc.RoleAdd(ctx, "more"))
		ok(rc.RoleGrantPermission(ctx, "more", "w", "\x00",
			clientv3.PermissionType(clientv3.PermReadWrite)))
		ok(rc.UserAdd(ctx, "v", "v"))
		ok(rc.UserGrantRole(ctx, "v", "more"))
		ok(rc.UserRevokeRole(ctx, "u", "some"))
		denied(uc.Put(ctx, "u/4", "1"))
		vc := p.as("v", "v")
		ok(vc.Put(ctx, "z", "1"))
		ok(rc.UserChangePassword(ctx, "u", "uu"))
		ok(rc.UserDelete(ctx, "v"))
		denied(vc.Put(ctx, "z", "2"))
		ok(rc.RoleDelete(ctx, "more"))
		ok(rc.AuthDisable(ctx))
		ok(c.Put(ctx, "free", "1"))
		ok(c.AuthEnable(ctx))
		rc2 := p.as("root", "r")
		ok(rc2.Put(ctx, "r", "2"))
		want, _ := p.watch(rc2, fork+1)
		p.flush(rc2)
		p.kill("a")
		check := func(what string) {
			t.Helper()
			l := p.open(p.against())
			if l.LowRevision != fork || l.HighRevision != fork {
				t.Errorf("%s: fork at revisions %d to %d, want %d: %q", what, l.LowRevision,
					l.HighRevision, fork, l.Notes)
			}
			same(t, listed(t, l), want)
			n := 0
			for _, e := range l.Events {
				if e.Kind == "auth" {
					n++
				}
				if strings.Contains(e.Detail, "uu") {
					t.Errorf("a password is shown: %+v", e)
				}
			}
			if n != 12 {
				t.Errorf("%s: %d changes of users and roles, want 12: %+v", what, n, l.Events)
			}
		}
		check("as it was killed")
		p.Must(os.WriteFile(db, old, 0o600))
		check("with the database of the fork")
	})
}

// The other side's log is longer than this side's was at its own claim: with entries that were
// never committed. The histories part at this side's claim, whichever source tells.
func TestForkBelowTheOthersEnd(t *testing.T) {
	lab.Long(t)
	t.Parallel()
	lab.EachVersion(t, func(t *testing.T, minor string) {
		t.Parallel()
		p := startPair(t, minor)
		before(p, p.Client("a"))
		last := func(site string) uint64 {
			log, err := walsurgery.Inspect(nil, p.wal(site))
			p.Must(err)
			defer log.Close()
			return log.Summary().Last.Index
		}
		// Without a's answers b stops leading after an election timeout. A busy machine may need
		// several attempts until b has written enough by then.
		for last("b") < last("a")+5 {
			p.Must(p.Site("a").SignalEtcd(syscall.SIGCONT))
			p.MoveLeader("b")
			p.token(1)
			cb := p.Client("b")
			p.Must(p.Site("a").SignalEtcd(syscall.SIGSTOP))
			ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
			var wg sync.WaitGroup
			for i := range 12 {
				wg.Go(func() { _, _ = cb.Put(ctx, fmt.Sprint("unacknowledged/", i), "b") })
			}
			wg.Wait()
			cancel()
		}
		rec := p.splitByClaims()
		own, other := rec.History[0].Fork, rec.Fork
		if other.Index < own.Index+5 {
			t.Fatalf("a's fork %v, b's %v: not what this was to show", own, other)
		}
		p.lead("a")
		c := p.Client("a")
		start, err := c.Get(p.WaitContext(), "x")
		p.Must(err)
		for i := range 40 {
			_, err := c.Put(p.WaitContext(), fmt.Sprint("acknowledged/", i), "a")
			p.Must(err)
		}
		want, _ := p.watch(c, start.Header.Revision+1)
		p.kill("a")

		// A later claim has overwritten the end of b's log in the record.
		later := failover.NoteWhole(rec, p.ids["b"], 0xc, 0, failover.Stamp{})
		later = failover.Claim(later, failover.Data{Member: 0xc, Term: other.Term,
			Last: arbiter.Position{Index: other.Index + 9, Term: other.Term}}, "", failover.Stamp{})
		for name, c := range map[string]struct {
			Sources
			low, high uint64
		}{
			"record":       {Sources{Record: &rec}, own.Index, own.Index},
			"against":      {p.against(), own.Index, own.Index},
			"later record": {Sources{Record: &later}, 1, own.Index},
			"fork":         {p.atFork(), 1, other.Index},
		} {
			l := p.open(c.Sources)
			if l.Fork.Low != c.low || l.Fork.High != c.high {
				t.Errorf("%s: %+v, want the fork between %d and %d", name, l.Fork, c.low, c.high)
			}
			got := listed(t, l)
			same(t, got[max(0, len(got)-len(want)):], want)
		}
		refuse := func(what string, is error, change func(*arbiter.Record)) {
			t.Helper()
			r := rec
			change(&r)
			if _, err := Open(p.Site("a").DataDir, p.TempDir(),
				Sources{Record: &r}); !errors.Is(err, is) {
				t.Errorf("%s: %v, want %v", what, err, is)
			}
		}
		refuse("another cluster's record", ErrOtherCluster,
			func(r *arbiter.Record) { r.ClusterID++ })
		refuse("another record", ErrOtherCluster, func(r *arbiter.Record) {
			*r = failover.Create("other", r.ClusterID, failover.Stamp{})
		})
		refuse("only its own claims", ErrSameHistory, func(r *arbiter.Record) {
			r.History[1] = arbiter.HistoryEntry{}
		})
		refuse("a fork that the record does not know", ErrForkUnknown, func(r *arbiter.Record) {
			*r = failover.Force(*r, r.Survivor, "test", "", failover.Stamp{})
		})
		if _, err := Open(p.Site("a").DataDir, p.TempDir(), Sources{}); !errors.Is(err,
			ErrForkUnknown) {
			t.Errorf("without a source: %v", err)
		}
		elsewhere := startPair(t, minor)
		l := p.open(Sources{Record: &rec})
		if err := l.Compare(p.WaitContext(), elsewhere.Client("a")); !errors.Is(err, ErrOtherCluster) {
			t.Errorf("another pair's endpoints: %v", err)
		}
		elsewhere.kill("a")
		if _, err := Open(p.Site("a").DataDir, p.TempDir(),
			Sources{Against: elsewhere.Site("a").DataDir}); !errors.Is(err, ErrOtherCluster) {
			t.Errorf("another pair's directory: %v", err)
		}
	})
}
