package e2e

import (
	"context"
	"strings"
	"testing"

	"twok/testing/lab"
)

// TestPause: a paused pair that is cut waits until the pause is over, by the agents' own clocks,
// and goes on then. Resume ends one that has no end.
func TestPause(t *testing.T) {
	long(t)
	on(t, "3.7", func(t *testing.T, minor string) {
		p := start(t, minor)
		p.maintain(0, "pause", "--for", "0", "--reason", "new switch")
		for _, site := range lab.Sites {
			p.reason(site, "paused")
		}
		if rec := p.record(); !strings.Contains(rec.Note, "paused by ") || !strings.HasSuffix(rec.Note, ": new switch") {
			t.Errorf("the record's note is %q", rec.Note)
		}
		p.maintain(0, "resume")
		p.WaitForWhole()

		p.maintain(0, "pause", "--for", "10s")
		p.CutLink()
		lab.Eventually(p, "the pause ends", func(ctx context.Context) error {
			rec, err := p.Record(ctx)
			if err == nil && rec.Pause {
				if rec.Generation != 1 {
					t.Fatalf("generation %d while the pair is paused", rec.Generation)
				}
				return errStill
			}
			return err
		})
		p.WaitForWrite("a write by the survivor")
		p.HealLink()
		p.wholeAndAudited()
	})
}
