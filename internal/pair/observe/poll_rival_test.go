package observe

import (
	"testing"
	"time"

	"twok/internal/pair/failover"
	"twok/internal/pair/statefile"
)

// Only a second sighting after the grace makes a verdict.
func TestRivalLasts(t *testing.T) {
	var since time.Time
	begin := time.Now()
	for _, step := range []struct {
		after       time.Duration
		holds, want bool
	}{{0, true, false}, {rivalGrace, false, false}, {2 * rivalGrace, true, false},
		{3*rivalGrace - 1, true, false}, {3 * rivalGrace, true, true}} {
		if got := lasts(&since, step.holds, begin.Add(step.after)); got != step.want {
			t.Errorf("after %v: %v", step.after, got)
		}
	}
}

func TestVerdictIsAboutTheSameData(t *testing.T) {
	verdict := statefile.Outranked{Member: 1, Term: 5<<32 + 1}
	for name, c := range map[string]struct {
		obs  failover.Obs
		want bool
	}{
		"etcd has not run yet": {failover.Obs{Member: 1}, true},
		"it was restarted":     {failover.Obs{Member: 1, Term: 5<<32 + 2}, true},
		"it was forced":        {failover.Obs{Member: 1, Term: 7 << 32}, false},
		"it has rejoined":      {failover.Obs{Member: 2}, false},
		"it has another voter": {failover.Obs{Member: 1, Voters: failover.Voters{Count: 2}}, false},
	} {
		if isAbout(verdict, &c.obs) != c.want {
			t.Errorf("%s: want %v", name, c.want)
		}
	}
}
