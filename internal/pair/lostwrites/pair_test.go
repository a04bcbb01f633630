package lostwrites

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash/maphash"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"twok/arbiter"
	"twok/internal/pair/failover"
	"twok/testing/lab"
	"twok/walsurgery"
)

// pair is a real pair of etcd members without agents, which the test makes into two lineages: a,
// which will be overridden, and b, which overrides it.
type pair struct {
	*lab.Pair
	ids  map[string]uint64
	fork walsurgery.Position // of b
}

func startPair(t testing.TB, minor string, flags ...string) *pair {
	t.Helper()
	p := &pair{ids: map[string]uint64{}, Pair: lab.StartPair(t, minor, lab.WithoutAgents,
		func(c *lab.Config) {
			c.Timing, c.EtcdFlags = lab.Default, flags // the leader stays, on a busy machine too
		})}
	for _, name := range lab.Sites {
		p.ids[name] = p.ID(name)
	}
	return p
}

// as returns a client of a's member that is a user.
func (p *pair) as(user, password string) *clientv3.Client {
	p.Helper()
	var c *clientv3.Client
	lab.Eventually(p, "log in as "+user, func(context.Context) (err error) {
		c, err = clientv3.New(clientv3.Config{Endpoints: []string{p.Site("a").ClientURL},
			DialTimeout: 10 * time.Second, Logger: zap.NewNop(), Username: user,
			Password: password})
		return err
	})
	p.Cleanup(func() { c.Close() })
	return c
}

// flush waits until a's member has written to its database whatever it has applied: it does so
// before it sends a snapshot.
func (p *pair) flush(c *clientv3.Client) {
	p.Helper()
	r, err := c.Snapshot(p.WaitContext())
	p.Must(err)
	_, err = io.Copy(io.Discard, r)
	p.Must(errors.Join(err, r.Close()))
}

// kill ends a member by SIGKILL.
func (p *pair) kill(site string) {
	p.Helper()
	p.Must(p.Site(site).Kill())
}

func (p *pair) wal(site string) string {
	return filepath.Join(p.Site(site).DataDir, "member",
		"wal")
}

// operate makes a member the only one of its own history, in a term of at least min.
func (p *pair) operate(site string, min uint64) walsurgery.Position {
	p.Helper()
	l, err := walsurgery.Open(nil, p.wal(site))
	p.Must(err)
	plan, err := l.Plan([]uint64{p.ids[lab.Other(site)]}, walsurgery.MinTerm(min))
	p.Must(err)
	p.Must(errors.Join(l.Apply(plan), l.Close()))
	return plan.Fork
}

// split kills both and makes them two histories.
func (p *pair) split() {
	p.Helper()
	p.kill("a")
	p.kill("b")
	p.operate("a", 0)
	p.fork = p.operate("b", 1<<32)
}

// lead starts a member that is alone, which may be elected at once.
func (p *pair) lead(site string) {
	p.Helper()
	p.Site(site).EtcdFlags("--heartbeat-interval=20", "--election-timeout=200")
	p.Must(p.Site(site).StartEtcd())
	p.Must(p.Site(site).WaitServing(p.WaitContext()))
}

// files is every file below a directory, with its contents' hash, mode, size and modification time.
func files(t testing.TB, dir string) string {
	t.Helper()
	var out strings.Builder
	err := filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		st, err := e.Info()
		if err != nil {
			return err
		}
		var h maphash.Hash // a fast one: etcd's files are large
		h.SetSeed(seed)
		if st.Mode().IsRegular() {
			f, err := os.Open(path)
			if err != nil {
				return err
			}
			defer f.Close()
			if _, err := io.Copy(&h, f); err != nil {
				return err
			}
		}
		fmt.Fprintln(&out, path, st.Mode(), st.Size(), st.ModTime().UnixNano(), h.Sum64())
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return out.String()
}

var seed = maphash.MakeSeed()

// open lists a's directory, set aside under a name as the agent gives it, and checks that nothing
// in it changed.
func (p *pair) open(s Sources) *Listing {
	p.Helper()
	dir := filepath.Join(p.Site("a").DataDir, "member")
	before := files(p, dir)
	l, err := Open(p.Site("a").DataDir, p.TempDir(), s)
	p.Must(err)
	p.Cleanup(func() { l.Close() })
	for _, c := range l.Changes {
		if _, err := c.Value.Bytes(); err != nil {
			p.Fatal(err)
		}
	}
	if after := files(p, dir); after != before {
		p.Fatalf("the directory changed:\n%s\n%s", before, after)
	}
	return l
}

func (p *pair) atFork() Sources { return Sources{At: &p.fork} }

func (p *pair) against() Sources { return Sources{Against: p.Site("b").DataDir} }

// data is what a claim of a stopped member takes from its log.
func (p *pair) data(site string) failover.Data {
	p.Helper()
	log, err := walsurgery.Inspect(nil, p.wal(site))
	p.Must(err)
	defer log.Close()
	s := log.Summary()
	return failover.Data{Member: s.MemberID, Last: arbiter.Position(s.Last), Term: s.Term,
		Confs: failover.Confs{Last: true}}
}

// splitByClaims is split, by a takeover of a and a forced claim of b. It returns their record.
func (p *pair) splitByClaims() arbiter.Record {
	p.Helper()
	p.kill("b")
	p.kill("a")
	md, err := walsurgery.ReadMetadata(p.wal("a"))
	p.Must(err)
	var st failover.Stamp
	rec := failover.Claim(failover.Create(recordID, md.ClusterID, st), p.data("a"), "", st)
	p.operate("a", rec.Fork.Term)
	rec = failover.Force(rec, arbiter.Member{ID: p.ids["b"]}, "test", "", st)
	rec = failover.ForcedClaim(rec, p.data("b"), 0, st)
	p.fork = p.operate("b", rec.Fork.Term)
	return rec
}

// made is a change as etcd's own watch tells it.
type made struct {
	rev, sub               int64
	key                    string
	tomb                   bool
	value                  string
	lease, create, version int64
	old                    string // "none", or what State.text gives
}

func (m made) String() string {
	if m.tomb {
		return fmt.Sprintf("%d.%d delete %q old %s", m.rev, m.sub, m.key, m.old)
	}
	return fmt.Sprintf("%d.%d put %q %x lease %d create %d version %d old %s", m.rev, m.sub, m.key,
		sum([]byte(m.value)), m.lease, m.create, m.version, m.old)
}

func oldText(mod int64, value []byte, lease int64) string {
	return fmt.Sprintf("%d %x %d", mod, sum(value), lease)
}

// watch reads all changes from a revision on, up to the present one, which it returns too.
func (p *pair) watch(c *clientv3.Client, from int64) (changes []made, last int64) {
	p.Helper()
	ctx := p.WaitContext()
	resp, err := c.Get(ctx, "\x00")
	p.Must(err)
	last = resp.Header.Revision
	if from > last {
		return nil, last
	}
	sub := map[int64]int64{}
	for r := range c.Watch(clientv3.WithRequireLeader(ctx), "\x00", clientv3.WithFromKey(),
		clientv3.WithRev(from), clientv3.WithPrevKV(), clientv3.WithProgressNotify()) {
		p.Must(r.Err())
		for _, e := range r.Events {
			m := made{rev: e.Kv.ModRevision, key: string(e.Kv.Key),
				tomb: e.Type == clientv3.EventTypeDelete, old: "none"}
			m.sub = sub[m.rev]
			sub[m.rev]++
			if !m.tomb {
				m.value, m.lease, m.create, m.version = string(e.Kv.Value), e.Kv.Lease,
					e.Kv.CreateRevision, e.Kv.Version
			}
			if e.PrevKv != nil {
				m.old = oldText(e.PrevKv.ModRevision, e.PrevKv.Value, e.PrevKv.Lease)
			}
			changes = append(changes, m)
		}
		if n := len(changes); n > 0 && changes[n-1].rev >= last {
			return changes, last
		}
	}
	p.Fatal("the watch ended")
	return nil, 0
}

func sum(b []byte) [4]byte {
	s := sha256.Sum256(b)
	return [4]byte(s[:4])
}

// listed is a listing in the same words.
func listed(t testing.TB, l *Listing) []made {
	t.Helper()
	var out []made
	for _, c := range l.Changes {
		m := made{rev: c.Revision, sub: c.Sub, key: string(c.Key), tomb: c.Delete, old: "none"}
		bytes := func(v Value) []byte {
			b, err := v.Bytes()
			if err != nil || len(b) != v.Len() {
				t.Fatalf("revision %d: %d bytes of %d, %v", c.Revision, len(b), v.Len(), err)
			}
			return b
		}
		if !c.Delete {
			m.value, m.lease, m.create, m.version = string(bytes(c.Value)), c.Lease, c.Create,
				c.Version
		}
		switch {
		case !c.Old.Known:
			m.old = "unknown"
		case c.Old.Exists:
			m.old = oldText(c.Old.Mod, bytes(c.Old.Value), c.Old.Lease)
		}
		out = append(out, m)
	}
	return out
}

func same(t testing.TB, got, want []made) {
	t.Helper()
	for i := range max(len(got), len(want)) {
		var g, w made
		if i < len(got) {
			g = got[i]
		}
		if i < len(want) {
			w = want[i]
		}
		if g != w {
			t.Fatalf("%d changes are listed, %d were made; the first that differs:\nlisted "+
				"%s\nmade   %s", len(got), len(want), g, w)
		}
	}
}

// covers checks a listing of a history that was compacted: what is listed was made so; what is not
// listed was written again or deleted before the compaction; and each key ends as it did.
func covers(t testing.TB, l *Listing, want []made) {
	t.Helper()
	type place struct{ rev, sub int64 }
	is, final := map[place]made{}, map[string]made{}
	for _, m := range want {
		is[place{m.rev, m.sub}] = m
		final[m.key] = m
	}
	for _, g := range listed(t, l) {
		w, ok := is[place{g.rev, g.sub}]
		if !ok {
			t.Fatalf("listed, and never made: %s", g)
		}
		delete(is, place{g.rev, g.sub})
		if g.old == "unknown" && g.rev <= l.Compacted {
			g.old = w.old
		}
		if g != w {
			t.Fatalf("listed %s\nmade   %s", g, w)
		}
	}
	for _, m := range is {
		if m.rev > l.Compacted {
			t.Errorf("made, and not listed (compacted to %d): %s", l.Compacted, m)
		}
		if !slices.ContainsFunc(l.Unknown, func(u Unknown) bool {
			says := strings.Contains(u.What, fmt.Sprintf("put %q", m.key))
			if m.tomb {
				says = strings.Contains(u.What, "delete of ")
			}
			return says && (u.Revision == m.rev || u.Revision == 0)
		}) {
			t.Errorf("made, and neither listed nor unknown: %s", m)
		}
	}
	keys := map[string]Key{}
	for _, k := range l.Keys {
		keys[string(k.Key)] = k
	}
	for key, m := range final {
		k, ok := keys[key]
		if ok && (k.Revision != m.rev || k.Lost.Exists == m.tomb) || !ok &&
			(!m.tomb || m.rev > l.Compacted) {
			t.Errorf("%q ends as %+v at %d, made %s", key, k.Lost, k.Revision, m)
		}
	}
}
