package bump

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"twok/internal/pair/member"
	"twok/testing/lab"
	"twok/walsurgery"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// section is a forced claim under way at a stopped member, with the locks held.
type section struct {
	t     *testing.T
	dir   string
	lock  *member.Lock
	log   *walsurgery.Log
	plan  walsurgery.Plan
	claim Claim
}

func begin(t *testing.T, n *lab.Node, generation uint64, remove []uint64,
	opts ...walsurgery.PlanOption) *section {
	t.Helper()
	s := &section{t: t, dir: n.DataDir, claim: Claim{RecordID: "record", Generation: generation}}
	var err error
	s.lock, err = member.Acquire(lab.Context(t), s.dir, func(context.Context) error { return nil })
	must(t, err)
	s.open()
	t.Cleanup(s.release)
	opts = append(opts, walsurgery.MinTerm(generation<<32), walsurgery.WithSnapshot())
	s.plan, err = s.log.Plan(remove, opts...)
	must(t, err)
	return s
}

func (s *section) open() {
	s.t.Helper()
	var err error
	s.log, err = walsurgery.Open(nil, filepath.Join(s.dir, "member", "wal"))
	must(s.t, err)
}

func (s *section) prepare() Bump {
	s.t.Helper()
	b, err := Prepare(zap.NewNop(), s.dir, s.log, s.plan, s.claim, nil)
	must(s.t, err)
	return b
}

func (s *section) append() {
	s.t.Helper()
	_, err := s.log.ApplyStaged(s.plan)
	must(s.t, errors.Join(err, s.log.Close()))
	s.open()
}

func (s *section) settle() {
	s.t.Helper()
	must(s.t, Settle(lab.Context(s.t), s.dir, s.lock, s.log.Summary()))
}

func (s *section) release() { must(s.t, errors.Join(s.log.Close(), s.lock.Release())) }

// complete takes all steps, and releases the locks.
func (s *section) complete() Bump {
	s.t.Helper()
	b := s.prepare()
	s.append()
	s.settle()
	s.release()
	return b
}

func (s *section) files() (names []string) {
	s.t.Helper()
	entries, err := os.ReadDir(snapDir(s.dir))
	must(s.t, err)
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names
}

func memberID(t *testing.T, c *clientv3.Client) uint64 {
	t.Helper()
	r, err := c.Get(lab.Context(t), "/")
	must(t, err)
	return r.Header.MemberId
}

// keys are the clients' keys with all that etcd says of them, and the revision.
func keys(t *testing.T, c *clientv3.Client) (all []string, revision int64) {
	t.Helper()
	r, err := c.Get(lab.Context(t), "", clientv3.WithPrefix())
	must(t, err)
	for _, kv := range r.Kvs {
		if string(kv.Key) != Key {
			all = append(all, fmt.Sprintf("%s=%s create %d mod %d version %d lease %x",
				kv.Key, kv.Value, kv.CreateRevision, kv.ModRevision, kv.Version, kv.Lease))
		}
	}
	return all, r.Header.Revision
}

// checkBumped: the member has these keys at the bump's revision, and refuses a watch from before.
func checkBumped(t *testing.T, c *clientv3.Client, b Bump, want []string) {
	t.Helper()
	got, revision := keys(t, c)
	if revision != b.To || !slices.Equal(got, want) {
		t.Fatalf("revision %d, want %d; keys\n%q, want\n%q", revision, b.To, got, want)
	}
	ctx, cancel := context.WithCancel(lab.Context(t))
	defer cancel()
	answer := <-c.Watch(ctx, "k", clientv3.WithRev(b.From+500))
	if !errors.Is(answer.Err(), rpctypes.ErrCompacted) {
		t.Fatalf("a watch from a revision of another history: %v", answer.Err())
	}
}
