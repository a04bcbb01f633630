package e2e

import (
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
		steps("wal/staged/begin wal/staged/segment wal/append/begin wal/append/hardstate wal/append/entries* wal/append/synced wal/staged/appended wal/staged/exchanged* wal/staged/aside"))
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
		steps("wal/staged/begin wal/staged/segment wal/append/begin wal/append/hardstate wal/append/entries* wal/append/synced wal/staged/appended wal/staged/exchanged* wal/staged/aside"))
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
