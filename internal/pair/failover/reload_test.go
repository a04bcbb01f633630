package failover

import (
	"reflect"
	"testing"

	"twok/arbiter"
)

func TestReloadKeepsEveryTimer(t *testing.T) {
	s := New(testParams, Own{})
	s.Downtime = 10
	s.RecentLosses = 3
	timers := reflect.ValueOf(&s.Timers).Elem()
	for i := range timers.NumField() {
		timers.Field(i).SetUint(10)
	}
	s, actions := s.Reloaded(Reload{Params: testParams, OldTick: 100, NewTick: 50})
	for i := range timers.NumField() {
		if ticks := timers.Field(i).Uint(); ticks != 20 {
			t.Errorf("%s is %d ticks of half the length, want 20", timers.Type().Field(i).Name, ticks)
		}
	}
	if s.Downtime != 20 || s.RecentLosses != 3 || len(actions) > 0 {
		t.Errorf("downtime %d, hold level %d, actions %v", s.Downtime, s.RecentLosses, actions)
	}
}

func TestReloadOfAFencedMember(t *testing.T) {
	stops := testParams
	stops.StopOnLoss = true
	serves := testParams
	serves.StopOnLoss = false
	onLoss := CriticalSection{Locked: true, Fence: Fence{Why: StoppedOnLoss, Optional: true}}
	couldLead := CriticalSection{Locked: true, Fence: Fence{Why: StoppedOnLoss}}
	for name, c := range map[string]struct {
		section CriticalSection
		reload  Reload
		want    string // the next phase, or "pending"
	}{
		"another arbiter":             {onLoss, Reload{Params: stops, NewArbiter: true}, "fenced"},
		"on-loss serve":               {onLoss, Reload{Params: serves}, "releasing"},
		"another mode":                {onLoss, Reload{Params: stops, NewMode: true, Enforced: true}, "releasing"},
		"could lead, another arbiter": {couldLead, Reload{Params: stops, NewArbiter: true}, "fenced"},
		"could lead, on-loss serve":   {couldLead, Reload{Params: serves}, "fenced"},
		"could lead, another mode":    {couldLead, Reload{Params: stops, NewMode: true, Enforced: true}, "pending"},
		"its stop has failed":         {CriticalSection{Fence: Fence{Why: Overridden}}, Reload{Params: stops, NewMode: true, Enforced: true}, "pending"},
		"it has only observed":        {CriticalSection{Fence: Fence{Why: Overridden}}, Reload{Params: stops, NewMode: true}, "starting"},
	} {
		s := State{P: stops, Phase: Fenced, CriticalSection: c.section}
		c.reload.OldTick = 1
		c.reload.NewTick = 1
		got := "pending"
		if s.MayReload(c.reload) {
			next, actions := s.Reloaded(c.reload)
			got = next.Phase.String()
			if releases := len(actions) == 1 && actions[0].Kind == Release; releases != (got == "releasing") {
				t.Errorf("%s: %s, with the actions %v", name, got, actions)
			}
			if next.Fence.Held() != (got == "fenced") {
				t.Errorf("%s: %s, and FenceHeld is %t", name, got, next.Fence.Held())
			}
		}
		if got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}

func TestReloadWaitsForOperations(t *testing.T) {
	for _, s := range []State{
		{Phase: Deciding}, {Phase: Joining}, {Phase: Releasing},
		{Phase: Leading, InFlight: InFlight{ArbiterAction: Swap}}, {Phase: Fenced, InFlight: InFlight{SiteAction: Stop}},
	} {
		if s.MayReload(Reload{}) {
			t.Errorf("a reload in the phase %s, with %v out", s.Phase, s.InFlight)
		}
	}
}

func TestReloadForgetsTheOldArbiter(t *testing.T) {
	s := State{P: testParams, Phase: Fenced, CriticalSection: CriticalSection{Locked: true, Fence: Fence{Why: Overridden}}}
	s.View = View{RecStatus: Readable, Rec: arbiter.Record{ID: "old"}, RecordVersion: arbiter.At("7")}
	s, _ = s.Reloaded(Reload{Params: testParams, OldTick: 1, NewTick: 1, NewArbiter: true})
	if s.View != (View{}) {
		t.Errorf("it still knows %+v", s.View)
	}
	if _, actions := Step(s, Event{Kind: Tick}); len(actions) != 1 || actions[0].Kind != ReadRecord {
		t.Errorf("the next tick asks for %v", actions)
	}
}

func TestNewModeEndsThePausesAfterFailures(t *testing.T) {
	s := State{P: testParams, Phase: Leaderless, StopLimits: StopLimits{Refused: LockFailed, StopBackoffExponent: 4}}
	s.StopWait = 500
	s.LocalRetryBackoff = 500
	s.NoLeader = 7
	s, _ = s.Reloaded(Reload{Params: testParams, OldTick: 1, NewTick: 1, NewMode: true})
	if s.StopWait+s.LocalRetryBackoff != 0 || s.StopLimits != (StopLimits{}) || s.NoLeader != 7 {
		t.Errorf("%+v, %+v", s.StopLimits, s.Timers)
	}
}

func TestMistypedArbiterDoesNotReleaseANewCluster(t *testing.T) {
	s := State{P: testParams, Phase: Fenced}
	s.CriticalSection = CriticalSection{Locked: true, Fence: Fence{Why: Founded}}
	s.Obs.Founded = true
	s.Rec.ID = "rec"
	for newArbiter, want := range map[bool]Phase{false: Releasing, true: Fenced} {
		next, _ := s.Reloaded(Reload{Params: testParams, OldTick: 1, NewTick: 1, NewArbiter: newArbiter})
		next.ArbiterAction = ReadRecord
		next, _ = Step(next, Event{Kind: RecordRead, Outcome: Done, Status: Absent})
		if next.Phase != want {
			t.Errorf("no record, and the arbiter is new: %t: %s, want %s", newArbiter, next.Phase, want)
		}
	}
}
