package bump

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"go.etcd.io/bbolt"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"twok/internal/pair/member"
	"twok/internal/pair/raftconf"
	"twok/internal/pair/snapfile"
	"twok/testing/lab"
	"twok/walsurgery"
)

// What is only in the log keeps its outcome and its revisions, also where it compares revisions
// that the log has made. A new member with an empty log gets the same revisions.
func TestLogKeepsItsOutcomes(t *testing.T) {
	t.Parallel()
	lab.EachVersion(t, func(t *testing.T, minor string) {
		t.Parallel()
		ctx := lab.Context(t)
		nodes := lab.NewNodes(t, minor, 2)
		a, b := nodes[0], nodes[1]
		a.Start()
		b.Start()
		c := a.Serving()
		other := memberID(t, b.Serving())
		early := database(t, c)
		lease := writeTail(t, c)
		want, revision := keys(t, c)
		a.Kill()
		b.Kill()
		must(t, os.WriteFile(member.DBPath(a.DataDir), early, 0o600))

		s := begin(t, a, 3, []uint64{other})
		if applied, err := appliedIndexOf(a.DataDir); err != nil || applied+10 > s.plan.Last.Index {
			t.Fatalf("the database has applied %d of %s, so nothing is tested: %v", applied,
				s.plan.Last, err)
		}
		bumped := s.complete()
		if bumped.From != revision || bumped.To != 3*Stride+revision {
			t.Fatalf("%+v at revision %d", bumped, revision)
		}
		a.Start()
		c = a.Serving()
		checkBumped(t, c, bumped, want)
		ttl, err := c.TimeToLive(ctx, lease, clientv3.WithAttachedKeys())
		if err != nil || ttl.GrantedTTL != 600 || len(ttl.Keys) != 1 {
			t.Errorf("the lease: %v, %v", ttl, err)
		}
		if _, err := c.RoleGet(ctx, "reader"); err != nil {
			t.Errorf("the role: %v", err)
		}

		rejoinEmpty(t, c, b)
		got, _ := keys(t, b.Serving())
		if want, _ = keys(t, c); !slices.Equal(got, want) {
			t.Errorf("the new member has\n%q, want\n%q", got, want)
		}
	})
}

// database is the member's database file as it is now.
func database(t *testing.T, c *clientv3.Client) []byte {
	t.Helper()
	r, err := c.Snapshot(lab.Context(t))
	must(t, err)
	file, err := io.ReadAll(r)
	must(t, errors.Join(err, r.Close()))
	return file[:len(file)-sha256.Size]
}

// writeTail writes what depends on the revisions that it makes, and returns a lease with one key.
func writeTail(t *testing.T, c *clientv3.Client) clientv3.LeaseID {
	t.Helper()
	ctx := lab.Context(t)
	put, err := c.Put(ctx, "k", "first")
	must(t, err)
	revision := put.Header.Revision
	for i := range 10 {
		r, err := c.Txn(ctx).If(clientv3.Compare(clientv3.ModRevision("k"), "=", revision)).
			Then(clientv3.OpPut("k", fmt.Sprint(i)), clientv3.OpGet("k", clientv3.WithRev(revision))).
			Else(clientv3.OpPut("conflict", "")).Commit()
		must(t, err)
		revision = r.Header.Revision
	}
	var leases [2]clientv3.LeaseID
	for i := range leases {
		lease, err := c.Grant(ctx, 600)
		must(t, err)
		leases[i] = lease.ID
		_, err = c.Put(ctx, fmt.Sprint("leased", i), "", clientv3.WithLease(lease.ID))
		must(t, err)
	}
	_, err = c.Compact(ctx, revision)
	must(t, err)
	_, err = c.RoleAdd(ctx, "reader")
	must(t, err)
	_, err = c.Revoke(ctx, leases[0])
	must(t, err)
	return leases[1]
}

// rejoinEmpty makes n a voter of the survivor's cluster, from an empty log.
func rejoinEmpty(t *testing.T, survivor *clientv3.Client, n *lab.Node) {
	t.Helper()
	r, err := survivor.Get(lab.Context(t), "/")
	must(t, err)
	id := lab.AddMember(t, survivor, n.PeerURL, true)
	dir := filepath.Join(n.DataDir, "member")
	must(t, errors.Join(os.RemoveAll(dir), os.Mkdir(dir, 0o700)))
	must(t, walsurgery.CreateEmpty(nil, filepath.Join(dir, "wal"),
		walsurgery.Metadata{MemberID: id, ClusterID: r.Header.ClusterId}))
	n.Start()
	lab.Eventually(t, "the learner is promoted", func(ctx context.Context) error {
		if _, err := survivor.Put(ctx, "nudge", ""); err != nil {
			return err
		}
		return lab.TryPromote(ctx, survivor, id)
	})
}

// started is a member that was killed after a write, with its keys and revision.
func started(t *testing.T, minor string, flags ...string) (*lab.Node, []string, int64) {
	t.Helper()
	n := lab.NewNode(t, minor, flags...)
	n.Start()
	c := n.Serving()
	_, err := c.Put(lab.Context(t), "k", "v")
	must(t, err)
	want, revision := keys(t, c)
	n.Kill()
	return n, want, revision
}

// Whatever step was the last one, an etcd that starts without an agent has the old history or the
// bumped one. So has one that was waiting for the lock all the time.
func TestStartAfterEachStep(t *testing.T) {
	lab.Long(t)
	t.Parallel()
	lab.EachVersion(t, func(t *testing.T, minor string) {
		t.Parallel()
		n, want, revision := started(t, minor)

		s := begin(t, n, 3, nil)
		s.prepare()
		s.release()
		n.Start()
		if got, now := keys(t, n.Serving()); now != revision || !slices.Equal(got, want) {
			t.Fatalf("before the append: %q at revision %d", got, now)
		}
		n.Kill()
		s = begin(t, n, 4, nil)
		s.settle()
		if files := s.files(); !slices.Equal(files, []string{"db"}) {
			t.Fatalf("left of a claim without an append: %q", files)
		}

		waitForLock(t, n)
		bumped := s.prepare()
		s.append()
		s.release()
		checkBumped(t, n.Serving(), bumped, want)
		n.Kill()

		s = begin(t, n, 6, nil)
		waiting := waitForLock(t, n)
		bumped = s.prepare()
		s.append()
		s.settle()
		lab.Until(t, "the etcd with the old database is evicted", func() bool { return !waiting.Alive() })
		if held, err := member.Held(n.DataDir); err != nil || !held {
			t.Fatalf("the new database is not locked: %v", err)
		}
		if d, err := member.Read(s.lock, s.log, 0); err != nil || d.Applied != s.plan.End.Index {
			t.Fatalf("the data: %+v, %v", d, err)
		}
		s.release()
		n.Start()
		checkBumped(t, n.Serving(), bumped, want)
		if bumped.To != 6*Stride+revision {
			t.Errorf("the second bump: %+v", bumped)
		}
	})
}

// waitForLock starts an etcd, and returns when it has the database open.
func waitForLock(t *testing.T, n *lab.Node) *lab.Process {
	t.Helper()
	p := n.Start()
	lab.Until(t, "etcd has opened the database", func() bool {
		fds, err := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", p.PID()))
		must(t, err)
		return slices.ContainsFunc(fds, func(fd string) bool {
			to, err := os.Readlink(fd)
			return err == nil && to == member.DBPath(n.DataDir)
		})
	})
	return p
}

// The membership changes that are only in the log count, and so does a new ID. The files belong to
// etcd's user.
func TestMembers(t *testing.T) {
	lab.Long(t)
	t.Parallel()
	lab.EachVersion(t, func(t *testing.T, minor string) {
		t.Parallel()
		const moved, newID, etcdUser = "http://127.0.0.1:2", 0x77, 4711
		n := lab.NewNode(t, minor)
		n.Start()
		c := n.Serving()
		self := memberID(t, c)
		learner := lab.AddMember(t, c, "http://127.0.0.1:1", true)
		if _, err := c.MemberUpdate(lab.Context(t), self, []string{"http://127.0.0.1:1"}); err == nil {
			t.Fatal("etcd takes the learner's URL")
		}
		n.Kill()
		// With no database the whole log has to be applied, whatever etcd had committed.
		emptyDatabase(t, n)
		check := func(id uint64, url string, removed ...uint64) {
			t.Helper()
			n.Start()
			list, err := n.Serving().MemberList(lab.Context(t))
			must(t, err)
			n.Kill()
			if m := list.Members; len(m) != 1 || m[0].ID != id || !slices.Equal(m[0].PeerURLs, []string{url}) {
				t.Errorf("the members are %v, want %x at %s", m, id, url)
			}
			peek, err := member.PeekDir(n.DataDir, "")
			must(t, err)
			slices.Sort(removed)
			if !slices.Equal(slices.Sorted(slices.Values(peek.Removed)), removed) {
				t.Errorf("removed are %x, want %x", peek.Removed, removed)
			}
			files, err := snapfile.List(n.DataDir)
			must(t, err)
			snapshots, err := snapfile.Read(files)
			if err != nil || len(snapshots) == 0 || !raftconf.AllConsistent(snapshots) {
				t.Errorf("snapshots %+v, %v", snapshots, err)
			}
		}
		begin(t, n, 3, []uint64{learner}).complete()
		check(self, n.PeerURL, learner)

		if os.Geteuid() == 0 {
			must(t, os.Chown(snapDir(n.DataDir), etcdUser, etcdUser))
		}
		s := begin(t, n, 5, []uint64{self}, walsurgery.As(newID), walsurgery.Join([]string{moved}, 0))
		s.complete()
		for _, name := range []string{"db", fmt.Sprintf("%016x-%016x.snap", s.plan.Term, s.plan.End.Index)} {
			st, err := os.Stat(filepath.Join(snapDir(n.DataDir), name))
			must(t, err)
			if uid := st.Sys().(*syscall.Stat_t).Uid; os.Geteuid() == 0 && uid != etcdUser {
				t.Errorf("%s belongs to user %d", name, uid)
			}
		}
		check(newID, moved, learner, self)
	})
}

// emptyDatabase leaves the database as etcd makes it, before it applies anything.
func emptyDatabase(t *testing.T, n *lab.Node) {
	t.Helper()
	must(t, os.Remove(member.DBPath(n.DataDir)))
	db, err := bbolt.Open(member.DBPath(n.DataDir), 0o600, nil)
	must(t, err)
	must(t, db.Close())
}

// A snapshot without the data of the v2 API would lose them, whether they are in the log or in
// etcd's own snapshot.
func TestV2DataAreNotDropped(t *testing.T) {
	lab.Long(t)
	t.Parallel()
	for _, c := range []struct{ snapshotCount, want string }{{"10000", "entry"}, {"5", ".snap"}} {
		n := lab.NewNode(t, "3.5", "--enable-v2", "--snapshot-count", c.snapshotCount)
		n.Start()
		client := n.Serving()
		req, err := http.NewRequestWithContext(lab.Context(t), "PUT", n.ClientURL+"/v2/keys/k?value=v", nil)
		must(t, err)
		resp, err := http.DefaultClient.Do(req)
		must(t, err)
		must(t, resp.Body.Close())
		for range 30 {
			_, err := client.Put(lab.Context(t), "k", "v")
			must(t, err)
		}
		n.Kill()
		s := begin(t, n, 3, nil)
		_, err = Prepare(zap.NewNop(), s.dir, s.log, s.plan, s.claim, nil)
		if !errors.Is(err, ErrUnsupported) || !strings.Contains(err.Error(), c.want) {
			t.Errorf("with --snapshot-count %s: %v", c.snapshotCount, err)
		}
	}
}
