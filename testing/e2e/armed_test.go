package e2e

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"twok/testing/lab"
)

// A third voter comes and goes while no agent runs, and the leader's agent stays away. A claim of
// the other member would be refused, so that member is not armed until the token is renewed.
//
// Rules: P5, P35.
func TestNotArmedAfterUnseenThirdVoter(t *testing.T) {
	long(t)
	p := start(t, "3.7", external)
	leader := p.LeaderSite()
	follower := lab.Other(leader)
	for _, site := range lab.Sites {
		p.Site(site).StopAgent()
	}
	p.removeMember(leader, p.addNobody(leader, (*clientv3.Client).MemberAdd))
	p.Must(p.Site(follower).StartAgent())
	h := p.health(follower, "has read its data", func(h lab.Health) bool {
		return h.Armed || h.Reason == "third-voter-since"
	})
	if h.Armed {
		t.Fatal("it is armed, although its claim would be refused")
	}
	p.Must(p.Site(leader).StartAgent())
	p.health(follower, "is armed", func(h lab.Health) bool { return h.Armed })
	p.Must(p.Site(leader).Kill())
	p.WaitForWrite("a write by the survivor")
	p.Must(p.Site(leader).Start())
	p.wholeAndAudited()
}

// A running etcd does not read its WAL again, so only the agent can notice that it is damaged.
//
// Rules: P6, P35.
func TestNotArmedWithDamagedWAL(t *testing.T) {
	long(t)
	p := start(t, "3.6", external)
	site := p.Site(lab.Other(p.LeaderSite()))
	p.WaitForWrite("a write")
	site.StopAgent()
	segments, err := filepath.Glob(filepath.Join(site.DataDir, "member", "wal", "*.wal"))
	p.Must(err)
	wal, err := os.OpenFile(segments[0], os.O_RDWR, 0)
	p.Must(err)
	head := make([]byte, 4096)
	_, err = wal.ReadAt(head, 0)
	p.Must(err)
	// A fixed offset can hit the length of a record, which reads as the end of the log and not as a bad checksum.
	inEntry := bytes.Index(head, []byte(`"peerURLs"`))
	if inEntry < 0 {
		t.Fatalf("%s does not begin with the members' entries", segments[0])
	}
	_, err = wal.WriteAt([]byte("damaged"), int64(inEntry))
	p.Must(err)
	p.Must(wal.Close())
	p.Must(site.StartAgent())
	h := p.health(site.Name, "has read its data", func(h lab.Health) bool {
		return h.Armed || h.Reason == "data-unreadable"
	})
	if h.Armed || !strings.Contains(h.Remedy, "read the WAL while etcd is running") {
		t.Errorf("%+v", h)
	}
}

// An agent that cannot ask its own etcd for a hash could not rejoin. So its member does not hand
// over, and after a loss the status names that error.
//
// Rules: P24.
func TestRejoinThatCannotCompare(t *testing.T) {
	long(t)
	p := start(t, "3.6", external, func(c *lab.Config) { c.ClaimAfter = 3 * time.Second })
	b := p.Site("b")
	b.StopAgent()
	b.AgentFlags("--peer-url", refusesHashes(t, b.PeerURL))
	p.Must(b.StartAgent())
	p.WaitForWhole()
	p.refusesCheck("b", "rejoin", "returns no hash")
	code, out, errs := p.run("hand-over", "--data-dir", b.DataDir)
	if rec := p.record(); rec.HandOver || !strings.Contains(out+errs, "could not rejoin") {
		t.Fatalf("twok hand-over: exit %d\n%s%s", code, out, errs)
	}
	p.Must(b.Kill())
	p.WaitForWrite("a write by the survivor")
	p.Must(b.Start())
	h := p.stuck("b")
	if h.Reason != "catching-up" || !strings.Contains(h.Stuck.Error, "HTTP status 403") {
		t.Errorf("%+v, %+v", h, h.Stuck)
	}
	if len(p.logLines(b.AgentLog, `"level":"warn"`)) == 0 || !p.logContains("b", "returns no hash") {
		t.Error("the log does not have the error")
	}
	b.StopAgent()
	b.AgentFlags()
	p.Must(b.StartAgent())
	p.wholeAndAudited()
}
