package e2e

import (
	"testing"
	"time"

	"twok/testing/lab"
)

// TestHoldDownDoubles: a link that flaps. From the fourth loss on the rejoin takes at least the
// hold-down, which doubles with each loss.
func TestHoldDownDoubles(t *testing.T) {
	long(t)
	const first = 2 * time.Second
	p := lab.StartPair(t, "3.6", func(c *lab.Config) {
		c.AgentFlags = append(c.AgentFlags, "--hold-down", first.String())
	})
	p.Write()
	losses := map[string]int{}
	for max(losses["a"], losses["b"]) < 6 {
		before := p.WaitForWhole().Generation
		p.CutLink()
		var loser string
		lab.Until(t, "a survivor confirms", func() bool {
			rec, err := p.Record(p.WaitContext())
			if err != nil || rec.Generation == before || rec.Confirmed.Index == 0 {
				return false
			}
			loser = lab.Other(rec.Survivor.Name)
			return true
		})
		healed := time.Now()
		p.HealLink()
		p.WaitForWhole()
		losses[loser]++
		n, took := losses[loser], time.Since(healed)
		t.Logf("loss %d of %s: back after %v", n, loser, took.Round(time.Second/10))
		if n >= 4 && took < first<<(n-4) {
			t.Errorf("loss %d: the hold-down is %v", n, first<<(n-4))
		}
	}
}
