package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"twok/arbiter"
	"twok/arbiter/httpcas"
	"twok/internal/pair/failover"
	pairtoken "twok/internal/pair/token"
	"twok/internal/ui"
	"twok/testing/lab"
)

// initBench is a pair of real etcds without agents, and a store.
type initBench struct {
	*lab.Pair
	store string
}

func newInitBench(t *testing.T) *initBench {
	t.Helper()
	srv, err := httpcas.NewServer(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	hs := httptest.NewServer(srv)
	t.Cleanup(func() {
		hs.Close()
		if err := srv.Close(); err != nil {
			t.Error(err)
		}
	})
	return &initBench{lab.StartPair(t, "3.7", lab.WithoutAgents, func(c *lab.Config) { c.EtcdFlags = []string{"--strict-reconfig-check=false"} }), hs.URL + "/"}
}

// read is what the store holds under a key, and the record in it if it is one.
func (b *initBench) read(key string) (string, arbiter.Record) {
	b.Helper()
	r, err := httpcas.New(httpcas.Config{URL: b.store + key})
	b.Must(err)
	value, v, err := r.Read(b.WaitContext())
	b.Must(err)
	if !v.Exists() {
		return "absent", arbiter.Record{}
	}
	rec, err := arbiter.Decode(value)
	if err != nil {
		rec = arbiter.Record{}
	}
	return string(value), rec
}

func (b *initBench) write(key, value string) {
	b.Helper()
	r, err := httpcas.New(httpcas.Config{URL: b.store + key})
	b.Must(err)
	_, v, err := r.Read(b.WaitContext())
	b.Must(err)
	b.Must(r.CompareAndSwap(b.WaitContext(), v, []byte(value)))
}

// token is the pair token at that member; empty: none. Init writes it through the leader, so a
// follower has to read it linearizably. Without a leader, it is what the member has applied.
func (b *initBench) token(site string) string {
	b.Helper()
	var opts []clientv3.OpOption
	if b.Status(site).Leader == 0 {
		opts = append(opts, clientv3.WithSerializable())
	}
	get, err := b.Client(site).Get(b.WaitContext(), pairtoken.Key, opts...)
	b.Must(err)
	if len(get.Kvs) == 0 {
		return ""
	}
	return string(get.Kvs[0].Value)
}

// bind binds to a key through a site's member.
func (b *initBench) bind(key, site string, more ...string) {
	b.Helper()
	args := append([]string{"arbiter", "init", "--arbiter", b.store + key, "--client-url", b.Site(site).ClientURL}, more...)
	if out, errs, code := twok(b, args...); code != 0 || strings.Contains(errs, "warning") || !strings.Contains(out, "is bound to the record") {
		b.Fatalf("%v: exit %d, %s%s", args, code, out, errs)
	}
}

// refuses insists on a code and on words, with a hint, and that neither the store's key nor the
// token changed. It tries again with a longer timeout after another refusal: there may have been an
// election, or the machine stood still.
func (b *initBench) refuses(what string, code int, words, key, site string, more ...string) {
	b.Helper()
	before, _ := b.read(key)
	token := b.token(site)
	var out, errs string
	got := -1
	for timeout := 5 * time.Second; got != code && got != 0 && timeout < lab.WaitTimeout; timeout *= 2 {
		out, errs, got = twok(b, append([]string{"arbiter", "init", "--timeout", timeout.String(), "--arbiter", b.store + key, "--client-url", b.Site(site).ClientURL}, more...)...)
	}
	if got != code || out != "" || !strings.Contains(errs, words) || !strings.Contains(errs, "\nhint: ") {
		b.Errorf("%s: exit %d, want %d and %q\n%s%s", what, got, code, words, out, errs)
	}
	if after, _ := b.read(key); after != before {
		b.Errorf("%s: the store held %q, holds %q", what, before, after)
	}
	if now := b.token(site); now != token {
		b.Errorf("%s: the token was %q, is %q", what, token, now)
	}
}

// leaderless waits until the site's member knows that nobody leads.
func (b *initBench) leaderless(site string) {
	b.Helper()
	lab.Until(b, site+" knows of no leader", func() bool { return b.Status(site).Leader == 0 })
}

// On real etcd: init needs a live member, two voters, both answering, and a leader with a quorum.
// Each other state is refused and leaves store and token as they were.
func TestInitNeedsAPair(t *testing.T) {
	lab.Long(t)
	t.Parallel()
	b := newInitBench(t)
	const nobody = "http://127.0.0.1:1"
	if _, errs, code := twok(t, "arbiter", "init", "--arbiter", b.store+"pair", "--client-url", nobody); code != exitNoLeader || !strings.Contains(errs, "\nhint: ") {
		t.Errorf("nobody at the client URL: exit %d: %s", code, errs)
	}
	leader := b.LeaderSite()
	c := b.Client(leader)
	learner, err := c.MemberAddAsLearner(b.WaitContext(), []string{nobody})
	b.Must(err)
	b.refuses("a learner", exitNotAPair, "3 members, 1 of them learners", "pair", "a")
	_, err = c.MemberRemove(b.WaitContext(), learner.Member.ID)
	b.Must(err)
	third, err := c.MemberAdd(b.WaitContext(), []string{"http://127.0.0.1:2"}) // within the same second the same URL gives the removed ID
	b.Must(err)
	b.refuses("a third voter", exitNotAPair, "3 members, 0 of them learners", "pair", "a")
	_, err = c.MemberRemove(b.WaitContext(), third.Member.ID)
	b.Must(err)

	b.CutLink()
	b.leaderless(leader)
	b.refuses("no quorum", exitNoLeader, "it knows of no leader", "pair", leader)
	b.HealLink()
	b.Must(b.WaitServing(b.WaitContext()))

	b.Must(b.Site("b").Kill())
	b.leaderless("a")
	b.refuses("the other member is down", exitNoLeader, "no leader", "pair", "a")
	// It is back, but does not answer where its client port is said to be.
	b.Site("b").EtcdFlags("--advertise-client-urls", nobody)
	b.Must(b.Site("b").Start())
	b.Must(b.WaitServing(b.WaitContext()))
	a := b.Client("a")
	lab.Until(b, "the URL is published", func() bool {
		list, err := a.MemberList(b.WaitContext())
		b.Must(err)
		return slices.ContainsFunc(list.Members, func(m *pb.Member) bool { return slices.Equal(m.ClientURLs, []string{nobody}) })
	})
	if b.LeaderSite() == "b" { // the leader itself must be reached at its URL
		b.refuses("the leader does not answer at its client URL", exitNoLeader, "no leader is reachable", "pair", "a")
		_, err := b.Client("b").MoveLeader(b.WaitContext(), b.ID("a"))
		b.Must(err)
	}
	b.refuses("the follower does not answer at its client URL", exitNotAPair, "local list", "pair", "a")
	b.Must(b.Site("b").Kill())
	b.Site("b").EtcdFlags()
	b.Must(b.Site("b").Start())
	b.Must(b.WaitServing(b.WaitContext()))
	lab.Until(b, "the pair is bound", func() bool { // its URL is published anew
		_, errs, code := twok(t, "arbiter", "init", "--arbiter", b.store+"pair", "--client-url", b.Site("a").ClientURL)
		if code != 0 && code != exitNotAPair && code != exitNoLeader {
			t.Fatalf("exit %d: %s", code, errs)
		}
		return code == 0
	})
	if _, rec := b.read("pair"); rec.Generation != 1 || b.token("a") == "" {
		t.Errorf("%+v", rec)
	}
}

// On real etcd: what the store and the old record may hold. Everything that somebody else may need
// stays.
func TestInitAndTheStore(t *testing.T) {
	t.Parallel()
	b := newInitBench(t)
	for class, code := range map[string]int{"403": exitForbidden, "503": exitUnavailable, "302": exitMisconfigured} {
		hs := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			var status int
			fmt.Sscan(class, &status)
			w.WriteHeader(status)
		}))
		b.refuses("a store that answers "+class, code, "arbiter", "one", "a", "--arbiter", hs.URL+"/one")
		hs.Close()
	}
	for _, args := range [][]string{{"more"}, {"--old-arbiter", b.store + "one"}, {"--arbiter", "ftp://h/x"}} {
		if _, _, code := twok(t, append([]string{"arbiter", "init", "--arbiter", b.store + "one"}, args...)...); code != ui.ExitUsage {
			t.Errorf("%q: exit %d", args, code)
		}
	}
	b.bind("one", "a")
	value, rec := b.read("one")
	b.bind("one", "b") // already
	if again, _ := b.read("one"); again != value {
		t.Error("bound twice, and the record changed")
	}
	b.refuses("bound elsewhere", exitBound, rec.ID, "two", "a")

	encode := func(f func(*arbiter.Record)) string {
		r := rec
		f(&r)
		v, err := arbiter.Encode(r)
		b.Must(err)
		return string(v)
	}
	low := failover.Create(arbiter.NewID(), rec.ClusterID, failover.Stamp{Nonce: "n", Now: 1})
	lowValue, err := arbiter.Encode(low)
	b.Must(err)
	for key, value := range map[string]string{
		"foreign": encode(func(r *arbiter.Record) { r.ClusterID++ }),
		"used": encode(func(r *arbiter.Record) {
			r.ID, r.Generation, r.WholeGeneration, r.WholeMembers, r.WholeAt = arbiter.NewID(), 9, 9, [2]uint64{1, 2}, 1
		}),
		"low": string(lowValue), "space": " \n", "garbage": "{", "else": `{"a": 1}`,
		"future": fmt.Sprintf(`{"format":"twok-record","version":%d}`, arbiter.FormatVersion+1),
	} {
		b.write(key, value)
		if key != "space" && key != "low" { // these are replaced
			b.refuses("a register that holds "+key, exitTaken, "the key holds another record", key, "a", "--rebind")
		}
		if key == "low" || key == "used" {
			continue // as an old record these are good
		}
		code := map[string]int{"foreign": exitTaken, "space": exitEmpty, "garbage": exitGarbage, "else": exitForeign, "future": exitFuture}[key]
		b.refuses("an old record that is "+key, code, "the old record", "three", "a", "--rebind", "--old-arbiter", b.store+key)
	}
	b.refuses("a record that was emptied", exitBound, "cannot be used any more", "space", "a")
	b.refuses("an old record that cannot be read", exitUnavailable, "the old record", "three", "a", "--rebind", "--old-arbiter", "http://127.0.0.1:1/x")
	b.bind("three", "b", "--rebind", "--old-arbiter", b.store+"used")
	if _, third := b.read("three"); third.Generation != 10 {
		t.Errorf("%+v", third)
	}
	if after, _ := b.read("one"); after != value {
		t.Error("the record that was left has changed")
	}
}

// On real etcd, a member that leads alone: only a survivor may be bound.
func TestInitOfALoneMember(t *testing.T) {
	t.Parallel()
	b := newInitBench(t)
	lone := b.LeaderSite()
	b.bind("pair", lone)
	c := b.Client(lone)
	_, err := c.MemberRemove(b.WaitContext(), b.ID(lab.Other(lone)))
	b.Must(err)
	b.Must(b.Site(lab.Other(lone)).Stop())
	old := []string{"--rebind", "--old-arbiter", b.store + "pair"}
	b.refuses("one that the old record does not name", exitTaken, "it does not name the member that leads alone", "alone", lone, old...)
	learner, err := c.MemberAddAsLearner(b.WaitContext(), []string{"http://127.0.0.1:1"})
	b.Must(err)
	b.bind("beside-a-learner", lone, "--rebind")
	_, err = c.MemberRemove(b.WaitContext(), learner.Member.ID)
	b.Must(err)
	get, err := c.Get(b.WaitContext(), pairtoken.Key)
	b.Must(err)
	tok := pairtoken.Applied(get.Kvs[0].Value, 0)
	tok.Members = [2]uint64{1, 2}
	value, err := pairtoken.Encode(tok, arbiter.NewNonce())
	b.Must(err)
	_, err = c.Put(b.WaitContext(), pairtoken.Key, string(value))
	b.Must(err)
	b.bind("under-a-new-id", lone, "--rebind")
	_, err = c.Delete(b.WaitContext(), pairtoken.Key)
	b.Must(err)
	b.refuses("one without a token", exitNotAPair, "has no token", "alone", lone, "--rebind")
}

func init() { retireAfter = 0 }
