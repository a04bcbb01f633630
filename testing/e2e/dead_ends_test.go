package e2e

import (
	"errors"
	"io"
	"net/http/httptest"
	"os"
	"os/exec"
	"testing"
	"time"

	"twok/arbiter"
	"twok/internal/pair/failover"
	"twok/testing/lab"
)

// The follower has stored a claim and dropped it, because its leader was back. The leader must get
// a token of that generation long before its next regular read (P14).
func TestTakeoverAfterADroppedClaim(t *testing.T) {
	long(t)
	p := forcing(t, "3.7", external)
	leader := p.LeaderSite()
	follower := lab.Other(leader)
	p.Site(leader).StopAgent()
	p.Site(leader).AgentFlags("--record-interval", "1h")
	p.Must(p.Site(leader).StartAgent())
	before := p.WaitForWhole()
	time.Sleep(3 * time.Second) // for the reads that follow an agent's start
	status, id := p.Status(follower), p.ID(follower)
	p.swap(func(r *arbiter.Record) {
		end := arbiter.Position{Index: status.RaftIndex, Term: status.RaftTerm}
		stamp := failover.Stamp{Nonce: arbiter.NewNonce(), Now: time.Now().UnixMilli()}
		*r = failover.Rebound(*r, r.Generation+1, arbiter.Member{ID: id, Name: follower}, end, stamp).Named()
	})
	began := time.Now()
	p.health(leader, "is armed again", func(h lab.Health) bool { return h.Armed && h.Generation > before.Generation })
	if took := time.Since(began); took > 30*time.Second { // the next commit mark would have shown it too
		t.Errorf("the leader has noticed the claim only after %v", took)
	}
	p.Must(p.Site(follower).Kill())
	p.role(leader, "alone")
}

// After a hand-over, a person empties the member and adds it as a learner (P24).
func TestLearnerAddedAfterAHandOver(t *testing.T) {
	long(t)
	p := forcing(t, "3.6", external, handsOver)
	a := p.Site("a")
	a.PauseRestarter()
	p.maintain(0, "hand-over", "--client-url", a.ClientURL, "--data-dir", a.DataDir)
	p.reason("a", "handed-over")
	a.StopAgent()
	p.Must(os.RemoveAll(p.memberDir("a")))
	_, err := p.Client("b").MemberAddAsLearner(p.WaitContext(), []string{a.AdvertisedPeerURL})
	p.Must(err)
	a.EtcdFlags("--initial-cluster-state", "existing")
	p.Must(a.StartEtcd())
	lab.Until(t, "the learner has a leader", func() bool {
		st, err := a.Status(t.Context())
		return err == nil && st.Leader != 0
	})
	p.Must(a.StartAgent())
	p.WaitForWhole()
}

// A survivor is cut off from everything. Its record is forgotten, and the other site goes on from a
// snapshot. The survivor stops when the two meet (P37).
func TestForgottenSurvivorYieldsToARestore(t *testing.T) {
	long(t)
	p := forcing(t, "3.6", external)
	snapshot := p.snapshot("a")
	survivor, other := p.aloneByCut()
	s, o := p.Site(survivor), p.Site(other)
	silent := httptest.NewUnstartedServer(nil) // it holds its port, and never answers
	defer silent.Close()
	s.StopAgent()
	s.AgentFlags("--arbiter", "http://"+silent.Listener.Addr().String()+"/pair")
	p.Must(errors.Join(s.StartAgent(), o.Kill(), os.RemoveAll(o.DataDir)))
	p.forget()
	etcdutl, err := lab.Etcdutl(p.WaitContext(), "3.6", io.Discard)
	p.Must(err)
	restore := exec.CommandContext(p.WaitContext(), etcdutl, "snapshot", "restore", snapshot,
		"--data-dir", o.DataDir, "--name", other, "--initial-advertise-peer-urls", o.AdvertisedPeerURL,
		"--initial-cluster", other+"="+o.AdvertisedPeerURL)
	if out, err := restore.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	p.Must(o.Start())
	p.takesWrites(other)

	s.StopAgent()
	s.AgentFlags()
	p.Must(s.StartAgent())
	p.HealLink()
	p.stopsForSplitBrain(survivor)
	p.takesNoWrite(survivor)
	p.takesWrites(other)
}
