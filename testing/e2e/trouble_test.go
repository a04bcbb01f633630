package e2e

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"twok/testing/lab"
)

// TestOneAgent: only one agent runs when the link is cut. If it is the follower's, that
// one claims; the other etcd stays down when it learns of its removal, until its agent runs.
func TestOneAgent(t *testing.T) {
	long(t)
	p := start(t, "3.6")
	for _, leads := range []bool{false, true} {
		with := p.LeaderSite()
		if !leads {
			with = lab.Other(with)
		}
		without := p.Site(lab.Other(with))
		without.KillAgent()
		p.CutLink()
		p.WaitForWrite("a write by the site with an agent")
		p.HealLink()
		p.ended(without.Name) // it was removed
		p.Must(without.StartAgent())
		if rec := p.wholeAndAudited(); rec.Survivor.Name != with {
			t.Errorf("%s survives", rec.Survivor.Name)
		}
	}
}

// nobody is a peer URL at which nobody listens.
const nobody = "http://127.0.0.1:1"

// addNobody is a user who adds a member that never starts. etcd refuses some changes until five
// quiet seconds have passed.
func (p *pair) addNobody(site string, add func(*clientv3.Client, context.Context, []string) (*clientv3.MemberAddResponse, error)) (id uint64) {
	p.Helper()
	cl := p.Client(site)
	lab.Eventually(p, "a user adds a member", func(ctx context.Context) error {
		if _, err := add(cl, p.WaitContext(), []string{nobody}); err != nil && !errors.Is(err, rpctypes.ErrPeerURLExist) {
			return err
		}
		list, err := cl.MemberList(ctx)
		if err != nil {
			return err
		}
		for _, m := range list.Members {
			if slices.Contains(m.PeerURLs, nobody) {
				id = m.ID
			}
		}
		return nil
	})
	return id
}

// removeMember is a user who removes one.
func (p *pair) removeMember(site string, id uint64) {
	p.Helper()
	cl := p.Client(site)
	lab.Eventually(p, "a user removes a member", func(context.Context) error {
		_, err := cl.MemberRemove(p.WaitContext(), id)
		if errors.Is(err, rpctypes.ErrMemberNotFound) {
			return nil // the answer was lost
		}
		return err
	})
}

// TestThirdVoter: a user adds a voter. Both agents do nothing and say so, also when the
// link is cut; when it is removed they are armed again.
func TestThirdVoter(t *testing.T) {
	long(t)
	p := start(t, "3.6")
	leader := p.LeaderSite()
	third := p.addNobody(leader, (*clientv3.Client).MemberAdd)
	for _, name := range lab.Sites {
		p.reason(name, "third-voter")
	}
	a, b := p.pids()
	before := p.record().Generation
	p.CutLink()
	p.consistently("nobody claims", claimTime, func(context.Context) error {
		if a2, b2 := p.pids(); a2 != a || b2 != b {
			// The agent may stop etcd once to inspect the data (P7), but must not claim.
			if g := p.record().Generation; g != before {
				return fmt.Errorf("generation %d", g)
			}
		}
		return nil
	})
	p.expectNoWrites("a cut pair with a third voter", time.Second)
	p.HealLink()
	p.WaitForWrite("a write after the heal")
	p.removeMember(leader, third)
	p.wholeAndAudited()
}

// TestForeignLearner: a learner of somebody else takes the place at the survivor. The
// loser names it, waits, and rejoins when it is gone.
func TestForeignLearner(t *testing.T) {
	long(t)
	p := start(t, "3.5")
	survivor := p.LeaderSite()
	loser := p.Site(lab.Other(survivor))
	p.Must(loser.Kill())
	p.WaitForWrite("a write by the survivor")
	learner := p.addNobody(survivor, (*clientv3.Client).MemberAddAsLearner)
	p.Must(loser.Start())
	p.reason(loser.Name, "foreign-learner")
	p.removeMember(survivor, learner)
	p.wholeAndAudited()
}

// TestAgentEnds: an agent that gets SIGTERM leaves the membership alone; etcd
// runs on in signal mode and ends in supervise mode.
func TestAgentEnds(t *testing.T) {
	long(t)
	for _, mode := range []lab.Mode{lab.External, lab.Supervise} {
		t.Run(string(mode), func(t *testing.T) {
			t.Parallel()
			p := start(t, "3.6", neverClaims, func(c *lab.Config) { c.Mode = mode }) // one ends after the other, and nobody shall claim
			a, b := p.pids()
			before := p.record()
			for _, name := range lab.Sites {
				p.Site(name).StopAgent()
			}
			a2, b2 := p.pids()
			if mode == lab.External {
				if a2 != a || b2 != b {
					t.Errorf("the etcds were %d and %d, are %d and %d", a, b, a2, b2)
				}
				p.WaitForWrite("a write without agents")
				if r := p.Audit(); r.Membership != "" {
					t.Error(r.Membership)
				}
			} else if a2 != 0 || b2 != 0 {
				t.Errorf("the etcds %d and %d run on", a2, b2)
			}
			for _, name := range lab.Sites {
				p.Must(p.Site(name).StartAgent())
			}
			if rec := p.wholeAndAudited(); rec.Generation != before.Generation || rec.WholeMembers != before.WholeMembers {
				t.Errorf("generation %d, members %x; before %d, %x", rec.Generation, rec.WholeMembers, before.Generation, before.WholeMembers)
			}
		})
	}
}

// TestArbiterDown: without the arbiter a whole pair goes on; cut apart nobody
// writes and no etcd is stopped; healed without a claim the pair goes on; and when
// the arbiter rejoins during a cut one survives.
func TestArbiterDown(t *testing.T) {
	long(t)
	p := start(t, "3.6")
	before := p.record().Generation
	a, b := p.pids()
	same := func(context.Context) error {
		if a2, b2 := p.pids(); a2 != a || b2 != b {
			return fmt.Errorf("the etcds were %d and %d, are %d and %d", a, b, a2, b2)
		}
		return nil
	}
	p.Must(p.KillArbiter())
	for _, name := range lab.Sites {
		p.reason(name, "arbiter-unavailable")
	}
	p.consistently("no etcd is touched in a whole pair", 2*time.Second, same)
	p.WaitForWrite("a write without the arbiter")

	p.CutLink()
	for _, name := range lab.Sites {
		p.role(name, "leaderless")
	}
	p.expectNoWrites("a cut pair without an arbiter", claimTime)
	p.Must(same(p.Context()))

	p.HealLink()
	p.WaitForWrite("a write after the heal, without any claim")
	for _, name := range lab.Sites {
		lab.Until(t, name+"'s agent lets go of the log that it has read for a claim", func() bool { return !p.readsLog(name) })
		if n := p.did(name, "append"); n != 0 {
			t.Errorf("%s appended %d times", name, n)
		}
	}

	p.CutLink()
	p.expectNoWrites("a cut pair without an arbiter", claimTime)
	p.Must(p.StartArbiter(p.WaitContext()))
	p.WaitForWrite("a write after the arbiter came back")
	p.HealLink()
	if rec := p.wholeAndAudited(); rec.Generation <= before {
		t.Errorf("generation %d, it was %d", rec.Generation, before)
	}
}

// TestLeaderSiteIsolated: the leader's site loses the link and the arbiter. The other one
// claims; the isolated etcd is not touched, and rejoins.
func TestLeaderSiteIsolated(t *testing.T) {
	long(t)
	p := start(t, "3.7")
	isolated := p.LeaderSite()
	pid := p.etcdPID(isolated)
	p.Network.Cut(isolated, lab.ArbiterSite)
	p.Network.Cut(lab.ArbiterSite, isolated)
	p.CutLink()
	p.WaitForWrite("a write at the site that has the arbiter")
	p.reason(isolated, "arbiter-unavailable")
	if now := p.etcdPID(isolated); now != pid {
		t.Errorf("the isolated etcd was %d, is %d", pid, now)
	}
	p.Network.HealAll()
	if rec := p.wholeAndAudited(); rec.Survivor.Name == isolated {
		t.Errorf("%s survives", isolated)
	}
}

// TestSurvivorWithoutArbiter: a survivor goes on without the arbiter. The loser waits for
// it, and the pair is whole when it is back.
func TestSurvivorWithoutArbiter(t *testing.T) {
	long(t)
	p := start(t, "3.5")
	survivor := p.LeaderSite()
	loser := p.Site(lab.Other(survivor))
	p.Must(loser.Kill())
	p.WaitForWrite("a write by the survivor")
	p.confirmed()
	p.Must(p.KillArbiter())
	p.reason(survivor, "arbiter-unavailable")
	pid := p.etcdPID(survivor)
	p.Must(loser.Start())
	p.staysAlone(survivor)
	if now := p.etcdPID(survivor); now != pid {
		t.Errorf("the survivor's etcd was %d, is %d", pid, now)
	}
	p.WaitForWrite("a write by the survivor, without the arbiter")
	p.Site(survivor).KillAgent()
	p.Must(p.Site(survivor).KillEtcd()) // its next start needs the record, or an administrator
	p.Must(p.Site(survivor).StartAgent())
	p.allowStart(survivor)
	p.WaitForWrite("a write by the survivor that was restarted")
	p.Must(p.StartArbiter(p.WaitContext()))
	if rec := p.wholeAndAudited(); rec.Survivor.Name != survivor || rec.Generation < 2 {
		t.Errorf("survivor %s, generation %d", rec.Survivor.Name, rec.Generation)
	}
}
