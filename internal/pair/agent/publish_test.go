package agent

import (
	"context"
	"sync"
	"testing"
	"time"

	"twok/arbiter/arbitertest"
	"twok/internal/daemon/check"
	etcdprocess "twok/internal/etcd/process"
	"twok/internal/pair/failover"
	"twok/internal/pair/observe"
	"twok/internal/pair/statefile"
	"twok/testing/lab"
)

// A drained member is unprotected while the survivor neither answers nor confirms.
func TestDrainedWithoutSurvivor(t *testing.T) {
	var s failover.State
	s.Phase, s.Why, s.Rec.Drain = failover.Fenced, failover.Drained, true
	var signs survivorLiveness
	for _, c := range []struct {
		what      string
		second    int64
		answers   bool
		confirmed uint64
		want      string
	}{
		{"the survivor answers", 0, true, 7, "drained"},
		{"it confirms", 5, true, 8, "drained"},
		{"its etcd restarts", 10, false, 8, "drained"},
		{"it is silent for claim-after", 26, false, 8, "survivor-silent"},
		{"it confirms, so only the link is down", 65, false, 9, "drained"},
		{"its next confirmation is due", 125, false, 9, "drained"},
		{"that confirmation did not come", 156, false, 9, "survivor-silent"},
		{"it is back", 200, true, 9, "drained"},
	} {
		s.List.OK, s.Rec.Confirmed.Index = c.answers, c.confirmed
		now := time.Unix(c.second, 0)
		f := factsOf(&s, etcdprocess.Process{}, now)
		f.survivorLost = signs.isLost(&f, &s, now, 20*time.Second)
		var st Status
		st.show(f.verdict())
		if st.Reason != c.want || st.Unprotected != (c.want != "drained") {
			t.Errorf("%s: %s, unprotected %t; want %s", c.what, st.Reason, st.Unprotected, c.want)
		}
	}
}

// The agent has read the other member's claim, and the core waits until that is on disk.
func TestStatusBehindTheRecord(t *testing.T) {
	for _, c := range []struct {
		name    string
		highest uint64
		seen    map[string]uint64
		want    failover.Reason
	}{
		{"the core has the newest", 4, map[string]uint64{"pair": 4}, failover.None},
		{"another record was newer", 4, map[string]uint64{"old": 9}, failover.None},
		{"a claim was read", 4, map[string]uint64{"pair": 5}, failover.RecordUnread},
		{"the core knows that the store has gone back", 5, map[string]uint64{"pair": 5}, failover.None},
	} {
		var s failover.State
		s.Phase, s.HighestGeneration = failover.Leading, c.highest
		s.Rec.ID, s.Rec.Generation = "pair", 4
		shown := withNewerRecord(&s, c.seen)
		whole := statusOf(shown, etcdprocess.Process{}).Whole
		if shown.Lacks != c.want || whole != (c.want == failover.None) || !s.Whole() {
			t.Errorf("%s: %s, whole %t, and the core has %s; want %s", c.name, shown.Lacks, whole, s.Lacks, c.want)
		}
	}
}

// idleAgent returns an agent that has its observers, and does not run.
func idleAgent(t *testing.T) *Agent {
	t.Helper()
	record := arbitertest.NewMemory()
	a, err := New(Config{DataDir: t.TempDir(), ClientURL: "http://127.0.0.1:1", PeerURL: "http://127.0.0.1:1",
		Etcd: &hungEtcd{}, Arbiter: record.Client()})
	if err != nil {
		t.Fatal(err)
	}
	if a.stateFile, _, err = statefile.Load(a.cfg().DataDir); err != nil {
		t.Fatal(err)
	}
	if err := a.newObservers(); err != nil {
		t.Fatal(err)
	}
	return a
}

// Otherwise twok status at the other member shows a refusal that is over, until the report's next
// renewal.
func TestChangedCheckIsReportedAtOnce(t *testing.T) {
	a := idleAgent(t)
	s := failover.State{Phase: failover.Leading}
	stepAsksForReport := func() bool {
		a.publishStep(s, failover.Event{Kind: failover.Tick}, s, Line{}, etcdprocess.Process{})
		select {
		case <-a.statusChanged:
			return true
		default:
			return false
		}
	}
	if first, second := stepAsksForReport(), stepAsksForReport(); !first || second {
		t.Fatalf("a report after the first step: %t, and after one that changes nothing: %t", first, second)
	}
	before := *a.status.Load()
	before.Checks = []check.Result{{Name: "etcd-answers", State: check.Refused}}
	a.status.Store(&before)
	if !stepAsksForReport() {
		t.Error("no report after the refusal has ended")
	}
}

// The inspector learns of a lost quorum that began and ended while it ran its checks.
func TestLostQuorumChangesTheStanding(t *testing.T) {
	a := idleAgent(t)
	enter := func(phase failover.Phase) observe.Standing {
		st := a.nextStatus(&failover.State{Phase: phase}, etcdprocess.Process{}, time.Now())
		a.status.Store(&st)
		return a.view().Standing
	}
	before := enter(failover.Leading)
	enter(failover.Leaderless)
	if after := enter(failover.Leading); !before.InPair || !after.InPair || after == before {
		t.Errorf("%+v before, and %+v after", before, after)
	}
}

// An ordinary drain also stores a generation before the core gets it, so only a slow write shows.
func TestStatusWhileAWriteIsSlow(t *testing.T) {
	a := idleAgent(t)
	var s failover.State
	s.Phase, s.Rec.ID, s.Rec.Generation = failover.Leading, "pair", 4
	if _, err := a.stateFile.RecordGeneration("pair", 5); err != nil {
		t.Fatal(err)
	}
	// To a clock that is ahead, each write that is under way looks slow.
	whole := func() bool { return a.nextStatus(&s, etcdprocess.Process{}, time.Now().Add(slowWrite)).Whole }
	if !whole() {
		t.Error("not whole while nothing is being written")
	}

	ctx, cancel := context.WithCancel(t.Context())
	var writer sync.WaitGroup
	defer writer.Wait()
	defer cancel()
	writer.Go(func() {
		for ctx.Err() == nil {
			if err := a.stateFile.Save(); err != nil {
				t.Error(err)
				return
			}
		}
	})
	lab.Until(t, "the status is not whole during a slow write", func() bool { return !whole() })
}
