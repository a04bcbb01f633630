package agent

import (
	"errors"
	"strings"
	"testing"
	"time"

	"twok/arbiter"
	"twok/arbiter/arbitertest"
	"twok/internal/daemon"
	etcdapi "twok/internal/etcd/api"
	etcdprocess "twok/internal/etcd/process"
	"twok/internal/pair/failover"
	"twok/internal/pair/observe"
	"twok/internal/pair/statefile"
)

// An agent that only observes writes no note, but it takes back a yes that has become untrue.
//
// Rules: P34.
func TestObserverRetractsItsYes(t *testing.T) {
	const self = 0xa
	for _, c := range []struct {
		past   failover.RaftPast
		stored uint32
		writes bool
	}{
		{failover.PastWrong, etcdapi.Minor("3.6"), true},
		{failover.PastWrong, 0, false},
		{failover.PastRight, etcdapi.Minor("3.5"), false},
	} {
		store := arbitertest.NewMemory().Client()
		cfg := Config{DataDir: t.TempDir(), Mode: daemon.Observe, Arbiter: store}
		a := &Agent{poller: &observe.Poller{}, executor: newExecutor(cfg.Default(), noHooks{})}
		a.stateFile = &statefile.File{}
		var s failover.State
		s.Obs.Member = self
		s.RaftPast = c.past
		s.Rec = failover.Create("record", 0xc, failover.Stamp{Nonce: "n"})
		s.Rec.Raft[0] = arbiter.RaftNote{Member: self, Etcd: c.stored}
		note := failover.Action{Kind: failover.Swap, Purpose: failover.ForRaftNote, Record: s.Rec}
		a.executeInMode(t.Context(), note, s)
		if _, version, err := store.Read(t.Context()); err != nil || version.Exists() != c.writes {
			t.Errorf("%+v: the record is at %v, %v", c, version, err)
		}
	}
}

// An agent that only observes keeps the reason of a fence, and says that etcd is not stopped.
func TestFenceThatWasWithheld(t *testing.T) {
	for _, c := range []struct {
		mode             daemon.Mode
		phase            failover.Phase
		why              failover.Reason
		locked, withheld bool
	}{
		{daemon.Observe, failover.Fenced, failover.Overridden, false, true},
		{daemon.Observe, failover.Fenced, failover.StoppedOnLoss, false, true},
		{daemon.Observe, failover.Fenced, failover.RolledBack, false, true},
		{daemon.Observe, failover.Fenced, failover.Overridden, true, false},
		{daemon.Observe, failover.Lost, failover.SurvivorSilent, false, false},
		{daemon.Enforce, failover.Fenced, failover.Overridden, false, false},
	} {
		var s failover.State
		s.Phase, s.Why, s.Locked = c.phase, c.why, c.locked
		f := factsOf(&s, etcdprocess.Process{Running: true}, time.Now())
		f.mode = c.mode
		v := f.verdict()
		if v.why != c.why || strings.Contains(v.remedy, "has not stopped") != c.withheld {
			t.Errorf("%+v: %s: %s", c, v.why, v.remedy)
		}
		f.diskFailure = errors.New("EIO")
		v = f.verdict()
		if !strings.HasPrefix(v.remedy, "EIO") || strings.Contains(v.remedy, "has not stopped") != c.withheld {
			t.Errorf("%+v, with a failing disk: %s", c, v.remedy)
		}
	}
}
