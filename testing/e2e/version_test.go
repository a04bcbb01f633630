package e2e

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"twok/internal/daemon/check"
	"twok/testing/lab"
	"twok/walsurgery"
)

// TestMixedVersions: the survivor runs a newer etcd than the loser. The loser is refused, its
// data stay as they are, and it rejoins by itself when its binary was upgraded.
func TestMixedVersions(t *testing.T) {
	long(t)
	for newer, older := range map[string]string{"3.7": "3.6", "3.6": "3.5"} {
		if full || newer == "3.7" {
			t.Run(newer+" and "+older, func(t *testing.T) {
				t.Parallel()
				mixedVersions(t, newer, older)
			})
		}
	}
}

func mixedVersions(t *testing.T, newer, older string) {
	p := prepare(t, newer)
	old := p.switchable("b", older)
	p.panicsOK = true // etcd's answer to a newer cluster version
	p.Must(p.Start(p.WaitContext()))
	p.WaitForWhole()
	p.Write()
	loser := p.Site("b")
	p.Must(loser.Kill())
	p.WaitForWrite("a write by the survivor")
	lab.Eventually(p, "the cluster version of the survivor alone", func(ctx context.Context) error {
		st, err := p.Client("a").Status(ctx, p.Site("a").ClientURL)
		if err == nil && st.StorageVersion != newer+".0" {
			err = fmt.Errorf("its storage version is %s", st.StorageVersion)
		}
		return err
	})
	wal := filepath.Join(loser.DataDir, "member", "wal")
	before, err := walsurgery.ReadMetadata(wal)
	p.Must(err)
	p.Must(loser.Start())
	p.reason("b", "version-too-old")
	p.staysAlone("a")
	after, err := walsurgery.ReadMetadata(wal)
	if err != nil || after != before {
		t.Errorf("its WAL was %v, is %v (%v)", before, after, err)
	}
	for _, pattern := range []string{"member.*", "member/wal.*"} {
		if left, err := filepath.Glob(filepath.Join(loser.DataDir, pattern)); err != nil || len(left) > 0 {
			t.Errorf("a refused loser has %q (%v)", left, err)
		}
	}
	old.point(lab.Binary(t, newer))
	if rec := p.wholeAndAudited(); rec.Survivor.Name != "a" {
		t.Errorf("%s survives", rec.Survivor.Name)
	}
}

// TestOlderGoesFirst: the leader runs a newer etcd than its follower when the link is cut. The older
// one survives, because it could not rejoin a newer survivor; the newer one rejoins.
func TestOlderGoesFirst(t *testing.T) {
	long(t)
	for newer, older := range map[string]string{"3.7": "3.6", "3.6": "3.5"} {
		if full || newer == "3.7" {
			t.Run(newer+" and "+older, func(t *testing.T) {
				t.Parallel()
				p := prepare(t, newer, func(c *lab.Config) {
					c.ClaimAfter, c.HeadStart = 5*time.Second, 5*time.Second // a busy machine stops etcd slowly
				})
				p.switchable("b", older)
				p.Must(p.Start(p.WaitContext()))
				p.WaitForWhole()
				p.Write()
				p.MoveLeader("a")
				p.CutLink()
				p.WaitForWrite("the survivor leads alone")
				p.confirmed()
				p.HealLink()
				if rec := p.wholeAndAudited(); rec.Survivor.Name != "b" {
					t.Errorf("%q survives", rec.Survivor.Name)
				}
			})
		}
	}
}

// TestUntriedGoesSecond: the leader's etcd program was replaced, and nobody has started the new one
// yet. When the link is cut, the other member survives, because the new program may not start.
func TestUntriedGoesSecond(t *testing.T) {
	long(t)
	p := prepare(t, "3.7", func(c *lab.Config) {
		c.ClaimAfter, c.HeadStart = 5*time.Second, 5*time.Second // a busy machine stops etcd slowly
	})
	etcd := p.switchable("a", "3.7")
	p.Must(p.Start(p.WaitContext()))
	p.WaitForWhole()
	p.Write()
	p.MoveLeader("a")
	program, err := os.ReadFile(etcd.real)
	p.Must(err)
	p.Must(os.WriteFile(etcd.link+".newer", program, 0o755))
	etcd.point(etcd.link + ".newer")
	p.Site("a").KillAgent() // a new agent inspects the program at once
	p.Must(p.Site("a").StartAgent())
	p.shows("a", http.StatusOK, func(st checkStatus) bool {
		return st.Armed && slices.Contains(check.Names(st.Checks, check.Warning), "next-start")
	})
	p.CutLink()
	p.WaitForWrite("the survivor leads alone")
	p.confirmed()
	p.HealLink()
	if rec := p.wholeAndAudited(); rec.Survivor.Name != "b" {
		t.Errorf("%q survives", rec.Survivor.Name)
	}
}

// TestUnsafeFlags: an etcd with a flag that the rules exclude is not armed, and its agent
// claims nothing. Without the flag it is armed again.
func TestUnsafeFlags(t *testing.T) {
	long(t)
	p := start(t, "3.6")
	restart := func(a, b []string) {
		t.Helper()
		for _, name := range lab.Sites {
			p.Must(p.Site(name).Kill())
		}
		p.Site("a").EtcdFlags(a...)
		p.Site("b").EtcdFlags(b...)
		p.Must(p.Heal())
	}
	restart([]string{"--unsafe-no-fsync"}, []string{"--pre-vote=false"})
	for _, name := range lab.Sites {
		p.reason(name, "etcd-unsafe")
	}
	p.WaitForWrite("a write with unsafe flags")
	p.CutLink()
	p.expectNoWrites("a cut pair with unsafe flags", claimTime)
	for _, name := range lab.Sites {
		if n := p.did(name, "stop"); n != 0 {
			t.Errorf("the etcd of %s was stopped %d times", name, n)
		}
	}
	p.HealLink()
	restart(nil, nil)
	p.wholeAndAudited()
}

// TestForceNewClusterIsLeftInTheCommand: etcd ignores that flag on an empty disk, so the pair runs.
// After a long partition no agent restarts its etcd, which would come back alone.
func TestForceNewClusterIsLeftInTheCommand(t *testing.T) {
	long(t)
	p := prepare(t, "3.7", external, func(c *lab.Config) {
		c.EtcdFlags = []string{"--force-new-cluster"}
		// The lab's link has no TCP back-off. A slow election leaves the pair without a leader instead.
		c.Timing = lab.Timing{Heartbeat: 250 * time.Millisecond, Election: 5 * time.Second}
		c.ClaimAfter = 20 * time.Second
	})
	p.Must(p.Start(p.WaitContext()))
	pids := map[string]int{}
	for _, name := range lab.Sites {
		p.reason(name, "etcd-unsafe")
		pids[name] = p.etcdPID(name)
	}
	p.Write()
	p.CutLink()
	p.expectNoWrites("a partition after which an agent would restart etcd at once", 22*time.Second)
	p.HealLink()
	p.WaitForWrite("the pair elects a leader")
	for _, name := range lab.Sites {
		if p.etcdPID(name) != pids[name] || p.did(name, "restart") != 0 {
			t.Errorf("the etcd of %s was restarted", name)
		}
	}
	p.Log(p.Audit())
}

// TestForceNewCluster: an etcd that an administrator starts with --force-new-cluster leads alone, by
// no claim. Its agent names that, and confirms nothing.
func TestForceNewCluster(t *testing.T) {
	long(t)
	p := start(t, "3.5")
	p.Writer.Stop()
	for _, name := range lab.Sites {
		p.Must(p.Site(name).Kill())
	}
	before := p.record()
	p.Site("b").EtcdFlags("--force-new-cluster")
	p.Must(p.Site("b").Start())
	p.allowStart("b")
	p.role("b", "alone")
	p.reason("b", "etcd-unsafe")
	after := p.record()
	if after.Generation != before.Generation || after.Confirmed != before.Confirmed {
		t.Errorf("the record was %+v, is %+v", before, after)
	}
}
