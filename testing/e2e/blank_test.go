package e2e

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"twok/testing/lab"
	"twok/walsurgery"
)

// TestBlankDisk: the loser's disk is replaced, the agent's state file with it: while the survivor
// leads alone, or before it claimed. The member rejoins by itself, with the flags that its etcd
// always had: as a new member with an empty log, not as the voter that it was.
func TestBlankDisk(t *testing.T) {
	long(t)
	for _, c := range []struct {
		minor   string
		claimed bool
	}{{"3.5", true}, {"3.6", false}, {"3.7", true}, {"3.5", false}, {"3.6", true}, {"3.7", false}} {
		name := c.minor + "/" + map[bool]string{true: "after the claim", false: "before the claim"}[c.claimed]
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if !full && (c.minor == "3.5") == c.claimed {
				t.Skip("with TWOK_E2E=full")
			}
			p := start(t, c.minor)
			survivor := p.LeaderSite()
			loser := lab.Other(survivor)
			old := p.walID(loser)
			p.Must(p.Site(loser).Kill())
			if c.claimed {
				p.WaitForWrite("the survivor leads alone")
				p.role(survivor, "alone")
			}
			p.Must(os.RemoveAll(p.Site(loser).DataDir))
			p.Must(p.Site(loser).Start())
			p.WaitForWrite("the survivor leads")
			rec := p.wholeAndAudited()
			if id := p.walID(loser); id == old {
				t.Errorf("the member came back as %x, which it was", id)
			}
			if rec.Survivor.Name != survivor {
				t.Errorf("the record names %q", rec.Survivor.Name)
			}
			// It is a full member: the next failover is its own.
			p.Must(p.Site(survivor).Kill())
			p.WaitForWrite("the rejoined member leads alone")
			p.Must(p.Site(survivor).Start())
			p.wholeAndAudited()
		})
	}
}

// TestBlankDiskWithoutArbiter: whether there is a record is not known, so etcd is not started on an
// empty disk, and the agent says why; with the arbiter back it goes on.
func TestBlankDiskWithoutArbiter(t *testing.T) {
	long(t)
	p := prepare(t, "3.6")
	for _, name := range lab.Sites {
		p.Must(p.Site(name).Start())
	}
	p.reason("a", "arbiter-unavailable")
	p.reason("b", "arbiter-unavailable")
	for _, name := range lab.Sites {
		if pid, err := p.Site(name).EtcdPID(); err == nil && pid != 0 {
			t.Errorf("etcd of %s runs as %d", name, pid)
		}
	}
	p.Must(p.StartArbiter(p.WaitContext()))
	p.WaitForWhole()
	p.Write()
	p.Audit()
}

// TestBlankDiskInSignalMode: somebody else starts etcd on the replaced disk. It takes its old ID,
// which was removed, and dies again and again; the agent, whose state file is gone too, brings it back.
func TestBlankDiskInSignalMode(t *testing.T) {
	long(t)
	for _, minor := range []string{"3.5", "3.6", "3.7"} {
		t.Run(minor, func(t *testing.T) {
			t.Parallel()
			if !full && minor != "3.6" {
				t.Skip("with TWOK_E2E=full")
			}
			p := start(t, minor, external)
			survivor := p.LeaderSite()
			loser := lab.Other(survivor)
			p.Must(p.Site(loser).Kill())
			p.WaitForWrite("the survivor leads alone")
			p.role(survivor, "alone")
			p.Must(os.RemoveAll(p.Site(loser).DataDir))
			p.Must(p.Site(loser).Start())
			p.wholeAndAudited()
			p.Must(p.Site(survivor).Kill())
			p.WaitForWrite("the rejoined member leads alone")
			p.Must(p.Site(survivor).Start())
			p.wholeAndAudited()
		})
	}
}

// TestSurvivorsDiskReplaced: the disk of the member that leads alone is replaced, and somebody else
// starts etcd on it, as the voter that it was, while the link is cut. With the link back it elects
// the loser, which knows nothing of the claim: the pair of before, without what the survivor
// acknowledged. The agents stop it; a person decides.
func TestSurvivorsDiskReplaced(t *testing.T) {
	long(t)
	t.Run("serve", func(t *testing.T) {
		replaceSurvivorsDisk(start(t, "3.6", external, servesOnLoss), "lost", "overridden")
	})
	t.Run("stop", func(t *testing.T) { replaceSurvivorsDisk(start(t, "3.6", external), "fenced", "survivor-silent") })
}

func replaceSurvivorsDisk(p *pair, losersRole, losersReason string) {
	p.CutLink()
	p.confirmed()
	survivor := p.record().Survivor.Name // on a busy machine the follower may win
	loser := lab.Other(survivor)
	p.WaitForWrite("the survivor leads alone")
	p.role(loser, losersRole)
	p.Writer.Stop()
	p.Must(p.Site(survivor).Kill())
	p.Must(os.RemoveAll(p.Site(survivor).DataDir))
	p.Must(p.Site(survivor).Start())
	lab.Eventually(p, "etcd runs on the new disk", func(context.Context) error {
		_, err := walsurgery.ReadMetadata(filepath.Join(p.Site(survivor).DataDir, "member", "wal"))
		return err
	})
	p.HealLink()
	p.role(loser, "fenced")
	p.reason(loser, losersReason)
	lab.Eventually(p, "nobody serves", func(context.Context) error { // fenced: etcd is being stopped
		if p.wrote("nobody serves") {
			return errors.New("a write was acknowledged")
		}
		return nil
	})
	p.consistently("nobody serves", claimTime, func(context.Context) error {
		if p.wrote("nobody serves") {
			return errors.New("a write was acknowledged")
		}
		return nil
	})
	before := len(p.trace(loser))
	p.claim(0, fmt.Sprintf("%016x", p.walID(loser)), "--yes", "--override-live-survivor")
	lab.Eventually(p, loser+": was alone", func(context.Context) error { // the other may be back before the next poll
		if !slices.ContainsFunc(p.trace(loser)[before:], func(l lab.TraceLine) bool { return l.To == "alone" }) {
			return errors.New("it was not")
		}
		return nil
	})
	p.WaitForWhole()
	if !p.wrote("a person decided") {
		p.Error("the pair is whole, and nobody serves")
	}
}

// TestRestoredFromWhenItWasAlone: a member survives alone, and its disk is backed up then. The other
// one rejoins, the pair writes on, and both sites fail. The survivor's disk is put back, and its site
// comes up first. By its own data it leads alone, and the record still names it. Its agent stops it,
// because the record shows that the pair was whole since; the other member has everything. Nobody
// writes meanwhile: until its agent has read the record the restored member serves.
func TestRestoredFromWhenItWasAlone(t *testing.T) {
	long(t)
	on(t, "3.6", func(t *testing.T, minor string) {
		p := start(t, minor)
		survivor := p.LeaderSite()
		other := lab.Other(survivor)
		p.Must(p.Site(other).Kill())
		p.WaitForWrite("the survivor leads alone")
		p.confirmed()
		p.Must(p.Site(survivor).Kill())
		restore := p.saved(survivor)
		p.Must(p.Heal())
		if before := p.wholeAndAudited(); before.Survivor.Name != survivor {
			t.Fatalf("%q survived", before.Survivor.Name)
		}
		p.Writer.Stop()
		for _, name := range lab.Sites {
			p.Must(p.Site(name).Kill())
		}
		restore()
		p.Must(p.Site(survivor).Start())
		p.reason(survivor, "rolled-back")
		p.Must(p.Site(other).Start())
		if rec := p.WaitForWhole(); rec.Survivor.Name != other {
			t.Errorf("%q survives", rec.Survivor.Name)
		}
		p.Log(p.Audit())
	})
}

// wrote tries one write at each member.
func (p *pair) wrote(what string) (ok bool) {
	for _, name := range lab.Sites {
		ctx, cancel := context.WithTimeout(p.Context(), 3*time.Second)
		_, err := p.Client(name).Put(ctx, "/one", what)
		cancel()
		ok = ok || err == nil
	}
	return ok
}

// TestLogApart: with --wal-dir twok protects nothing, and its check says so. An etcd that ends is started again all the same,
// though its data directory has no log.
func TestLogApart(t *testing.T) {
	p := prepare(t, "3.7")
	p.Must(p.StartArbiter(p.WaitContext()))
	for _, name := range lab.Sites {
		p.Site(name).EtcdFlags("--wal-dir", p.Site(name).DataDir+".log")
		p.Must(p.Site(name).Start())
	}
	lab.Eventually(p, "the agent has read the record", func(ctx context.Context) error {
		h, err := p.Site("a").Health(ctx)
		if err == nil && h.Generation == 0 {
			err = errors.New("no generation")
		}
		return err
	})
	p.Must(p.Site("a").KillEtcd())
	p.Must(p.Site("a").WaitServing(p.WaitContext()))
}
