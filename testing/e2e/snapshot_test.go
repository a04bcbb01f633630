package e2e

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"twok/arbiter"
	"twok/internal/daemon/check"
	"twok/internal/pair/member"
	"twok/testing/lab"
)

const (
	snapshotRepaired = "repaired a snapshot"
	staleRestarted   = "restarting etcd: its Raft voters do not match"
)

// TestStaleSnapshot: after an upgrade, etcd 3.6 takes a snapshot at the first megabyte of its
// replay. Here a was alone at that index, so from its next start on it would lead without b (P33).
func TestStaleSnapshot(t *testing.T) {
	long(t)
	t.Run("the agent repairs it before it is loaded", func(t *testing.T) {
		t.Parallel()
		p := upgradedAfterDrain(t)
		pid := p.restartEtcd("a")
		lab.Until(p, "the repair", func() bool { return p.logContains("a", snapshotRepaired) })
		p.consistently("a right etcd keeps running", 2*time.Second, func(context.Context) error {
			if now := p.etcdPID("a"); now != pid {
				return fmt.Errorf("process %d became %d", pid, now)
			}
			return nil
		})
		p.restartEtcd("a")
		p.needsBothMembers()
		if p.logContains("a", staleRestarted) {
			t.Error("the agent has restarted etcd")
		}
	})
	t.Run("the agent restarts an etcd that has loaded it", func(t *testing.T) {
		t.Parallel()
		p := upgradedAfterDrain(t)
		a := p.Site("a")
		pid := p.loadStaleSnapshot("a")
		p.CutLink()
		lab.Eventually(p, "without the agent, a writes alone", func(context.Context) error {
			return p.put("a", "alone", "yes")
		})
		p.HealLink()
		p.Must(a.StartAgent())
		lab.Until(p, "the restart", func() bool { return p.logContains("a", staleRestarted) })
		p.awaitNewEtcd("a", pid)
		p.needsBothMembers()
	})
	t.Run("a barred member's etcd keeps running, and twok status warns", func(t *testing.T) {
		t.Parallel()
		p := upgradedAfterDrain(t)
		a := p.Site("a")
		pid := p.loadStaleSnapshot("a")
		// This claim-after is below the election timeout that etcd really has.
		a.AgentFlags("--election-timeout", "100ms", "--claim-after", "200ms", "--head-start", "100ms")
		p.Must(a.StartAgent())
		p.statusSays("a", 1, "timing", "has outdated voters")
		lab.Until(p, "the warning", func() bool { return p.logContains("a", "voters differ") })
		p.reason("b", "vote-unsure")
		_, report := p.check("a")
		if got := report.get("snapshots"); got.State != check.Warning {
			t.Errorf("twok agent --check: %+v", got)
		}
		if p.etcdPID("a") != pid || p.logContains("a", snapshotRepaired) {
			t.Fatal("the agent has acted while a check bars the member")
		}
		a.StopAgent()
		a.AgentFlags()
		p.Must(a.StartAgent())
		p.awaitNewEtcd("a", pid)
		p.needsBothMembers()
		p.shows("a", http.StatusOK, func(st checkStatus) bool {
			return slices.Contains(check.Names(st.Checks, check.OK), "snapshots")
		})
	})
	t.Run("a pause keeps the restart back, and the other member is not armed", func(t *testing.T) {
		t.Parallel()
		p := upgradedAfterDrain(t)
		p.maintain(0, "pause")
		pid := p.loadStaleSnapshot("a")
		p.Must(p.Site("a").StartAgent())
		p.noteOf("a", false)
		p.keepsStaleEtcd("a", pid)
		p.Site("a").KillAgent()
		p.swap(func(r *arbiter.Record) { r.Pause, r.PauseFor = false, 0 })
		p.reason("b", "vote-unsure")
		p.Must(p.Site("a").StartAgent())
		p.awaitNewEtcd("a", pid)
		p.needsBothMembers()
	})
	t.Run("an etcd that would come back with --force-new-cluster is not restarted", func(t *testing.T) {
		t.Parallel()
		p := upgradedAfterDrain(t)
		a := p.Site("a")
		pid := p.loadStaleSnapshot("a")
		a.UseMode(lab.Supervise) // the agent adopts the etcd that runs
		a.EtcdFlags("--force-new-cluster")
		p.Must(a.StartAgent())
		p.reason("b", "vote-unsure")
		p.keepsStaleEtcd("a", pid)
	})
	t.Run("a dry run of a claim changes nothing", func(t *testing.T) {
		t.Parallel()
		p := upgradedAfterDrain(t)
		a := p.Site("a")
		a.KillAgent()
		p.restartEtcd("a")
		p.Must(p.Site("b").Kill())
		p.Must(a.Kill())
		dir := filepath.Join(a.DataDir, "member")
		before := digest(t, dir)
		if code, stdout, stderr := p.run("wal", "survive", "--dry-run", "--arbiter", p.Arbiter, a.DataDir); code != 0 {
			t.Fatalf("exit code %d: %s%s", code, stdout, stderr)
		}
		unchanged(t, "a dry run", dir, before)
		p.Must(a.StartAgent())
		lab.Until(p, "the file was stale", func() bool { return p.logContains("a", snapshotRepaired) })
	})
	t.Run("a supervised etcd does not start on it", func(t *testing.T) {
		t.Parallel()
		p := upgradedAfterDrain(t)
		a := p.Site("a")
		a.KillAgent()
		p.restartEtcd("a")
		p.Must(a.Kill())
		a.UseMode(lab.Supervise)
		p.Must(a.Start())
		p.needsBothMembers()
		if !p.logContains("a", snapshotRepaired) || p.logContains("a", staleRestarted) {
			t.Error("the repair did not come before the start")
		}
	})
	t.Run("a member rejoins with it", func(t *testing.T) {
		t.Parallel()
		p := upgradedAfterDrain(t)
		a := p.Site("a")
		a.KillAgent()
		p.restartEtcd("a")
		p.panicsOK = true // without its agent, etcd starts on that file, and removes its only voter
		p.maintain(0, "drain", "--endpoints", p.Site("b").ClientURL, "a")
		p.Must(a.StartAgent())
		p.maintain(0, "undrain")
		// With this --snapshot-count no agent can make b take a snapshot, so follow the remedy.
		p.reason("b", "snapshot-due")
		p.restartEtcd("b")
		p.needsBothMembers()
		// Raft drops the answer of a leader that is not in its configuration.
		p.MoveLeader("b")
		_, err := p.Client("a").Get(p.WaitContext(), "started")
		p.Must(err)
		if !p.logContains("a", snapshotRepaired) {
			t.Error("no snapshot was stale, so this showed nothing")
		}
	})
}

// TestZombieMember: a lone member's database lists a voter that Raft does not have, and nothing
// shows that this voter exists. A repair would leave etcd without a quorum.
func TestZombieMember(t *testing.T) {
	long(t)
	p := start(t, "3.6", external, func(c *lab.Config) { c.EtcdFlags = []string{"--snapshot-count", "20"} })
	p.Writer.Stop()
	a := p.Site("a")
	p.maintain(0, "drain", "--endpoints", a.ClientURL, "b")
	p.Must(a.Kill())
	p.Must(lab.AddZombie(member.DBPath(a.DataDir), 0x20b1e, "http://127.0.0.1:1"))
	p.Must(a.Start())
	for i := range 50 {
		lab.Eventually(p, "a write", func(context.Context) error { return p.put("a", "k", fmt.Sprint(i)) })
	}
	pid := p.etcdPID("a")
	lab.Until(p, "the warning", func() bool { return p.logContains("a", "the member 20b1e still exists") })
	p.keepsStaleEtcd("a", pid)
	p.restartEtcd("a")
}

// TestLearnerWithNewURLs: after a restart, etcd 3.6 does not count a voter whose peer URLs were
// changed while it was a learner. No repair helps, and the manual's drain does.
func TestLearnerWithNewURLs(t *testing.T) {
	long(t)
	p := start(t, "3.6", external)
	p.Writer.Stop()
	a, b := p.Site("a"), p.Site("b")
	p.drain("b")
	p.restart("b", kill("agent/compare/before"))
	p.maintain(0, "undrain")
	p.died("b")
	lab.Eventually(p, "the update", func(ctx context.Context) error {
		list, err := p.Client("a").MemberList(ctx)
		if err != nil {
			return err
		}
		i := slices.IndexFunc(list.Members, func(m *pb.Member) bool { return m.IsLearner })
		_, err = p.Client("a").MemberUpdate(ctx, list.Members[i].ID, []string{b.AdvertisedPeerURL})
		return err
	})
	p.restart("b", "")
	p.role("b", "following")
	p.noteOf("a", false)
	p.reason("b", "vote-unsure")
	p.statusSays("a", 1, "has outdated voters", "cannot repair")
	pid := p.etcdPID("a")

	p.drain("b")
	p.maintain(0, "undrain")
	p.Write()
	p.wholeAndAudited()
	if now, err := a.EtcdPID(); err != nil || now != pid {
		t.Errorf("the etcd that would have come back alone was restarted: %v", err)
	}
}

// TestKilledInRepair: an agent that dies at the repair of its next start leaves either the old or
// the repaired file, and the next agent goes on from there.
func TestKilledInRepair(t *testing.T) {
	long(t)
	for _, point := range beforeAndAfter("repair-raft*") {
		t.Run(point, func(t *testing.T) {
			t.Parallel()
			p := upgradedAfterDrain(t)
			p.restart("a", kill(point))
			p.restartEtcd("a")
			p.died("a")
			p.restart("a", "")
			p.noteOf("a", true)
			p.restartEtcd("a")
			p.needsBothMembers()
		})
	}
}

// TestOtherAgentIsMissing: beside etcd 3.6 a member is armed only when the other agent has checked
// its Raft. 3.7 takes its voters from the member list, so there one agent is enough (P34).
func TestOtherAgentIsMissing(t *testing.T) {
	long(t)
	for minor, armed := range map[string]bool{"3.6": false, "3.7": true} {
		t.Run(minor, func(t *testing.T) {
			t.Parallel()
			p := prepare(t, minor, external)
			p.Site("b").AgentFlags("--mode", "observe")
			p.Must(p.Start(p.WaitContext()))
			p.Must(p.WaitServing(p.WaitContext()))
			p.MoveLeader("a")
			p.Write()
			if armed {
				p.health("a", "armed", func(h lab.Health) bool { return h.Armed })
			} else {
				p.reason("a", "vote-unsure")
				p.CutLink()
				p.expectNoWrites("a partition without the other agent's note", claimTime)
				p.HealLink()
				p.Site("b").StopAgent()
				p.Site("b").AgentFlags()
				p.Must(p.Site("b").StartAgent())
				p.WaitForWhole()
			}
			p.Must(p.Site("b").Kill()) // the note outlasts its agent
			p.role("a", "alone")
			p.WaitForWrite("a leads alone")
		})
	}
}

// noteOf waits until the record says of a site's Raft that it agrees with its member list, or not.
func (p *pair) noteOf(site string, agrees bool) {
	p.Helper()
	id := p.ID(site)
	lab.Until(p, "the note of "+site, func() bool {
		rec := p.record()
		note := rec.RaftNoteOf(id)
		return note.Member == id && agrees == (note.Etcd != 0)
	})
}

// keepsStaleEtcd checks that the agent has found other voters, and touches neither etcd nor file.
func (p *pair) keepsStaleEtcd(site string, pid int) {
	p.Helper()
	lab.Until(p, "the finding", func() bool { return p.logContains(site, "voters differ") })
	p.consistently("etcd and its files are left alone", 3*time.Second, func(context.Context) error {
		if p.etcdPID(site) != pid || p.logContains(site, snapshotRepaired) {
			return errors.New("the agent has acted")
		}
		return nil
	})
}

// upgradedAfterDrain is a pair on 3.6 whose log begins on 3.5, with 3 MB in which a is alone.
// Nobody claims, so a write in a partition is one that Raft has allowed.
func upgradedAfterDrain(t *testing.T) *pair {
	// No agent fills so long a log.
	p := upgraded(t, neverClaims, func(c *lab.Config) { c.EtcdFlags = []string{"--snapshot-count", "10000000"} })
	p.reason("a", "snapshot-due")
	return p
}

// upgraded is a young pair that was upgraded from 3.5 to 3.6, and whose member a was once alone.
func upgraded(t *testing.T, opts ...func(*lab.Config)) *pair {
	p := prepare(t, "3.6", append(opts, external)...)
	programs := map[string]switchable{"a": p.switchable("a", "3.5"), "b": p.switchable("b", "3.5")}
	p.Must(p.Start(p.WaitContext()))
	p.WaitForWhole()
	p.maintain(0, "drain", "--endpoints", p.Site("a").ClientURL, "b")
	for i := range 6 {
		lab.Eventually(p, "the ballast", func(context.Context) error {
			return p.put("a", fmt.Sprint("ballast/", i), strings.Repeat("x", 500_000))
		})
	}
	p.maintain(0, "undrain")
	p.WaitForWhole()
	for _, site := range lab.Sites {
		programs[site].point(lab.Binary(t, "3.6"))
		p.restartEtcd(site)
	}
	lab.Eventually(p, "the cluster version is 3.6", func(ctx context.Context) error {
		st, err := p.Client("a").Status(ctx, p.Site("a").ClientURL)
		if err == nil && st.StorageVersion != "3.6.0" {
			err = fmt.Errorf("its storage version is %q", st.StorageVersion)
		}
		return err
	})
	// This writes the database out, so that a kill does not take that version back.
	_, err := p.Client("a").Defragment(p.WaitContext(), p.Site("a").ClientURL)
	p.Must(err)
	return p
}

// loadStaleSnapshot kills a site's agent, and starts its etcd twice: the first one writes the file,
// and the second one, whose PID is returned, loads it.
func (p *pair) loadStaleSnapshot(site string) int {
	p.Helper()
	p.Site(site).KillAgent()
	p.restartEtcd(site)
	return p.restartEtcd(site)
}

func (p *pair) put(site, key, value string) error {
	ctx, cancel := context.WithTimeout(p.Context(), 4*time.Second)
	defer cancel()
	_, err := p.Client(site).Put(ctx, key, value)
	return err
}

// restartEtcd kills a site's etcd, and returns the PID of the next one when that takes writes.
func (p *pair) restartEtcd(site string) int {
	p.Helper()
	pid := p.etcdPID(site)
	p.Must(p.Site(site).KillEtcd())
	return p.awaitNewEtcd(site, pid)
}

func (p *pair) awaitNewEtcd(site string, old int) (pid int) {
	p.Helper()
	lab.Eventually(p, "the next etcd of "+site+" takes writes", func(context.Context) (err error) {
		pid, err = p.Site(site).EtcdPID()
		if err != nil {
			return err
		}
		if pid == old || pid == 0 {
			return errStill
		}
		return p.put(site, "started", site)
	})
	return pid
}

// needsBothMembers fails if a acknowledges a write in a partition, or if the pair is not well after.
func (p *pair) needsBothMembers() {
	p.Helper()
	p.WaitForWhole()
	p.CutLink()
	for range 2 { // the second one comes after an election
		if p.put("a", "alone", "again") == nil {
			p.Fatal("a has acknowledged a write without b")
		}
	}
	p.HealLink()
	p.Write()
	p.wholeAndAudited()
}

// vouchFor writes the Raft note that an agent of an earlier release has for an exposed log.
func (p *pair) vouchFor(id uint64) {
	p.Helper()
	p.swap(func(r *arbiter.Record) {
		for i := range r.Raft {
			if r.Raft[i].Member == id {
				r.Raft[i].Etcd = 3<<16 | 6
			}
		}
	})
}
