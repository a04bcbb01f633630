package e2e

import (
	"context"
	"errors"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"twok/rejoin"
	"twok/testing/lab"
)

func handsOver(c *lab.Config) {
	c.AgentFlags = append(c.AgentFlags, "--on-stop", "hand-over")
	c.ClaimAfter = time.Hour // so only a hand-over lets writes go on
}

// keptLog fails if a site has set a member directory aside.
func (p *pair) keptLog(site string) {
	p.Helper()
	if size, err := rejoin.SetAside(p.Site(site).DataDir); err != nil || size != 0 {
		p.Errorf("%s has set %d bytes aside: %v", site, size, err)
	}
}

// handedOver checks the pair while one member is away by plan.
func (p *pair) handedOver(stays string, etcdBefore int) {
	p.Helper()
	p.WaitForWrite("a write by the member that stays")
	h := p.health(stays, "handed-over", func(h lab.Health) bool { return h.Reason == "handed-over" })
	if now := p.etcdPID(stays); h.Unprotected || now != etcdBefore {
		p.Errorf("%s: etcd was process %d and is %d; %s", stays, etcdBefore, now, h)
	}
	code, out, errs := p.run("status", "--arbiter", p.Arbiter, "--endpoints", p.Site(stays).ClientURL)
	if code != 1 || !strings.Contains(out, "handed over when it stopped") ||
		!strings.Contains(out, ": hand-over to "+stays) {
		p.Errorf("twok status: exit %d\n%s%s", code, out, errs)
	}
}

// Each member in turn is stopped and started, the leader first, as in a rolling restart.
func TestHandOver(t *testing.T) {
	long(t)
	for _, minor := range lab.Minors {
		t.Run(minor, func(t *testing.T) {
			t.Parallel()
			p := start(t, minor, handsOver)
			leader := p.LeaderSite()
			for _, site := range []string{leader, leader, lab.Other(leader)} {
				etcd := p.etcdPID(lab.Other(site))
				p.Must(p.Site(site).Stop())
				p.handedOver(lab.Other(site), etcd)
				p.Must(p.Site(site).Start())
				p.WaitForWhole()
				p.keptLog(site)
			}
			p.wholeAndAudited()
		})
	}
}

// In signal mode the stop of etcd hands over, and a restart of the agent does not.
func TestHandOverCommand(t *testing.T) {
	long(t)
	on(t, "3.6", func(t *testing.T, minor string) {
		p := start(t, minor, external, handsOver)
		a, etcd := p.Site("a"), p.etcdPID("b")
		a.StopAgent()
		p.Must(a.StartAgent())
		if rec := p.WaitForWhole(); rec.Generation != 1 {
			t.Errorf("a restart of the agent led to generation %d", rec.Generation)
		}
		args := []string{"--client-url", a.ClientURL, "--data-dir", a.DataDir}
		p.maintain(44, "hand-over", append(args, "--mode", "observe")...)
		p.maintain(44, "hand-over", "--client-url", "http://127.0.0.1:1", "--data-dir", a.DataDir)
		a.PauseRestarter()
		p.maintain(0, "hand-over", args...)
		p.handedOver("b", etcd)
		p.health("a", "stays out", func(h lab.Health) bool { return h.Reason == "handed-over" })
		p.staysAlone("b")
		if out, _ := p.maintain(0, "hand-over", args...); !strings.Contains(out, "nothing to hand over") {
			t.Errorf("without an etcd: %s", out)
		}
		p.Must(a.StartEtcd())
		p.wholeAndAudited()
		p.keptLog("a")
	})
}

// A member that cannot hand over says why and stops. The pair goes on when it is started again.
func TestHandOverRefused(t *testing.T) {
	long(t)
	on(t, "3.7", func(t *testing.T, minor string) {
		p := start(t, minor, handsOver)
		stopAndStart := func(why string, fix func()) {
			p.Must(p.Site("a").Stop())
			said := p.logLines(p.Site("a").AgentLog, "stopping without a hand-over")
			if len(said) == 0 || !strings.Contains(said[len(said)-1], why) {
				t.Errorf("the log does not say %q: %q", why, said)
			}
			fix()
			p.Must(p.Site("a").Start())
			if rec := p.WaitForWhole(); rec.Generation != 1 || rec.Leaving != 0 {
				t.Errorf("%s: generation %d, %x is to leave", why, rec.Generation, rec.Leaving)
			}
		}
		p.maintain(0, "pause")
		stopAndStart("paused", func() { p.maintain(0, "resume") })
		p.Must(p.KillArbiter())
		stopAndStart("unavailable", func() { p.Must(p.StartArbiter(p.WaitContext())) })
		p.Site("b").KillAgent()
		stopAndStart("did not begin", func() { p.Must(p.Site("b").StartAgent()) })
		p.wholeAndAudited()
	})
}

// A member loses the other one while it waits for its hand-over. It does not claim, so the other
// member takes over when it is back first.
func TestOtherMemberLostInHandOver(t *testing.T) {
	long(t)
	for name, c := range map[string]struct {
		mode     func(*lab.Config)
		handOver func(*pair, *lab.Site)
	}{
		"supervise": {func(*lab.Config) {}, func(_ *pair, a *lab.Site) { a.StopAgent() }},
		"signal": {external, func(p *pair, a *lab.Site) {
			p.maintain(43, "hand-over", "--client-url", a.ClientURL, "--data-dir", a.DataDir)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := start(t, "3.7", c.mode, handsOver, func(c *lab.Config) { c.ClaimAfter = 3 * time.Second })
			a := p.Site("a")
			b := p.Site("b")
			p.Must(syscall.Kill(b.AgentPID(), syscall.SIGSTOP)) // so the request stays unanswered
			var loss errgroup.Group
			loss.Go(func() error {
				err := lab.Retry(p.WaitContext(), "the request", func(ctx context.Context) error {
					rec, err := p.Record(ctx)
					if err == nil && !rec.HandOver {
						return errors.New("the record has none")
					}
					return err
				})
				return errors.Join(err, b.Kill())
			})
			c.handOver(p, a)
			p.Must(loss.Wait())
			p.Must(a.Stop())
			if rec := p.record(); rec.Generation != 1 {
				t.Fatalf("%s has claimed before it stopped", rec.Survivor.Name)
			}
			p.Must(b.Start())
			p.WaitForWrite("a write by the member that is back first")
			p.Must(a.Start())
			p.wholeAndAudited()
		})
	}
}

// A pod's etcd outlives its preStop hook. If the other member is lost already, the hook is refused
// at once, and the member still does not claim. It does if nobody stops it after all.
func TestHandOverWithoutTheOtherMember(t *testing.T) {
	long(t)
	const claimAfter = 8 * time.Second
	p := start(t, "3.7", external, func(c *lab.Config) { c.ClaimAfter = claimAfter })
	a := p.Site("a")
	p.Must(p.Site("b").Kill())
	p.maintain(44, "hand-over", "--client-url", a.ClientURL, "--data-dir", a.DataDir)
	p.expectNoWrites("a is about to stop", claimAfter+claimTime)
	p.WaitForWrite("a takes over, because it was not stopped")
	p.Must(p.Site("b").Start())
	p.wholeAndAudited()
}

// Both sites are shut down, at once or one after the other, and start in either order.
func TestBothSitesShutDown(t *testing.T) {
	long(t)
	on(t, "3.5", func(t *testing.T, minor string) {
		p := start(t, minor, handsOver, func(c *lab.Config) { c.ClaimAfter = 3 * time.Second })
		for _, together := range []bool{true, false} {
			for _, first := range lab.Sites {
				if together {
					var g errgroup.Group
					g.Go(p.Site("a").Stop)
					g.Go(p.Site("b").Stop)
					p.Must(g.Wait())
				} else {
					p.Must(errors.Join(p.Site("a").Stop(), p.Site("b").Stop()))
				}
				p.Must(p.Site(first).Start())
				if !together && first == "a" { // b has gone on, so a lacks writes
					p.expectNoWrites("only the member that left is back", claimTime)
				}
				p.Must(p.Site(lab.Other(first)).Start())
				p.WaitForWhole()
				p.WaitForWrite("a write after the start")
			}
		}
		p.wholeAndAudited()
	})
}

// Under a real systemd the shipped drop-in hands over at `systemctl stop`, leaves the unit stopped,
// and does not delay the restart after a takeover.
func TestHandOverUnderSystemd(t *testing.T) {
	long(t)
	systemd := lab.StartSystemd(t)
	p := prepare(t, "3.6", external)
	p.Must(p.StartArbiter(p.WaitContext()))
	shipped, err := os.ReadFile("../../deploy/systemd/etcd.service.d/twok.conf")
	p.Must(err)
	// At a boot the drop-in waits for an agent that is starting, which it knows by the unit's name.
	agents := map[string]string{"a": "twok-agent", "b": "agent-b"}
	for _, name := range lab.Sites {
		s := p.Site(name)
		s.AgentFlags("--announced-starts")
		dropIn := strings.NewReplacer("/var/lib/etcd", s.DataDir, "/usr/local/bin/twok", lab.Twok(t))
		systemd.Service("etcd-"+name, s.EtcdLog, s.EtcdArgs(), dropIn.Replace(string(shipped)))
		systemd.Service(agents[name], s.AgentLog, s.AgentArgs(),
			"[Unit]", "Before=etcd-"+name+".service") // as in the shipped unit
	}
	p.WaitForWhole()
	p.Write()
	for _, units := range [][]string{{"etcd-a"}, {"etcd-a", agents["a"]}} { // the second is a reboot
		systemd.Ctl(append([]string{"stop"}, units...)...)
		p.WaitForWrite("a write by the member that stays")
		p.health("b", "handed-over", func(h lab.Health) bool { return h.Reason == "handed-over" })
		p.staysAlone("b")
		// A removed etcd may exit with an error before it is ended, so the unit may count as failed.
		if state := systemd.Ctl("show", "--property=MainPID", "etcd-a"); strings.TrimSpace(state) != "MainPID=0" {
			t.Errorf("the unit after its stop: %s", state)
		}
		systemd.Ctl(append([]string{"start"}, units...)...)
		p.WaitForWhole()
	}
	p.keptLog("a")
	p.CutLink()
	p.WaitForWrite("a write by the survivor")
	p.HealLink()
	p.wholeAndAudited()
}
