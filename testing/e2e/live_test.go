package e2e

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"twok/arbiter"
	"twok/internal/daemon/check"
	"twok/testing/lab"
)

func live(c *lab.Config) { c.AgentFlags = append(c.AgentFlags, "--takeover", "live") }

// tookOver checks that the survivor's last takeover went this way, wherever twok says so.
func (p *pair) tookOver(survivor, way, reason string) {
	p.Helper()
	p.health(survivor, "took over by "+way+", "+reason, func(h lab.Health) bool {
		return h.LastTakeover.Way == way && h.LastTakeover.Reason == reason
	})
	p.measured(survivor, `twok_takeovers_total{way="`+way+`"}`)
	if reason != "setting" {
		p.measured(survivor, `twok_takeover_fallbacks_total{reason="`+reason+`"}`)
	}
	p.statusSays(survivor, 1, "The takeover by "+survivor, "used the method "+way+" (")
}

// With --takeover live neither etcd is stopped in a partition, and the survivor's watches go on. The
// second failover is that of the member that has rejoined.
func TestLiveTakeover(t *testing.T) {
	t.Parallel()
	for i, minor := range lab.Versions() {
		t.Run(minor, func(t *testing.T) {
			t.Parallel()
			options := []func(*lab.Config){live}
			if i%2 == 0 {
				options = append(options, external)
			}
			p := start(t, minor, options...)
			if _, r := p.check("a"); r.get("takeover").State != check.OK || !strings.HasPrefix(r.get("takeover").Detail, "live") {
				t.Errorf("the check says %+v", r.get("takeover"))
			}
			before := map[string]int{"a": p.etcdPID("a"), "b": p.etcdPID("b")}
			p.CutLink()
			p.WaitForWrite("a write by the survivor")
			survivor := p.record().Survivor.Name
			loser := lab.Other(survivor)
			p.tookOver(survivor, "live", "setting")
			p.health(loser, "knows that it has lost", func(h lab.Health) bool { return h.Survivor != "" && h.Reason != "no-leader" })
			if now := p.etcdPID(survivor); now != before[survivor] || p.did(survivor, "stop") > 0 {
				t.Errorf("the survivor's etcd was process %d, and is %d", before[survivor], now)
			}
			if m := p.postMortems(survivor, 1)[0]; m.Takeover != "live" || m.Error != "" || m.After.Log.Commit != p.record().Fork.Index {
				t.Errorf("the post-mortem: %+v", m)
			}
			p.HealLink()
			p.wholeAndAudited()
			p.keptLog(loser)
			if testing.Short() {
				return
			}

			pid := p.etcdPID(loser)
			watch := p.watch(p.WaitContext(), p.Client(loser), "/after")
			p.Must(p.Site(survivor).Kill())
			p.WaitForWrite("a write by the former loser")
			p.tookOver(loser, "live", "setting")
			_, err := p.Client(loser).Put(p.WaitContext(), "/after", "the loss")
			p.Must(err)
			p.event(watch, "the loss")
			if now := p.etcdPID(loser); now != pid {
				t.Errorf("the etcd of %s was process %d, and is %d", loser, pid, now)
			}
			p.Must(p.Site(survivor).Start())
			p.wholeAndAudited()
		})
	}
}

// With a long election timeout the agent has etcd step down, and does not wait for it. The former
// leader may renew leases for two election timeouts, so the survivor renews them after that time.
func TestLiveTakeoverBeforeEtcdNotices(t *testing.T) {
	long(t)
	const election = 4 * time.Second
	p := start(t, "3.7", live, func(c *lab.Config) {
		c.Timing = lab.Timing{Heartbeat: 100 * time.Millisecond, Election: election}
		c.ClaimAfter = time.Second
	})
	p.MoveLeader("b")
	c := p.Client("a")
	lease, err := c.Grant(p.WaitContext(), 600)
	p.Must(err)
	p.wholeAndAudited()
	p.Must(p.Site("b").Kill())
	lost := time.Now()
	p.WaitForWrite("a write by the survivor")
	p.tookOver("a", "live", "setting")
	if p.did("a", "send-step-down") == 0 {
		t.Error("the agent has waited for etcd's election timeout")
	}
	lab.Until(p, "the lease outlasts what the former leader may have promised", func() bool {
		asked := time.Now()
		left, err := c.TimeToLive(p.WaitContext(), lease.ID)
		p.Must(err)
		expires := asked.Add(time.Duration(left.TTL+1) * time.Second) // etcd rounds down
		return expires.After(lost.Add(2*election + 600*time.Second))
	})
	p.Must(p.Site("b").Start())
	p.wholeAndAudited()
}

// An etcd that hangs or dies before any of the messages is restarted, and no second claim-after passes.
func TestLiveTakeoverFallsBack(t *testing.T) {
	long(t)
	for i, step := range []string{"send-vote", "send-removal", "send-commit"} {
		for _, signal := range []syscall.Signal{syscall.SIGSTOP, syscall.SIGKILL} {
			t.Run(step+"/"+signal.String(), func(t *testing.T) {
				t.Parallel()
				p := start(t, lab.Minors[i], live)
				gate := filepath.Join(t.TempDir(), "gate")
				p.wholeWith("a", "agent/"+step+"/before=pause:"+gate)
				p.Must(p.Site("b").Kill())
				lab.Until(p, "the agent is at "+step, func() bool { _, err := os.Stat(gate + ".reached"); return err == nil })
				p.Must(p.Site("a").SignalEtcd(signal))
				paused := len(p.trace("a"))
				p.Must(os.WriteFile(gate, nil, 0o600))
				p.WaitForWrite("a write after the restart")
				p.tookOver("a", "restart", "message-not-saved")
				after := p.trace("a")[paused:]
				stop := slices.IndexFunc(after, func(l lab.TraceLine) bool { return slices.Contains(l.Actions, "stop") })
				if stop < 0 || after[stop].From != "appending" {
					t.Errorf("the agent did not go straight on to the restart: %+v", after[:stop+1])
				}
				p.Must(p.Site("b").Start())
				p.wholeAndAudited()
				p.keptLog("b")
			})
		}
	}
}

func TestLiveTakeoverAndForcedClaim(t *testing.T) {
	long(t)
	p := start(t, "3.7", live)
	p.CutLink()
	p.WaitForWrite("a write by the survivor")
	p.confirmed()
	survivor := p.record().Survivor.Name
	loser := lab.Other(survivor)
	id := p.ID(loser)
	p.Must(p.Site(survivor).Kill())
	p.claim(0, arbiter.FormatID(id), "--yes", "--override-live-survivor")
	p.tookOver(loser, "restart", "forced-claim")
}

// A claim that is overridden after etcd has saved the removal leaves a post-mortem.
func TestLiveTakeoverIsOverridden(t *testing.T) {
	long(t)
	p := start(t, "3.7", live)
	gate := filepath.Join(t.TempDir(), "gate")
	p.wholeWith("a", "agent/send-removal/after=pause:"+gate)
	other := p.ID("b")
	p.Must(p.Site("b").Kill())
	lab.Until(p, "the removal is saved", func() bool { _, err := os.Stat(gate + ".reached"); return err == nil })
	p.claim(0, arbiter.FormatID(other), "--yes", "--override-live-survivor", "--wait", "0")
	p.Must(os.WriteFile(gate, nil, 0o600))
	p.role("a", "fenced")
	if m := p.postMortems("a", 1)[0]; m.Takeover != "live" || !strings.Contains(m.Error, "overridden") {
		t.Errorf("the post-mortem: %+v", m)
	}
}

// The way is a setting that changes while the agent runs. An agent that observes sends nothing.
func TestLiveTakeoverIsReloaded(t *testing.T) {
	long(t)
	p := prepare(t, "3.6", external)
	dir := t.TempDir()
	p.Site("a").AgentFlags("--config-dir", dir)
	p.Must(p.Start(p.WaitContext()))
	p.WaitForWhole()
	p.Write()
	p.set(dir, "takeover", "live")
	p.set(dir, "mode", "observe")
	p.health("a", "has the settings", func(h lab.Health) bool { return h.Takeover == "live" && h.Reason == "mode-observe" })
	pid, generation := p.etcdPID("a"), p.record().Generation
	p.Must(p.Site("b").Kill())
	lab.Until(p, "a would claim", func() bool { return p.logContains("a", "to take over without a restart") })
	p.reason("a", "mode-observe")
	if now := p.record().Generation; now != generation || p.did("a", "send-vote") > 0 {
		t.Errorf("an agent that observes has claimed generation %d", now)
	}
	// The core would remember such a claim, and take a member that is alone for an overridden survivor.
	if slices.ContainsFunc(p.trace("a"), func(l lab.TraceLine) bool { return l.To == "claiming" }) {
		t.Error("an agent that observes has come as far as the compare-and-swap")
	}
	p.set(dir, "mode", "enforce")
	p.WaitForWrite("a write by the survivor")
	p.tookOver("a", "live", "setting")
	if now := p.etcdPID("a"); now != pid {
		t.Errorf("etcd was process %d, and is %d", pid, now)
	}
	p.Must(p.Site("b").Start())
	p.wholeAndAudited()
}
