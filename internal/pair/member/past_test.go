package member

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"twok/arbiter"
	"twok/internal/pair/failover"
	"twok/testing/lab"
)

// On real etcd: a third voter that a user added and removed again after the token was written is seen in both
// members' logs, and denies; with the token written anew it does not. (A learner that came and went never does.)
func TestThirdVoterThatCameAndWent(t *testing.T) {
	lab.Long(t)
	eachPair(t, func(t *testing.T, p *pair) {
		tok := p.token(1)
		p.put(p.encode(tok))
		learner, err := p.membership().MemberAddAsLearner(p.WaitContext(), []string{"http://127.0.0.1:2"})
		p.Must(err)
		_, err = p.membership().MemberRemove(p.WaitContext(), learner.Member.ID)
		p.Must(err)
		expect := func(when string, want failover.Reason) {
			p.stop()
			for _, site := range []string{"a", "b"} {
				d, err := p.read(site, 0)
				p.Must(err)
				rec := arbiter.Record{ID: tok.RecordID, ClusterID: d.Cluster, Generation: 1}
				if _, why := failover.Eligible(rec, d, 0); why != want {
					t.Errorf("%s, %s: %v, want %v; token at %d, %+v", when, site, why, want, d.TokenIndex, d.Past)
				}
				if d.TokenIndex == 0 {
					t.Errorf("%s, %s: the token's entry was not found", when, site)
				}
			}
			p.start()
		}
		expect("a learner", failover.None)

		third, err := p.membership().MemberAdd(p.WaitContext(), []string{"http://127.0.0.1:1"})
		p.Must(err)
		_, err = p.membership().MemberRemove(p.WaitContext(), third.Member.ID)
		p.Must(err)
		expect("a voter", failover.ThirdVoterSince)

		p.put(p.encode(p.token(1)))
		expect("a voter before the token", failover.None)
	})
}

// On real etcd: once the segment with the token's entry is gone (as etcd's purge takes it: whole, oldest first), the
// member may not claim; etcd runs on; with the token written anew it may.
func TestTokenLeavesTheLog(t *testing.T) {
	lab.Long(t)
	t.Parallel()
	lab.EachVersion(t, func(t *testing.T, minor string) {
		t.Parallel()
		p := startPair(t, minor, "--snapshot-count", "10")
		tok := p.token(1)
		p.put(p.encode(tok))
		cl := p.Client(p.leader)
		value := strings.Repeat("x", 1<<20)
		for i := range 90 { // a segment has 64 MB; the next one gets a snapshot record, so that etcd reads from there
			_, err := cl.Put(p.WaitContext(), "big", value[i/70*(len(value)-1):])
			p.Must(err)
		}
		expect := func(when string, want failover.Reason) {
			t.Helper()
			for _, site := range lab.Sites {
				d, err := p.read(site, 0)
				p.Must(err)
				rec := arbiter.Record{ID: tok.RecordID, ClusterID: d.Cluster, Generation: 1}
				if _, why := failover.Eligible(rec, d, 0); why != want {
					t.Errorf("%s, %s: %v, want %v; the log begins at %d, the token is at %d", when, site, why, want, d.First, d.TokenIndex)
				}
				if (d.TokenIndex == 0) != (want == failover.LogCompacted) || d.First == 0 {
					t.Errorf("%s, %s: the log begins at %d, the token is at %d", when, site, d.First, d.TokenIndex)
				}
			}
		}
		p.stop()
		expect("before", failover.None)
		for _, site := range lab.Sites {
			segs, err := filepath.Glob(filepath.Join(p.Site(site).DataDir, "member", "wal", "*.wal"))
			p.Must(err)
			if len(segs) != 2 {
				t.Fatalf("%s has %d segments", site, len(segs))
			}
			p.Must(os.Remove(segs[0]))
		}
		expect("the first segment is gone", failover.LogCompacted)
		p.start()
		p.put(p.encode(p.token(1)))
		p.stop()
		expect("the token written anew", failover.None)
	})
}
