package e2e

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"twok/arbiter"
	"twok/testing/lab"
)

// TestForcedKilled: the named member's agent is killed at each step of a forced claim. Started
// again it completes it, in one history, and the pair becomes whole.
func TestForcedKilled(t *testing.T) {
	long(t)
	points := slices.Concat(
		beforeAndAfter("stop", "read-data", "swap-claim*", "append", "release*", "sample"),
		steps("wal/staged/begin wal/staged/segment wal/append/begin wal/append/hardstate wal/append/entries* wal/append/synced wal/staged/appended wal/staged/exchanged* wal/staged/aside"),
		steps("bump/prepare/copied bump/prepare/snapshot bump/prepare/database* bump/settle/replaced"))
	p := forcing(t, "3.6")
	for _, point := range points {
		p.step(point, func() {
			survivor := p.LeaderSite()
			loser := lab.Other(survivor)
			p.Must(p.Site(loser).Kill())
			p.confirmed()
			p.Must(p.Site(survivor).Kill())
			p.killedInClaim(survivor, loser, point)
		})
	}
}

// TestForcedRemovedKilled: the same where the member was removed, and its WAL gets a new ID in the
// same step.
func TestForcedRemovedKilled(t *testing.T) {
	long(t)
	points := slices.Concat(
		beforeAndAfter("stop", "read-data", "swap-claim*", "append", "release"),
		steps("wal/staged/begin wal/staged/segment wal/append/begin wal/append/hardstate wal/append/entries* wal/append/synced wal/staged/appended wal/staged/exchanged* wal/staged/aside"),
		steps("bump/prepare/copied bump/prepare/snapshot bump/prepare/database bump/settle/replaced*"))
	p := forcing(t, "3.5")
	for _, point := range points {
		p.step(point, func() {
			survivor, loser := p.removedByHand()
			p.Must(p.Site(survivor).Kill())
			p.killedInClaim(survivor, loser, point)
		})
	}
}

// killedInClaim: an order for the loser, whose agent dies at the point, comes back and leads; then
// the survivor rejoins it.
func (p *pair) killedInClaim(survivor, loser, point string) {
	p.Helper()
	before := p.record()
	p.Must(p.Site(loser).Kill())
	p.failpoints(loser, kill(point))
	p.Must(p.Site(loser).Start())
	id := p.walID(loser)
	p.claim(0, arbiter.FormatID(id), "--yes", "--override-live-survivor", "--wait", "0")
	p.died(loser)
	p.restart(loser, "")
	p.role(loser, "alone")
	p.confirmed()
	p.bumped(loser)
	p.Write(loser)
	p.Must(p.Site(survivor).Start())
	rec := p.WaitForWhole()
	p.Writer.Stop()
	p.Log(p.Audit())
	if rec.Survivor.Name != loser || rec.Generation < before.Generation+2 {
		p.Errorf("%q survives at generation %d after %d", rec.Survivor.Name, rec.Generation, before.Generation)
	}
	h := rec.History[rec.HistoryCount()-1]
	if !h.Forced || h.Survivor != rec.Survivor.ID || h.Fork.Term < (before.Generation+2)<<32 {
		p.Errorf("the history ends with %+v", h)
	}
}

// TestForcedInPlaceKilled: the WAL is a symlink, so it cannot be exchanged. The agent is killed at
// one step after the other, and each time the log has none of the append. After the last step it
// has all of it, and an etcd that starts without an agent has the bump.
func TestForcedInPlaceKilled(t *testing.T) {
	long(t)
	on(t, "3.6", func(t *testing.T, minor string) {
		p := forcing(t, minor, external)
		survivor, loser := p.aloneByCut()
		seen := p.advance(survivor)
		p.Must(p.Site(survivor).Kill())
		self := p.Site(loser)
		self.StopAgent()
		self.PauseRestarter()
		p.Must(self.StopEtcd())
		wal := p.memberDir(loser, "wal")
		elsewhere := filepath.Join(p.Config.Dir, "wal-elsewhere")
		p.Must(errors.Join(os.Rename(wal, elsewhere), os.Symlink(elsewhere, wal)))
		p.claim(0, loser, "--data-dir", self.DataDir, "--yes", "--override-live-survivor", "--wait", "0")
		_, end := p.logOf(wal)
		for _, point := range []string{"wal/append/hardstate", "wal/append/entries", "wal/append/synced",
			"wal/segment/appended", "wal/segment/renamed"} {
			cmd := exec.CommandContext(p.WaitContext(), lab.Twok(p),
				"wal", "survive", "--arbiter", p.Arbiter, self.DataDir)
			cmd.Env = append(os.Environ(), "TWOK_FAILPOINTS="+kill(point))
			if out, err := cmd.CombinedOutput(); cmd.ProcessState.ExitCode() != -1 {
				t.Fatalf("not killed at %s: %v, %s", point, err, out)
			}
			if _, now := p.logOf(wal); (now > end) != (point == "wal/segment/renamed") {
				t.Fatalf("killed at %s: the log ends at %d, and ended at %d", point, now, end)
			}
		}
		p.Must(self.StartEtcd())
		p.Must(self.WaitServing(p.WaitContext()))
		p.resumeFails(loser, seen)
		p.bumped(loser)
	})
}
