package e2e

import (
	"context"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"twok/internal/daemon/check"
	"twok/internal/pair/failover"
	"twok/internal/pair/member"
	"twok/testing/lab"
)

// forcingInBothModes runs a test in signal mode on one etcd line, and in supervise mode on another.
func forcingInBothModes(t *testing.T, signal, supervise string, f func(*testing.T, *pair)) {
	t.Helper()
	for mode, minor := range map[lab.Mode]string{lab.External: signal, lab.Supervise: supervise} {
		t.Run(string(mode), func(t *testing.T) {
			t.Parallel()
			on(t, minor, func(t *testing.T, minor string) {
				f(t, forcing(t, minor, func(c *lab.Config) { c.Mode = mode }))
			})
		})
	}
}

// takesNoWrite checks that a site acknowledges nothing, for longer than etcd needs to start.
func (p *pair) takesNoWrite(site string) {
	p.Helper()
	p.consistently(site+" takes no write", 4*time.Second, func(context.Context) error {
		if p.put(site, "/must-not", "x") == nil {
			return errors.New("it has acknowledged one")
		}
		return nil
	})
}

func (p *pair) takesWrites(site string) {
	p.Helper()
	lab.Eventually(p, site+" takes a write", func(context.Context) error {
		return p.put(site, "/may", "x")
	})
}

func (p *pair) fencedOnDisk(site string, want failover.Reason) {
	p.Helper()
	lab.Until(p, "the fence "+want.String()+" at "+site, func() bool {
		return member.Fenced(p.Site(site).DataDir) == want
	})
}

// allowStart runs the command that the status of a waiting member names.
func (p *pair) allowStart(site string) {
	p.Helper()
	p.reason(site, "start-waits")
	code, out, errs := p.run("allow-start", "--settings-file", p.installed(site), "--yes")
	if code != 0 {
		p.Fatalf("allow-start exits with %d: %s%s", code, out, errs)
	}
}

// lostSurvivor has one member take over and lose power, and forces a claim for the other one. The
// link stays cut.
func (p *pair) lostSurvivor() (old, forced string) {
	p.Helper()
	old, forced = p.aloneByCut()
	p.fencedOnDisk(old, failover.StartWaits)
	p.Must(p.Site(old).Kill())
	p.force(forced)
	return old, forced
}

// A fence holds when the agent is stopped, as for an upgrade, and when the next one has no arbiter.
func TestFenceHoldsWithoutAgent(t *testing.T) {
	long(t)
	forcingInBothModes(t, "3.5", "3.7", func(t *testing.T, p *pair) {
		old, _ := p.lostSurvivor()
		site := p.Site(old)
		p.Must(site.Start())
		p.reason(old, "overridden")
		site.StopAgent()
		if p.Config.Mode == lab.Supervise { // etcd goes back to its own unit
			plain := exec.CommandContext(p.WaitContext(), site.EtcdArgs()[0], site.EtcdArgs()[1:]...)
			if out, _ := plain.CombinedOutput(); !strings.Contains(string(out), "wal/.touch") {
				t.Fatalf("etcd does not name the fence:\n%s", out)
			}
		}
		p.takesNoWrite(old)
		readme, err := os.ReadFile(filepath.Join(member.FencePath(site.DataDir), "README"))
		if err != nil || !strings.Contains(string(readme), "NOT DAMAGED") {
			t.Errorf("the fence says %q, %v", readme, err)
		}

		p.Must(p.KillArbiter())
		site.AgentFlags("--allow-start-after", "1s")
		p.Must(site.StartAgent())
		p.reason(old, "overridden")
		if code, _, errs := p.run("allow-start", "--data-dir", site.DataDir, "--yes"); code != 1 ||
			!strings.Contains(errs, "overridden") {
			t.Errorf("allow-start exits with %d: %s", code, errs)
		}
		p.takesNoWrite(old)

		p.Must(p.StartArbiter(p.WaitContext()))
		p.HealLink()
		p.WaitForWhole()
		p.fencedOnDisk("a", failover.None)
		p.fencedOnDisk("b", failover.None)
	})
}

// A power cut usually ends with the machines up before the routes. etcd is up before its agent.
func TestLoneMemberWaitsForRecord(t *testing.T) {
	long(t)
	forcingInBothModes(t, "3.6", "3.5", func(t *testing.T, p *pair) {
		old, forced := p.lostSurvivor()
		p.Must(p.KillArbiter())
		p.Must(p.Site(old).StartEtcd())
		p.takesNoWrite(old)
		p.Must(p.Site(old).StartAgent())
		p.reason(old, "start-waits")
		p.statusSays(old, 1, "twok allow-start")
		p.takesNoWrite(old)
		p.takesWrites(forced) // a running survivor needs no arbiter

		p.Must(p.StartArbiter(p.WaitContext()))
		p.reason(old, "overridden")
		p.HealLink()
		p.WaitForWhole()
	})
}

// The true survivor has three ways to start: the record, the command and the timeout.
func TestSurvivorIsNotTrapped(t *testing.T) {
	long(t)
	forcingInBothModes(t, "3.7", "3.6", func(t *testing.T, p *pair) {
		survivor, _ := p.aloneByCut()
		site := p.Site(survivor)
		allow := []string{"allow-start", "--data-dir", site.DataDir, "--yes"}
		crash := func() {
			p.takesWrites(survivor)
			p.role(survivor, "alone")
			p.fencedOnDisk(survivor, failover.StartWaits)
			p.Must(site.KillEtcd())
		}
		crash()
		p.takesWrites(survivor)

		p.Must(p.KillArbiter())
		if code, out, errs := p.run(allow...); code != 0 || !strings.Contains(out, "not waiting") {
			t.Errorf("beside a running etcd, allow-start exits with %d: %s%s", code, out, errs)
		}
		pid := p.etcdPID(survivor)
		p.restart(survivor, "")
		p.reason(survivor, "arbiter-unavailable")
		if now := p.etcdPID(survivor); now != pid {
			t.Errorf("a new agent has replaced the running etcd %d with %d", pid, now)
		}
		for range 2 { // the command allows one start
			crash()
			p.allowStart(survivor)
		}

		p.takesWrites(survivor)
		p.Must(site.Kill())
		site.AgentFlags("--allow-start-after", "2s")
		p.Must(site.Start())
		p.reason(survivor, "start-waits")
		p.takesWrites(survivor)

		p.Must(p.StartArbiter(p.WaitContext()))
		p.HealLink()
		p.WaitForWhole()
	})
}

// A stop of the agent may be part of a shutdown, so the fence stays. It goes when twok is turned off.
func TestEtcdThatTwokHasLeftStarts(t *testing.T) {
	long(t)
	p := forcing(t, "3.6", external)
	survivor, _ := p.aloneByCut()
	site := p.Site(survivor)
	p.fencedOnDisk(survivor, failover.StartWaits)
	site.StopAgent()
	p.Must(site.KillEtcd())
	p.takesNoWrite(survivor)
	site.AgentFlags("--mode", "off")
	p.Must(site.StartAgent())
	p.takesWrites(survivor)
	site.StopAgent()
	p.Must(site.KillEtcd())
	p.takesWrites(survivor)
}

// Nothing announces the start of a static pod, and --initial-cluster names only its member.
func TestEmptyDiskWithoutAHook(t *testing.T) {
	long(t)
	p := forcing(t, "3.6", external)
	a := p.Site("a")
	a.PauseRestarter()
	p.Must(a.KillEtcd())
	p.role("b", "alone")
	p.CutLink()
	p.Must(os.RemoveAll(p.memberDir("a")))
	// The agent has one heartbeat to stop it, which must be enough on a busy machine too.
	a.EtcdFlags("--initial-cluster", "a="+a.AdvertisedPeerURL, "--heartbeat-interval", "1000",
		"--election-timeout", "5000")
	p.Must(a.StartEtcd())
	p.takesNoWrite("a")
	p.reason("a", "founded-anew")
	a.EtcdFlags("--initial-cluster", "a="+a.AdvertisedPeerURL)
	p.HealLink()
	p.WaitForWhole()
}

// kubeadm's first node keeps the flags with which it has founded the cluster.
func TestCheckBesideFoundingFlags(t *testing.T) {
	long(t)
	p := forcing(t, "3.6", external)
	a := p.Site("a")
	a.EtcdFlags("--initial-cluster", "a="+a.AdvertisedPeerURL)
	p.Must(a.KillEtcd())
	lab.Until(t, "the check passes beside the new flags", func() bool {
		code, r := p.check("a")
		return code == 0 && slices.Contains(check.Names(r.Checks, check.Warning), "initial-cluster")
	})
}

// An etcd that has never been in a pair starts without the arbiter.
func TestSingleEtcdNeverWaits(t *testing.T) {
	long(t)
	p := prepare(t, "3.7")
	a := p.Site("a")
	p.noAgents = true // at b
	a.EtcdFlags("--initial-cluster", "a="+a.AdvertisedPeerURL)
	p.Must(p.StartArbiter(p.WaitContext()))
	p.Must(a.Start())
	p.reason("a", "one-member")
	p.fencedOnDisk("a", failover.None)
	p.Must(errors.Join(p.KillArbiter(), a.Kill(), a.Start()))
	p.takesWrites("a")
}

// The record of a lost survivor was forgotten, so somebody else may have its place.
func TestSurvivorOfAForgottenRecordWaits(t *testing.T) {
	long(t)
	p := forcing(t, "3.6")
	survivor, loser := p.aloneByCut()
	p.Must(errors.Join(p.Site(survivor).Kill(), p.Site(loser).Kill()))
	p.forget()
	p.Must(p.Site(survivor).Start())
	p.reason(survivor, "start-waits")
	p.takesNoWrite(survivor)
}

func (p *pair) forget() {
	p.Helper()
	code, out, errs := p.run("arbiter", "forget", "--arbiter", p.Arbiter, "--yes",
		"--accept-data-loss", "--override-live-survivor")
	if code != 0 {
		p.Fatalf("forget exits with %d: %s%s", code, out, errs)
	}
}

func TestForceNewClusterWaits(t *testing.T) {
	long(t)
	p := forcing(t, "3.6")
	a := p.Site("a")
	p.Must(errors.Join(a.Kill(), p.Site("b").Kill()))
	a.EtcdFlags("--force-new-cluster")
	p.Must(a.Start())
	p.reason("a", "start-waits")
	p.statusSays("a", 1, "--force-new-cluster")
	if slices.ContainsFunc(p.trace("a"), func(l lab.TraceLine) bool { return l.To == "alone" }) {
		t.Error("a has led alone")
	}
	p.Must(a.Stop())
	a.EtcdFlags()
	p.Must(p.Heal())
	p.WaitForWhole()
}

// Debian's etcdctl is of 3.4, and restores a database that still lists the members of the pair. The
// state file goes with the old data directory.
func TestSnapshotRestoredByDebiansEtcdctl(t *testing.T) {
	long(t)
	etcdctl, err := lab.DebianEtcdctl(t.Context(), io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	p := forcing(t, "3.5", external)
	b := p.Site("b")
	b.PauseRestarter()
	p.Must(b.StopEtcd())
	p.role("a", "alone")
	snapshot := p.snapshot("a")
	b.StopAgent() // as its unit's sandbox makes it do
	p.Must(os.Rename(b.DataDir, b.DataDir+".old"))
	restore := exec.CommandContext(p.WaitContext(), etcdctl, "snapshot", "restore", snapshot,
		"--data-dir", b.DataDir)
	if out, err := restore.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	p.Must(b.StartAgent())
	p.reason("b", "founded-anew")
	p.Must(b.StartEtcd())
	p.takesNoWrite("b")
	p.statusSays("b", 1, "restored on this member only")
	p.staysAlone("a")

	b.PauseRestarter()
	p.Must(b.StopEtcd())
	p.Must(os.RemoveAll(p.memberDir("b")))
	p.Must(b.StartEtcd())
	p.WaitForWhole()
}
