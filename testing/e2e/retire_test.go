package e2e

import (
	"context"
	"errors"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"twok/arbiter"
	"twok/arbiter/httpcas"
	"twok/internal/pair/failover"
	"twok/testing/lab"
)

// moved is a pair whose lone survivor has gone to another arbiter, while the other member was down.
// The link is cut. The pair's own arbiter is the old one.
type moved struct {
	*pair
	survivor, left string
	newArbiter     string
}

// anotherArbiter starts a second server.
func (p *pair) anotherArbiter() *httptest.Server {
	store, err := httpcas.NewServer(p.TempDir())
	p.Must(err)
	server := httptest.NewServer(store)
	p.Cleanup(func() {
		server.Close()
		p.Check(store.Close())
	})
	return server
}

// moveAlone leaves the old arbiter down, and the other member too.
func moveAlone(p *pair, agentFlags ...string) *moved {
	m := &moved{pair: p}
	m.survivor, m.left = p.aloneByCut()
	p.Must(p.Site(m.left).Kill())
	p.Must(p.KillArbiter())
	m.newArbiter = p.anotherArbiter().URL + "/pair"
	m.rebind()
	m.point(m.survivor, agentFlags...)
	p.health(m.survivor, "leads by the new record", func(h lab.Health) bool {
		return h.Role == "alone" && h.Generation != 0
	})
	return m
}

func (m *moved) rebind(more ...string) (stdout, stderr string) {
	m.Helper()
	code, stdout, stderr := m.run(append([]string{"arbiter", "init", "--rebind", "--arbiter", m.newArbiter,
		"--client-url", m.Site(m.survivor).ClientURL}, more...)...)
	if code != 0 {
		m.Fatalf("init: status %d, %s", code, stderr)
	}
	return stdout, stderr
}

// point gives a site's agent the new arbiter.
func (m *moved) point(site string, flags ...string) {
	m.Site(site).AgentFlags(append(flags, "--arbiter", m.newArbiter)...)
	m.restart(site, "")
}

// forceLeft forces the member that was left out, by the old record, and returns what it then writes.
func (m *moved) forceLeft() *ledger {
	m.Must(m.StartArbiter(m.WaitContext()))
	m.Must(m.Site(m.left).Start())
	m.force(m.left)
	lost := m.ledger(m.left)
	lost.more(20)
	return lost
}

// rejoinLeft moves the other agent too, and waits for the pair.
func (m *moved) rejoinLeft() {
	m.HealLink()
	m.point(m.left)
	m.Arbiter = m.newArbiter // for the commands
	for _, site := range lab.Sites {
		m.health(site, "whole", func(h lab.Health) bool { return h.Whole })
	}
}

func (p *pair) retired() {
	p.Helper()
	lab.Eventually(p, "the old record is retired", func(ctx context.Context) error {
		rec, err := p.Record(ctx)
		if err == nil && !failover.IsRetired(rec) {
			err = errors.New("it is in force")
		}
		return err
	})
}

// stopsForSplitBrain waits until a member that leads alone is stopped by P37.
func (p *pair) stopsForSplitBrain(site string) {
	p.Helper()
	p.reason(site, "split-brain")
	p.role(site, "fenced")
	p.ended(site)
}

func advertisingLocalhost(c *lab.Config) { c.AdvertiseLocalhost = true }

// Nothing retires the old record, so only the two members can end this (P37).
func TestForcedByAFormerRecord(t *testing.T) {
	long(t)
	on(t, "3.6", func(t *testing.T, minor string) {
		m := moveAlone(forcing(t, minor, advertisingLocalhost))
		kept := m.ledger(m.survivor)
		pid := m.etcdPID(m.survivor)
		lost := m.forceLeft()
		m.HealLink()
		m.stopsForSplitBrain(m.left)
		lost.end()
		m.statusSays(m.left, 1, "split-brain", m.survivor+" accepts writes alone.")
		kept.more(20)
		m.rejoinLeft()
		kept.end()
		if now := m.etcdPID(m.survivor); now != pid {
			t.Errorf("the survivor's etcd was %d, and is %d", pid, now)
		}
		aside, err := filepath.Glob(filepath.Join(m.Site(m.left).DataDir, "member.set-aside-*"))
		if err != nil || len(aside) != 1 {
			t.Fatalf("set aside: %q, %v", aside, err)
		}
		m.statusSays(m.survivor, 1, "MAY BE LOST", "`twok lost-writes --data-dir "+aside[0]+"`")
		if n := lost.lostExactly(aside[0]); n < 20 {
			t.Errorf("%d writes are listed", n)
		}
		kept.complete()
	})
}

// After such a split brain, the running member is given the arbiter of the stopped one. It goes on.
func TestSurvivorGivenTheFormerRecord(t *testing.T) {
	long(t)
	m := moveAlone(forcing(t, "3.7", external))
	lost := m.forceLeft()
	m.HealLink()
	m.stopsForSplitBrain(m.left)
	lost.end()
	survivor := m.Site(m.survivor)
	survivor.StopAgent()
	survivor.AgentFlags()
	m.Must(survivor.StartAgent())
	m.reason(m.survivor, "record-elsewhere")
	m.statusSays(m.survivor, 1, "the one that the pair was last moved to")
	m.takesWrites(m.survivor)
	m.point(m.survivor)
	m.rejoinLeft()
}

// The survivor cannot read the record that overrides it, but sees the forced member (P37). etcd
// wants a password for the other member's title.
func TestForcedBesideASurvivorWithoutArbiter(t *testing.T) {
	long(t)
	on(t, "3.5", func(t *testing.T, minor string) {
		p, _ := startWithPassword(t, minor)
		p.Writer.Stop()
		survivor, loser := p.aloneByCut()
		silent := httptest.NewUnstartedServer(nil) // it holds its port, and never answers
		defer silent.Close()
		p.Site(survivor).AgentFlags("--arbiter", "http://"+silent.Listener.Addr().String()+"/pair")
		p.restart(survivor, "")
		p.role(survivor, "alone")
		p.force(loser)
		pid := p.etcdPID(loser)
		p.HealLink()
		p.stopsForSplitBrain(survivor)
		p.Site(survivor).AgentFlags()
		p.restart(survivor, "")
		if rec := p.WaitForWhole(); rec.Survivor.Name != loser || p.etcdPID(loser) != pid {
			t.Errorf("the forced member has not gone on: %+v", rec)
		}
		p.setAside(survivor, "overridden")
	})
}

// The survivor's agent retires the old record when its store returns, and no command uses it then.
func TestAgentRetiresTheFormerRecord(t *testing.T) {
	long(t)
	p := forcing(t, "3.7")
	token := filepath.Join(p.Config.Dir, "former-token") // missing at first
	m := moveAlone(p, "--former-arbiter", p.Arbiter, "--former-arbiter-token-file", token)
	kept := p.ledger(m.survivor)
	kept.more(20)
	p.Must(os.WriteFile(token, []byte("former-secret\n"), 0o600))
	p.Must(p.StartArbiter(p.WaitContext()))
	p.retired()
	tombstone := p.record()

	p.Must(p.Site(m.left).Start())
	p.health(m.left, "has read the record", func(h lab.Health) bool { return h.Generation == tombstone.Generation })
	p.statusSays(m.left, 1, "the record is retired", "the arbiter that the other agent uses")
	for _, c := range []struct {
		args string
		code int
	}{
		{"arbiter claim --accept-data-loss --yes --override-live-survivor --member " + m.left, 41},
		{"arbiter claim --accept-data-loss --yes --record-lost --member " + m.left, 41},
		{"pause", 22}, {"resume", 22}, {"drain " + m.left, 22}, {"undrain", 22},
		{"arbiter show", 0}, {"arbiter history", 0},
	} {
		words := strings.Fields(c.args)
		at := min(len(words), 1+strings.Count(c.args, "arbiter ")) // flags come before an argument
		args := append(words[:at:at], "--settings-file", p.installed(m.left))
		code, out, errs := p.run(append(args, words[at:]...)...)
		if code != c.code || !strings.Contains(out+errs, "the pair has moved to another one") {
			t.Errorf("%s: status %d, want %d\n%s%s", c.args, code, c.code, out, errs)
		}
	}
	if now := p.record(); now != tombstone {
		t.Errorf("the retired record has changed: %+v", now)
	}
	m.rejoinLeft()
	kept.end()
	kept.complete()
	p.statusSays(m.left, 0)
	if lines := p.logLines(p.Site(m.survivor).AgentLog, "former record"); len(lines) != 1 {
		t.Errorf("the agent has logged %q", lines)
	}
}

// The members are copies, and the original pair goes on writing the record (P3).
func TestFormerRecordInUseIsLeftAlone(t *testing.T) {
	long(t)
	p := forcing(t, "3.7")
	m := moveAlone(p, "--former-arbiter", p.Arbiter)
	m.Must(m.StartArbiter(m.WaitContext()))
	m.swap(func(r *arbiter.Record) { r.Nonce = arbiter.NewNonce() })
	lab.Until(t, "the agent gives up", func() bool { return m.logContains(m.survivor, "former record is in use") })
	if rec := m.record(); failover.IsRetired(rec) {
		t.Errorf("%+v", rec)
	}
}

// The command retires the installed agent's record without a flag. That stops a member which leads
// by it, although the link stays cut.
func TestRetirementStopsAForcedMember(t *testing.T) {
	long(t)
	m := moveAlone(forcing(t, "3.7"))
	old := []string{"--settings-file", m.installed(m.left), "--timeout", "5s"}
	lost := m.forceLeft()
	m.Site(m.left).KillAgent() // so that nobody writes the record
	if said, _ := m.rebind(old...); !strings.Contains(said, "record is retired") {
		t.Errorf("the command says: %s", said)
	}
	m.Must(m.Site(m.left).StartAgent())
	m.role(m.left, "fenced")
	m.ended(m.left)
	lost.end()
	m.statusSays(m.left, 1, "the record is retired")
	m.rejoinLeft()
	m.statusSays(m.survivor, 1, "MAY BE LOST")
}

// The survivor never reads a note in the former record, and on 3.6 it cannot claim without one
// (P34). So a vote for the other member would make that member's loss stop the writes.
func TestNoVoteByAFormerRecord(t *testing.T) {
	long(t)
	m := moveAlone(forcing(t, "3.6"))
	m.Must(m.StartArbiter(m.WaitContext()))
	kept := m.ledger(m.survivor)
	m.HealLink()
	m.Must(m.Site(m.left).Start())
	m.reason(m.left, "record-elsewhere")
	m.statusSays(m.left, 1, "point both agents to the same arbiter")
	m.Must(m.Site(m.left).Kill())
	kept.more(20)
	m.Must(m.Site(m.left).Start())
	m.rejoinLeft()
	kept.end()
	kept.complete()
}
