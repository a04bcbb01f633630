package e2e

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"twok/testing/lab"
)

// TestForcedLearner: the survivor is lost while the other member is a learner, and a person lets
// the learner go on. It waits while the survivor answers it. Then it leads with what had reached
// it. The survivor comes back after all: it is overridden, and what only it had is listed.
func TestForcedLearner(t *testing.T) {
	long(t)
	on(t, "3.6", func(t *testing.T, minor string) {
		p := forcing(t, minor)
		survivor, loser := p.aloneByCut()
		p.restart(loser, "agent/promote/before=error")
		p.role(loser, "fenced")
		p.HealLink()
		p.role(loser, "promoting")
		there := p.ledger(survivor)
		there.more(50)
		p.Site(survivor).KillAgent() // else it would stop its etcd
		out, _ := p.claim(43, loser, "--data-dir", p.Site(loser).DataDir, "--yes", "--override-live-survivor",
			"--wait", "3s")
		if !strings.Contains(out, "it knows only up to index ") || !strings.Contains(out, ", as of ") {
			t.Errorf("the command does not say how old the data are:\n%s", out)
		}
		p.reason(loser, "forced-learner")
		learner := p.walID(loser)
		p.CutLink()
		p.role(loser, "alone")
		if now := p.walID(loser); now == learner || p.record().Survivor.ID != now {
			t.Errorf("the WAL is of %x, was of %x; the record names %+v", now, learner, p.record().Survivor)
		}
		here := p.ledger(loser)
		here.more(20)
		there.more(20) // the survivor does not know yet
		there.end()
		p.HealLink()
		p.restart(survivor, "")
		if rec := p.WaitForWhole(); rec.Survivor.Name != loser {
			t.Errorf("%q survives", rec.Survivor.Name)
		}
		here.end()
		if n := there.lostExactly(p.setAside(survivor, "overridden")); n < 20 {
			t.Errorf("only %d acknowledged writes were lost", n)
		}
		here.complete()
		p.Write()
		p.wholeAndAudited()
	})
}

// saved copies a stopped site's data directory, and returns what puts it back.
func (p *pair) saved(site string) (restore func()) {
	p.Helper()
	dir := p.Site(site).DataDir
	copied := dir + ".copy"
	p.Must(os.CopyFS(copied, os.DirFS(dir)))
	return func() {
		p.Helper()
		p.Must(os.Rename(dir, dir+".newest"))
		p.Must(os.Rename(copied, dir))
	}
}

// confirmedAt waits until the record shows that index, as a confirmation or as the commit mark: for
// a minute or so.
func (p *pair) confirmedAt(index uint64) {
	p.Helper()
	lab.Eventually(p, fmt.Sprintf("the record shows index %d", index), func(ctx context.Context) error {
		rec, err := p.Record(ctx)
		if err == nil && rec.Confirmed.Index < index && rec.MarkIndex < index {
			err = fmt.Errorf("confirmed %d, mark %d", rec.Confirmed.Index, rec.MarkIndex)
		}
		return err
	})
}

// TestForcedRolledBack: the lone survivor's disk goes back to an older state (P10). It refuses to
// serve; a person decides for it all the same, and sees how much is given up. What it had before is
// kept.
func TestForcedRolledBack(t *testing.T) {
	long(t)
	on(t, "3.5", func(t *testing.T, minor string) {
		p := forcing(t, minor)
		survivor, loser, old, lost := p.aloneAndRestored()
		p.Must(p.Site(survivor).Start())
		p.reason(survivor, "rolled-back")
		p.ended(survivor)
		out, _ := p.claim(0, survivor, "--data-dir", p.Site(survivor).DataDir, "--yes", "--override-live-survivor")
		if !regexp.MustCompile(`data loss +at least [1-9]`).MatchString(out) {
			t.Errorf("the command does not say that entries are given up:\n%s", out)
		}
		p.role(survivor, "alone")
		p.HealLink()
		p.Must(p.Site(loser).Start())
		p.WaitForWhole()
		old.complete()
		if n := len(lost.held()); n != 0 {
			t.Errorf("%d writes from after the copy are there", n)
		}
		p.setAside(loser, "overridden") // its log may have what this one lost (P13)
		p.Write()
		p.wholeAndAudited()
	})
}

// TestForcedRolledBackPair: one member of a whole pair gets its older disk back while the other one
// is lost (P15).
func TestForcedRolledBackPair(t *testing.T) {
	long(t)
	on(t, "", func(t *testing.T, minor string) {
		p := forcing(t, minor)
		old := p.ledger("a")
		old.more(10)
		for _, site := range lab.Sites {
			p.Must(p.Site(site).Kill())
		}
		old.end()
		restore := p.saved("b")
		for _, site := range lab.Sites {
			p.Must(p.Site(site).Start())
		}
		p.WaitForWhole()
		lost := p.ledger("a")
		lost.more(50)
		lost.end()
		end := p.Status("a").RaftIndex
		for _, site := range lab.Sites { // the leader's new agent marks at once
			p.restart(site, "")
		}
		p.confirmedAt(end)
		generation := p.record().Generation
		for _, site := range lab.Sites {
			p.Must(p.Site(site).Kill())
		}
		restore()
		p.Must(p.Site("b").Start())
		p.reason("b", "rolled-back")
		if g := p.record().Generation; g != generation {
			t.Errorf("generation %d after %d", g, generation)
		}
		p.force("b", "--data-dir", p.Site("b").DataDir)
		p.Must(p.Site("a").Start())
		p.WaitForWhole()
		old.complete()
		if n := lost.lostExactly(p.setAside("a", "overridden")); n < 50 {
			t.Errorf("only %d acknowledged writes were lost", n)
		}
	})
}
