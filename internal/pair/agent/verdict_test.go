package agent

import (
	"errors"
	"strings"
	"testing"
	"time"

	"twok/internal/daemon"
	etcdprocess "twok/internal/etcd/process"
	"twok/internal/pair/failover"
	"twok/rejoin"
)

// Each row of the table, and which one hides which.
func TestVerdicts(t *testing.T) {
	lost := func(f *statusFacts) { f.phase, f.why = failover.Lost, failover.SurvivorSilent }
	handedOver := func(f *statusFacts) { lost(f); f.drainFlag, f.handOver = true, true }
	down := func(f *statusFacts) {
		f.phase, f.why, f.etcdDown = failover.Leaderless, failover.EtcdDown, time.Minute
	}
	for _, c := range []struct {
		name    string
		edit    func(*statusFacts)
		want    failover.Reason
		remedy  string
		planned bool
	}{
		{"armed", func(f *statusFacts) { f.armed = true }, failover.None, "", false},
		{"observing", func(f *statusFacts) { f.armed, f.mode = true, daemon.Observe },
			failover.ModeObserve, "enforce", false},
		{"observing with a fault", func(f *statusFacts) { lost(f); f.mode = daemon.Observe },
			failover.SurvivorSilent, "check the link", false},
		{"a failing disk", func(f *statusFacts) { down(f); f.diskFailure = errors.New("EIO") },
			failover.DiskFailing, "EIO: the disk", false},
		{"nobody starts etcd", down, failover.EtcdNotStarted, "start etcd", false},
		{"a kubelet starts it in vain", func(f *statusFacts) { down(f); f.lastWords.Pod = true },
			failover.EtcdNotStarted, "an error in its manifest", false},
		{"it says why it exits", func(f *statusFacts) { down(f); f.lastWords.Fatal = "no such flag" },
			failover.EtcdNotStarted, "with no such flag", false},
		{"handed over, and stopped", handedOver, failover.HandedOver, "start it", true},
		{"started again, and its calls fail", func(f *statusFacts) {
			handedOver(f)
			f.comingBack, f.survivor = true, &survivorFailure{text: "deadline exceeded"}
		}, failover.SurvivorSilent, "deadline exceeded: ", false},
		{"the survivor lives", func(f *statusFacts) {
			lost(f)
			f.survivor = &survivorFailure{text: "bad certificate", alive: true}
		}, failover.SurvivorError, "do not force", false},
		{"alone", func(f *statusFacts) { f.phase = failover.Alone }, failover.OnlyCopy, "only copy", false},
		{"alone by a drain", func(f *statusFacts) { f.phase, f.drainFlag = failover.Alone, true },
			failover.Drained, "undrain", true},
		{"a drain has just ended", func(f *statusFacts) { f.why = failover.Drained },
			failover.NamedOther, "rejoins", false},
		{"the store takes no write", func(f *statusFacts) {
			f.why, f.failure = failover.RecordUnavailable, "read-only file system"
		}, failover.WriteFailed, "read-only file system: the store serves reads", false},
		{"the store does not answer", func(f *statusFacts) {
			f.why, f.recordReadable = failover.RecordUnavailable, false
		}, failover.RecordUnavailable, "reachable", false},
	} {
		f := statusFacts{mode: daemon.Enforce, phase: failover.Following, recordReadable: true}
		c.edit(&f)
		v := f.verdict()
		if v.why != c.want || !strings.Contains(v.remedy, c.remedy) || v.planned != c.planned ||
			v.armed != (c.want == failover.None) {
			t.Errorf("%s: %+v", c.name, v)
		}
	}
}

// A remedy that only says "wait" is never the last word: it ends by a timer, or it can be stuck.
func TestEveryWaitEnds(t *testing.T) {
	cfg := Config{}.Default()
	f := statusFacts{mode: daemon.Enforce}
	for _, why := range failover.Reasons() {
		byTimer := why == failover.HoldDown || why == failover.RateLimited
		waits := strings.HasPrefix(why.Remedy(), "wait")
		if waits && !byTimer && f.patienceFor(verdict{why: why}, &cfg) == 0 {
			t.Errorf("%s can say %q for ever", why, why.Remedy())
		}
	}
}

// What counts as progress, each for ten minutes in steps of a second.
func TestStuck(t *testing.T) {
	catchingUp := func(s *failover.State) {
		s.Phase, s.Why = failover.CatchingUp, failover.CatchingUpLog
		s.Obs.Etcd = failover.EtcdHasLeader
	}
	for _, c := range []struct {
		name   string
		second func(n int, a *Agent, s *failover.State)
		want   int // the second at which it is stuck; zero: never
	}{
		{"nothing happens", func(_ int, _ *Agent, s *failover.State) { catchingUp(s) }, 30},
		{"the learner receives data", func(_ int, a *Agent, s *failover.State) {
			catchingUp(s)
			a.failures.note(failover.Compare, rejoin.ErrNotCaughtUp)
			a.stall.grown.Store(true)
		}, 0},
		{"it does, and the hash fails", func(_ int, a *Agent, s *failover.State) {
			catchingUp(s)
			a.failures.note(failover.Compare, errors.New("refused"))
			a.stall.grown.Store(true)
		}, 30},
		{"it does, and refuses the agent", func(_ int, a *Agent, s *failover.State) {
			catchingUp(s)
			s.Obs.Etcd = failover.EtcdUnobservable
			a.stall.grown.Store(true)
		}, 30},
		{"a long comparison", func(_ int, a *Agent, s *failover.State) {
			catchingUp(s)
			a.stall.comparing.Store(true)
		}, 0},
		{"attempts in a circle", func(n int, _ *Agent, s *failover.State) {
			s.Phase = []failover.Phase{failover.Joining, failover.Preparing, failover.Lost}[n%3]
			s.Why = []failover.Reason{failover.None, failover.None, failover.DataUnwritable}[n%3]
		}, 32},
		{"a long partition, and then a wait", func(n int, _ *Agent, s *failover.State) {
			s.Phase, s.Why = failover.Lost, failover.NamedOther
			if n > 0 && n <= 300 {
				s.Why = failover.SurvivorSilent
			}
		}, 330},
		{"the pair is whole in between", func(n int, _ *Agent, s *failover.State) {
			catchingUp(s)
			if n%20 == 0 {
				s.Phase, s.Why = failover.Alone, failover.None
			}
		}, 0},
	} {
		a := &Agent{executor: newExecutor(Config{}.Default(), noHooks{})}
		began, got := time.Now(), 0
		for n := 0; n < 600 && got == 0; n++ {
			var s failover.State
			c.second(n, a, &s)
			now := began.Add(time.Duration(n) * time.Second)
			f := factsOf(&s, etcdprocess.Process{Running: true}, now)
			f.mode = daemon.Enforce
			if v := a.markStuck(f.verdict(), &f, &s, now); v.stuck.Is() {
				got = n
			}
		}
		if got != c.want {
			t.Errorf("%s: stuck after %d s, want %d", c.name, got, c.want)
		}
	}
}
