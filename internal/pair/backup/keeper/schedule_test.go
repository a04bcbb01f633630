package keeper

import (
	"testing"
	"time"

	"twok/internal/pair/backup"
	"twok/internal/pair/failover"
)

func TestIsDue(t *testing.T) {
	now := time.Unix(1_800_000_000, 0)
	aged := func(d time.Duration) func(*view) { return func(v *view) { v.last.Time = now.Add(-d) } }
	none := func(v *view) { v.last = backup.Item{} }
	follows := func(v *view) { v.Leader = 2 }
	alone := func(d time.Duration) func(*view) {
		return func(v *view) { v.Alone, v.Generation, v.aloneSince = true, 2, now.Add(-d) }
	}
	learner := func(d time.Duration) func(*view) {
		return func(v *view) { v.HasLearner, v.learnerSince = true, now.Add(-d) }
	}
	type changes = []func(*view)
	for _, c := range []struct {
		name         string
		changes      changes
		due, overdue bool
	}{
		{"a recent one", changes{aged(3 * time.Hour)}, false, false},
		{"the interval is over", changes{aged(4 * time.Hour)}, true, false},
		{"the first one", changes{none}, true, false},
		{"one from the future", changes{aged(-5 * time.Hour)}, true, false},
		{"the follower waits", changes{follows, aged(5 * time.Hour)}, false, false},
		{"also for the first one", changes{follows, none}, false, false},
		{"the leader is late", changes{follows, aged(6 * time.Hour)}, true, false},
		{"both are late", changes{aged(8 * time.Hour)}, true, true},
		{"a member that accepts no writes", changes{aged(4 * time.Hour), func(v *view) { v.Standing = Standing{} }}, false, false},
		{"a short takeover", changes{alone(time.Minute)}, false, false},
		{"a long one", changes{alone(5 * time.Minute)}, true, false},
		{"a long one that has its snapshot", changes{alone(time.Hour), func(v *view) { v.last.Generation = 2 }}, false, false},
		{"each hour while alone", changes{alone(0), aged(time.Hour)}, true, false},
		{"the copy needs a base", changes{alone(0), func(v *view) { v.needsBase = true }}, true, false},
		{"a rejoin goes first", changes{alone(time.Hour), learner(time.Minute)}, false, false},
		{"but not for long without a copy", changes{alone(time.Hour), learner(time.Minute), func(v *view) { v.needsBase = true }}, true, false},
		{"unless it is stuck", changes{alone(time.Hour), learner(time.Hour)}, true, false},
	} {
		v := view{Standing: Standing{Origin: backup.Origin{Pair: "p", Generation: 1, Member: 1}, Leader: 1},
			now: now, interval: 4 * time.Hour, servesSince: now}
		v.last = backup.Item{Origin: v.Origin, Time: now}
		for _, change := range c.changes {
			change(&v)
		}
		if v.isDue() != c.due || v.isOverdue() != c.overdue {
			t.Errorf("%s: due %t, overdue %t", c.name, v.isDue(), v.isOverdue())
		}
	}
}

func TestStandingOf(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*failover.State)
		serves bool
	}{
		"a follower":                  {func(*failover.State) {}, true},
		"the arbiter is down":         {func(s *failover.State) { s.RecStatus = failover.Unavailable }, true},
		"the survivor":                {func(s *failover.State) { s.Phase, s.Rec.Survivor.ID = failover.Alone, 1 }, true},
		"an overridden survivor":      {func(s *failover.State) { s.Phase, s.Rec.Survivor.ID = failover.Alone, 2 }, false},
		"no leader":                   {func(s *failover.State) { s.Phase = failover.Leaderless }, false},
		"a learner":                   {func(s *failover.State) { s.Phase = failover.CatchingUp }, false},
		"a clone without a record":    {func(s *failover.State) { s.RecStatus = failover.Absent }, false},
		"a clone with another record": {func(s *failover.State) { s.Rec.ID = "other" }, false},
		"a restored test cluster":     {func(s *failover.State) { s.Obs.Cluster++ }, false},
	} {
		s := &failover.State{Phase: failover.Following, RecStatus: failover.Readable}
		s.Rec.ID, s.Obs.Token.RecordID, s.Obs.Member = "r", "r", 1
		s.Obs.Token.Present = true
		c.change(s)
		if got := StandingOf(s); got.serves() != c.serves || got.LacksRecord != (!c.serves && s.Phase.HasLeader()) {
			t.Errorf("%s: %+v", name, got)
		}
	}
}
