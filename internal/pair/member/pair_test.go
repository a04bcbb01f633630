package member

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"twok/internal/pair/failover"
	pairtoken "twok/internal/pair/token"
	"twok/testing/lab"
	"twok/walsurgery"
)

// pair is a real pair of etcd members without agents. Its leader goes on leading however slow the
// machine is, and also when the other member stands still.
type pair struct {
	*lab.Pair
	leader string
	ids    map[string]uint64
	nonces int

	mu      sync.Mutex
	clients map[string]*clientv3.Client
}

// Client returns the one client of a site. (Each client dials for as long as its site is down.)
func (p *pair) Client(site string) *clientv3.Client {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.clients[site] == nil {
		p.clients[site] = p.Pair.Client(site)
	}
	return p.clients[site]
}

// eachPair runs f on a pair of each version. These tests mostly wait, so several run at a time.
func eachPair(t *testing.T, f func(t *testing.T, p *pair)) {
	t.Parallel()
	lab.EachVersion(t, func(t *testing.T, minor string) {
		t.Parallel()
		f(t, startPair(t, minor))
	})
}

// rounds is n, or with -short the tenth part of it, at least one.
func rounds(n int) int {
	if testing.Short() {
		return max(1, n/10)
	}
	return n
}

func startPair(t *testing.T, minor string, flags ...string) *pair {
	t.Helper()
	flags = append(flags, "--strict-reconfig-check=false") // for third members that do not answer
	p := &pair{ids: map[string]uint64{}, clients: map[string]*clientv3.Client{},
		Pair: lab.NewPair(t, minor, lab.WithoutAgents, func(c *lab.Config) { c.EtcdFlags = flags })}
	p.start()
	for _, name := range lab.Sites {
		p.ids[name] = p.ID(name)
	}
	return p
}

// start starts both etcds. p.leader gets the longest election timeout that etcd allows: a leader
// steps down only after that time, and heeds no other candidate before. The other member keeps its
// short timeout. It wins the first election, so that nobody waits, and transfers leadership. To win
// it needs a log that is as long as p.leader's.
func (p *pair) start() {
	p.Helper()
	p.leader = "a"
	if a, b := p.end("a"), p.end("b"); a.Term > b.Term || a.Term == b.Term && a.Index > b.Index {
		p.leader = "b"
	}
	p.Site(p.leader).EtcdFlags("--election-timeout", "50000")
	p.Site(lab.Other(p.leader)).EtcdFlags()
	p.Must(p.Start(p.WaitContext()))
	lab.Eventually(p, "transfer leadership", func(ctx context.Context) error {
		first, err := p.Leader(ctx)
		if err != nil || first == p.leader {
			return err
		}
		to, err := p.Site(p.leader).Status(ctx)
		if err == nil {
			_, err = p.Client(first).MoveLeader(ctx, to.Header.MemberId)
		}
		return errors.Join(fmt.Errorf("%s leads", first), err)
	})
	p.Must(p.WaitServing(p.WaitContext()))
}

// end is the last entry of a site's log, whether etcd runs or not.
func (p *pair) end(site string) walsurgery.Position {
	p.Helper()
	log, err := walsurgery.Inspect(nil, filepath.Join(p.Site(site).DataDir, "member", "wal"))
	if errors.Is(err, walsurgery.ErrNoWAL) {
		return walsurgery.Position{}
	}
	p.Must(err)
	p.Must(log.Close())
	return log.Summary().Last
}

// kill ends both etcds by SIGKILL.
func (p *pair) kill() {
	p.Helper()
	for _, name := range lab.Sites {
		p.Must(p.Site(name).Kill())
	}
}

// flush writes what was committed so far to the databases of both.
func (p *pair) flush() {
	p.Helper()
	for _, site := range lab.Sites {
		// A linearizable read waits until it is applied. A snapshot commits the database first.
		p.Must(p.Site(site).WaitServing(p.WaitContext()))
		r, err := p.Client(site).SnapshotWithVersion(p.WaitContext())
		p.Must(err)
		_, err = r.Snapshot.Read(make([]byte, 1))
		p.Must(errors.Join(err, r.Snapshot.Close()))
	}
}

// stop ends both etcds by SIGKILL once all that is in their logs is in their databases.
func (p *pair) stop() {
	p.Helper()
	lab.Until(p, "the databases reach the ends of the logs", func() bool {
		p.flush()
		p.kill()
		for _, site := range lab.Sites {
			lock, err := TryLock(p.Site(site).DataDir)
			p.Must(err)
			db, err := readDatabase(lock)
			p.Must(errors.Join(err, lock.Release()))
			if db.applied != p.end(site).Index { // etcd wrote something of its own meanwhile
				p.start()
				return false
			}
		}
		return true
	})
}

// token is one of this pair with the term that its leader has now.
func (p *pair) token(generation uint64) failover.Token {
	p.Helper()
	st, err := p.Site(p.leader).Status(p.WaitContext())
	p.Must(err)
	a, b := p.ids["a"], p.ids["b"]
	return failover.Token{Present: true, RecordID: "record-1", Generation: generation, Cluster: st.Header.ClusterId,
		Members: [2]uint64{min(a, b), max(a, b)}, Term: st.RaftTerm}
}

func (p *pair) encode(tok failover.Token) string {
	p.Helper()
	p.nonces++
	return string(encode(p, tok, fmt.Sprintf("nonce-%d", p.nonces)))
}

func (p *pair) put(value string) {
	p.Helper()
	_, err := p.Client(p.leader).Put(p.WaitContext(), pairtoken.Key, value)
	p.Must(err)
}

// membership is the leader's client for a change of the membership. Raft drops a change, which etcd
// then never answers, for as long as it has not noted that all before it is applied. It has when it
// answers a later request.
func (p *pair) membership() clientv3.Cluster {
	p.Helper()
	c := p.Client(p.leader)
	_, err := c.Delete(p.WaitContext(), "no such key")
	p.Must(err)
	return c
}

// open takes both locks of a site whose etcd is down.
func (p *pair) open(site string) (*Lock, *walsurgery.Log) {
	p.Helper()
	return open(p, p.Site(site).DataDir)
}

func open(t testing.TB, dir string) (*Lock, *walsurgery.Log) {
	t.Helper()
	lock, err := TryLock(dir)
	if err != nil {
		t.Fatal(err)
	}
	log, err := walsurgery.Open(nil, filepath.Join(dir, "member", "wal"))
	if err != nil {
		t.Fatal(errors.Join(err, lock.Release()))
	}
	return lock, log
}

// read is Read of a site whose etcd is down; its error belongs to the data.
func (p *pair) read(site string, ask uint64) (failover.Data, error) {
	p.Helper()
	lock, log := p.open(site)
	d, rerr := Read(lock, log, ask)
	p.Must(errors.Join(log.Close(), lock.Release()))
	if rerr != nil {
		p.Logf("%s: %v", site, rerr)
	}
	if d.Problem != failover.None {
		p.Fatalf("%s: problem %s: %v", site, d.Problem, rerr)
	}
	if d.Member != p.ids[site] || d.Name != site || d.Last.Index < d.Applied || d.Last.Index < d.Commit || d.Applied == 0 || d.Term < d.Last.Term {
		p.Fatalf("%s: implausible %+v", site, d)
	}
	return d, rerr
}

func (p *pair) other(site string) uint64 { return p.ids[lab.Other(site)] }

// propose makes requests at the leader, one after the other, while the follower stands still. They
// reach the leader's log and are not committed. Then it kills both. What was committed before is in
// both databases.
func (p *pair) propose(requests ...func(context.Context, *clientv3.Client) error) {
	p.Helper()
	p.membership()
	p.flush()
	pid, err := p.Site(lab.Other(p.leader)).EtcdPID()
	p.Must(err)
	lab.Freeze(p, pid)
	ctx, cancel := context.WithCancel(p.Context())
	defer cancel()
	cl := p.Client(p.leader)
	var wg sync.WaitGroup
	for _, r := range requests {
		last := p.end(p.leader).Index
		wg.Go(func() {
			if err := r(ctx, cl); err == nil {
				p.Error("a request was answered although the follower stands still")
			}
		})
		lab.Until(p, "the request is in the leader's log", func() bool { return p.end(p.leader).Index > last })
	}
	p.kill()
	cancel()
	wg.Wait()
}

// What is appended but not committed is seen at the one member that has it, and
// nothing of it at the other one.
func TestTailOfRealPair(t *testing.T) {
	eachPair(t, func(t *testing.T, p *pair) {
		tok := p.token(1)
		p.put(p.encode(tok))
		pairVoters := failover.Voters{Count: 2, IDs: tok.Members}

		// A second token, in a nested transaction, and a third voter.
		next := tok
		next.Generation = 2
		value := p.encode(next)
		p.propose(
			func(ctx context.Context, c *clientv3.Client) error {
				_, err := c.Txn(ctx).If(clientv3.Compare(clientv3.Version("absent"), ">", 0)).
					Else(clientv3.OpTxn(nil, []clientv3.Op{clientv3.OpPut(pairtoken.Key, value)}, nil)).Commit()
				return err
			},
			func(ctx context.Context, c *clientv3.Client) error {
				_, err := c.MemberAdd(ctx, []string{"http://127.0.0.1:1"})
				return err
			})
		d, _ := p.read(p.leader, 0)
		if d.Token.Generation != 1 || d.Token.EntryTerm != tok.Term || d.Tail != (failover.Tail{Writes: true, RecordID: "record-1", Generation: 2}) {
			t.Errorf("leader: token %+v, tail %+v", d.Token, d.Tail)
		}
		if d.Confs.Applied != pairVoters || d.Confs.MaxOthers != 2 || d.Confs.Others != 2 || !d.Confs.Self || d.Confs.Unknown || d.Confs.Remove[1] == 0 {
			t.Errorf("leader with a third voter in its tail: %+v", d.Confs)
		}
		follower := lab.Other(p.leader)
		d, _ = p.read(follower, d.Last.Index)
		if d.Token != withEntry(tok) || d.Tail != (failover.Tail{}) || d.TermAtIndex != 0 || d.Confs.MaxOthers != 1 || d.Confs.Others != 1 || d.Confs.Other != p.other(follower) {
			t.Errorf("follower: %+v", d)
		}

		// It may be committed when both run again, or not. Then: two rejected changes, one
		// of them applied, and a delete of everything.
		p.start()
		list, err := p.Client(p.leader).MemberList(p.WaitContext())
		p.Must(err)
		for _, m := range list.Members {
			if m.ID != p.ids["a"] && m.ID != p.ids["b"] {
				_, err := p.membership().MemberRemove(p.WaitContext(), m.ID)
				p.Must(err)
			}
		}
		taken := p.Site("b").AdvertisedPeerURL
		if _, err := p.membership().MemberAdd(p.WaitContext(), []string{taken}); err == nil {
			t.Fatal("a peer URL that is taken was accepted")
		}
		p.put(p.encode(p.token(3)))
		p.propose(
			func(ctx context.Context, c *clientv3.Client) error {
				_, err := c.MemberAdd(ctx, []string{taken})
				return err
			},
			func(ctx context.Context, c *clientv3.Client) error {
				_, err := c.Delete(ctx, "\x00", clientv3.WithFromKey())
				return err
			})
		if n := changesAfterApplied(p, p.leader); n == 0 {
			t.Error("no change in the tail: nothing was shown")
		}
		d, err = p.read(p.leader, 0)
		if d.Token.Generation != 3 || d.Tail != (failover.Tail{Bad: true}) || err == nil {
			t.Errorf("delete in the tail: token %+v, tail %+v, %v", d.Token, d.Tail, err)
		}
		if d.Confs.Applied != pairVoters || d.Confs.MaxOthers != 1 || d.Confs.Others != 1 || !d.Confs.Self || d.Confs.Unknown || d.Confs.AnyAlone || d.Confs.Remove[1] != 0 {
			t.Errorf("rejected additions: %+v", d.Confs)
		}

		// A learner, applied, and the leader's own removal in its tail.
		p.start()
		learner, err := p.membership().MemberAddAsLearner(p.WaitContext(), []string{"http://127.0.0.1:2"})
		p.Must(err)
		p.put(p.encode(p.token(4)))
		p.stop()
		d, _ = p.read("a", 0)
		if d.Confs.Applied != (failover.Voters{Count: 2, IDs: tok.Members, Learners: 1}) || d.Confs.MaxOthers != 1 || !slices.Contains(d.Confs.Remove[:], learner.Member.ID) || !slices.Contains(d.Confs.Remove[:], p.ids["b"]) {
			t.Errorf("a pair with learner %x: %+v", learner.Member.ID, d.Confs)
		}
		p.start()
		p.propose(func(ctx context.Context, c *clientv3.Client) error {
			_, err := c.MemberRemove(ctx, p.ids[p.leader])
			return err
		})
		d, _ = p.read(p.leader, 0)
		if d.Confs.Self || d.Confs.Unknown || d.Confs.Applied.Count != 2 {
			t.Errorf("own removal in the tail: %+v", d.Confs)
		}
		d, _ = p.read(lab.Other(p.leader), 0)
		if !d.Confs.Self || d.Confs.AnyAlone {
			t.Errorf("the other one's removal in its tail only: %+v", d.Confs)
		}
	})
}

func withEntry(tok failover.Token) failover.Token {
	tok.EntryTerm = tok.Term
	return tok
}

func changesAfterApplied(p *pair, site string) int {
	p.Helper()
	d, _ := p.read(site, 0)
	lock, log := p.open(site)
	n := 0
	for e := range log.Changes() {
		if e.Index > d.Applied {
			n++
		}
	}
	p.Must(errors.Join(log.Close(), lock.Release()))
	return n
}
