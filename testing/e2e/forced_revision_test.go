package e2e

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sys/unix"

	"twok/testing/lab"
)

// TestForcedRevisions: a client has followed the survivor, and resumes its watch after a forced
// claim for the loser, then after one back to the survivor, and then at the member that rejoined.
// Each time it is told to list again, and neither the revision nor the term goes back.
func TestForcedRevisions(t *testing.T) {
	long(t)
	on(t, "3.5", func(t *testing.T, minor string) {
		p := forcing(t, minor)
		survivor, loser := p.aloneByCut()
		seen := p.advance(survivor)
		p.Must(p.Site(survivor).Kill())
		p.force(loser)
		p.resumeFails(loser, seen)
		p.bumped(loser)

		seen = p.advance(loser)
		p.Must(p.Site(loser).Kill())
		p.Must(p.Site(survivor).Start())
		p.role(survivor, "fenced")
		p.force(survivor)
		p.resumeFails(survivor, seen)
		p.bumped(survivor)

		p.HealLink()
		p.Must(p.Site(loser).Start())
		p.WaitForWhole()
		p.resumeFails(loser, seen)
		p.Write()
		p.wholeAndAudited()
		p.failover(lab.CutKillLeader) // the rejoined member can claim, and keeps the revisions
	})
}

// A database above 16 MB is bumped whole, and the member that rejoins is compared by digests.
func TestForcedWithLargeDatabase(t *testing.T) {
	long(t)
	on(t, "3.7", func(t *testing.T, minor string) {
		p := forcing(t, minor)
		const keys = 40
		for i := range keys {
			_, err := p.Client("a").Put(p.WaitContext(), fmt.Sprint("/large/", i), strings.Repeat("v", 1<<20))
			p.Must(err)
		}
		survivor, loser := p.aloneByCut()
		p.Must(p.Site(survivor).Kill())
		p.force(loser)
		p.bumped(loser)
		p.HealLink()
		p.Must(p.Site(survivor).Start())
		p.WaitForWhole()
		if n := p.metric(p.Site(loser).ClientURL, "etcd_mvcc_hash_rev_duration_seconds_count"); n != 0 {
			t.Errorf("the digests have not sufficed: etcd has hashed %v times", n)
		}
		get, err := p.Client(survivor).Get(p.WaitContext(), "/large/", clientv3.WithPrefix(),
			clientv3.WithCountOnly(), clientv3.WithSerializable())
		if err != nil || get.Count != keys {
			t.Errorf("%v, %v", get, err)
		}
	})
}

// The agent dies when the append of a forced claim is in force, and its database is not in place
// yet. A dry run then changes no file, and says what it leaves undone.
func TestDryRunBesideWaitingBump(t *testing.T) {
	long(t)
	p := forcing(t, "3.6")
	survivor, loser := p.aloneByCut()
	p.Must(p.Site(survivor).Kill())
	p.Must(p.Site(loser).Kill())
	p.failpoints(loser, kill("wal/staged/exchanged"))
	p.Must(p.Site(loser).Start())
	p.claim(0, fmt.Sprintf("%016x", p.walID(loser)), "--yes", "--override-live-survivor", "--wait", "0")
	p.died(loser)
	files := func() (all []string) {
		entries, err := os.ReadDir(p.memberDir(loser, "snap"))
		p.Must(err)
		for _, e := range entries {
			content, err := os.ReadFile(p.memberDir(loser, "snap", e.Name()))
			p.Must(err)
			all = append(all, fmt.Sprintf("%s %x", e.Name(), sha256.Sum256(content)))
		}
		return all
	}
	before := files()
	_, out, errs := p.run("wal", "survive", "--dry-run", "--arbiter", p.Arbiter, p.Site(loser).DataDir)
	if after := files(); !slices.Equal(before, after) || !strings.Contains(out+errs, "newer database") {
		t.Errorf("%q became %q\n%s%s", before, after, out, errs)
	}
	p.restart(loser, "")
	p.role(loser, "alone")
	p.bumped(loser)
}

// TestForcedKeepsV2Data: the bump would drop them, so the claim is made without it, and says so.
func TestForcedKeepsV2Data(t *testing.T) {
	long(t)
	p := forcing(t, "3.5", func(c *lab.Config) { c.EtcdFlags = []string{"--enable-v2"} })
	v2 := func(method, site, query string) int {
		url := p.Site(site).ClientURL + "/v2/keys/k?" + query
		req, err := http.NewRequestWithContext(p.WaitContext(), method, url, nil)
		p.Must(err)
		resp, err := http.DefaultClient.Do(req)
		p.Must(err)
		p.Must(resp.Body.Close())
		return resp.StatusCode
	}
	if status := v2("PUT", "a", "value=v"); status != http.StatusCreated {
		t.Fatalf("the write: status %d", status)
	}
	survivor, loser := p.aloneByCut()
	p.Must(p.Site(survivor).Kill())
	p.force(loser)
	if status := v2("GET", loser, "quorum=true"); status != http.StatusOK {
		t.Errorf("the read: status %d", status)
	}
	if !p.logContains(loser, "the revision goes backward") {
		t.Error("the agent does not warn")
	}
}

// advance writes at a member, and returns the header of the last answer.
func (p *pair) advance(site string) *pb.ResponseHeader {
	p.Helper()
	var last *pb.ResponseHeader
	for range 100 {
		put, err := p.Client(site).Put(p.WaitContext(), "/watched", site)
		p.Must(err)
		last = put.Header
	}
	return last
}

// resumeFails: a client that has seen this header in another history cannot resume its watch at the
// member, and gets no lower revision or term there. Patroni would refuse a lower term.
func (p *pair) resumeFails(site string, seen *pb.ResponseHeader) {
	p.Helper()
	c := p.Client(site)
	get, err := c.Get(p.WaitContext(), "/watched", clientv3.WithSerializable())
	p.Must(err)
	if h := get.Header; h.Revision <= seen.Revision || h.RaftTerm <= seen.RaftTerm {
		p.Fatalf("%s is at revision %d in term %d; a client has seen revision %d in term %d",
			site, h.Revision, h.RaftTerm, seen.Revision, seen.RaftTerm)
	}
	ctx, cancel := context.WithCancel(p.WaitContext())
	defer cancel()
	answer := <-c.Watch(ctx, "/watched", clientv3.WithRev(seen.Revision+1))
	if !errors.Is(answer.Err(), rpctypes.ErrCompacted) {
		p.Fatalf("a watch at %s from revision %d: %v, %v", site, seen.Revision+1, answer.Events,
			answer.Err())
	}
}

// bumped: the member's revision is its writes and ten billion for each generation of the record,
// however often the claim was repeated. Nothing of the claim's work is left beside its database.
func (p *pair) bumped(site string) {
	p.Helper()
	const stride = 10_000_000_000
	revision := p.Status(site).Header.Revision
	if generation := p.record().Generation; uint64(revision/stride) != generation {
		p.Errorf("%s is at revision %d in generation %d", site, revision, generation)
	}
	files, err := os.ReadDir(p.memberDir(site, "snap"))
	p.Must(err)
	for _, f := range files {
		if name := f.Name(); name != "db" && filepath.Ext(name) != ".snap" {
			p.Errorf("%s is left beside the database of %s", name, site)
		}
	}
}

// outgrowDisk makes a stopped member's database longer than the free space, by a hole at its end.
func (p *pair) outgrowDisk(site string) (undo func()) {
	p.Helper()
	db := p.memberDir(site, "snap", "db")
	st, err := os.Stat(db)
	p.Must(err)
	var disk unix.Statfs_t
	p.Must(unix.Statfs(db, &disk))
	p.Must(os.Truncate(db, int64(disk.Blocks)*disk.Bsize))
	return func() { p.Must(os.Truncate(db, st.Size())) }
}
