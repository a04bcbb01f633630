package agent

import (
	"testing"
	"testing/synctest"
	"time"

	"twok/arbiter"
	"twok/internal/clock"
	etcdprocess "twok/internal/etcd/process"
	"twok/internal/pair/failover"
)

// The start of etcd's unit waits for a slow rejoin, but not for one that something holds up.
func TestAwaitRejoin(t *testing.T) {
	const slow = 25 * time.Second
	for name, c := range map[string]struct {
		phase       failover.Phase
		why         failover.Reason
		etcdRuns    bool
		takes, want time.Duration
	}{
		"a large database":     {failover.CatchingUp, failover.CatchingUpLog, true, slow, slow},
		"a slow disk":          {failover.Preparing, failover.None, false, slow, slow},
		"a slow survivor":      {failover.Joining, failover.None, true, slow, slow},
		"the same, supervised": {failover.Joining, failover.None, false, slow, slow},
		"it never catches up":  {failover.CatchingUp, failover.CatchingUpLog, true, time.Hour, RejoinHookTimeout},
		"etcd was never seen":  {failover.CatchingUp, failover.CatchingUpLog, false, time.Hour, HookTimeout},
		"a hold-down":          {failover.CatchingUp, failover.HoldDown, true, slow, HookTimeout},
		"the survivor is away": {failover.Lost, failover.SurvivorSilent, true, slow, HookTimeout},
	} {
		synctest.Test(t, func(t *testing.T) {
			var starts announcedStarts
			var s failover.State
			s.Phase = c.phase
			s.Why = c.why
			if c.phase == failover.Joining {
				s.SiteAction = failover.AddLearner
			}
			s.Obs.Running = c.etcdRuns
			began := time.Now()
			starts.afterStep(failover.Event{}, &s, began)
			defer time.AfterFunc(c.takes, func() { starts.rejoinDone.Store(true) }).Stop()
			starts.awaitRejoin(t.Context(),
				func() etcdprocess.Process { return etcdprocess.Process{Running: c.etcdRuns} })
			if got := time.Since(began).Round(time.Second); got != c.want {
				t.Errorf("%s: waited for %v, want %v", name, got, c.want)
			}
		})
	}
}

// The agent asks for a learner again and again, and reads the member list after each failure.
func TestAwaitRejoinWaitsForTimeoutsButNotForRefusals(t *testing.T) {
	for name, c := range map[string]struct{ request, want time.Duration }{
		"refusals": {100 * time.Millisecond, HookTimeout + time.Second},
		"timeouts": {8 * time.Second, RejoinHookTimeout},
	} {
		synctest.Test(t, func(t *testing.T) {
			var starts announcedStarts
			stay := func(action failover.ActionKind, d time.Duration) bool {
				s := failover.State{Phase: failover.Joining, SiteAction: action}
				s.Obs.Running = true
				starts.afterStep(failover.Event{}, &s, time.Now())
				return clock.Sleep(t.Context(), d)
			}
			go func() {
				for stay(failover.AddLearner, c.request) && stay(failover.ListMembers, time.Second) {
				}
			}()
			began := time.Now()
			starts.awaitRejoin(t.Context(),
				func() etcdprocess.Process { return etcdprocess.Process{Running: true} })
			if got := time.Since(began).Round(time.Second); got != c.want {
				t.Errorf("%s: waited for %v, want %v", name, got, c.want)
			}
		})
	}
}

func TestAwaitRejoinEndsWithItsEtcd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ended := time.Now().Add(-time.Minute)
		for name, c := range map[string]struct {
			answered time.Time
			want     time.Duration
		}{
			"this start's etcd has exited": {ended.Add(-time.Second), 0},
			"an earlier one has":           {ended.Add(time.Second), HookTimeout},
			"the agent restarts it":        {time.Time{}, HookTimeout},
		} {
			starts := announcedStarts{answered: c.answered}
			began := time.Now()
			starts.awaitRejoin(t.Context(),
				func() etcdprocess.Process { return etcdprocess.Process{Ended: ended} })
			if got := time.Since(began); got != c.want {
				t.Errorf("%s: waited for %v, want %v", name, got, c.want)
			}
		}
	})
}

// A member that was restored with a new cluster token has lost no claim of the old record, and the
// start of its etcd waits for no rejoin.
func TestRejoiningByOwnRecordOnly(t *testing.T) {
	var s failover.State
	s.RecStatus = failover.Readable
	s.Rec = arbiter.Record{ID: "r", ClusterID: 7, Generation: 2, Survivor: arbiter.Member{ID: 0xa}}
	s.Obs.Member = 0xb
	for cluster, want := range map[uint64]bool{7: true, 8: false} {
		s.Obs.Cluster = cluster
		if got := rejoining(&s); got != want {
			t.Errorf("with data of cluster %d: rejoining is %t", cluster, got)
		}
	}
}
