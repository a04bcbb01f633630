package failover

import (
	"reflect"
	"slices"
	"testing"

	"twok/arbiter"
)

func TestReloadKeepsEveryTimer(t *testing.T) {
	s := New(testParams, Own{})
	s.Downtime = 10
	s.RecentLosses = 3
	timers := reflect.ValueOf(&s.Timers).Elem()
	fields := slices.DeleteFunc(reflect.VisibleFields(timers.Type()),
		func(f reflect.StructField) bool { return f.Anonymous })
	for _, f := range fields {
		timers.FieldByIndex(f.Index).SetUint(10)
	}
	s, actions := s.Reloaded(Reload{Params: testParams, OldTick: 100, NewTick: 50})
	for _, f := range fields {
		if ticks := timers.FieldByIndex(f.Index).Uint(); ticks != 20 {
			t.Errorf("%s is %d ticks of half the length, want 20", f.Name, ticks)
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
			same(t, name+": the reason", next.Why, None)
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
	s.Timers = Timers{NoLeader: 7, Backoffs: Backoffs{500, 500, 500, 500, 500, 500}}
	s.SwapWhy = SwapUnknown
	s, _ = s.Reloaded(Reload{Params: testParams, OldTick: 1, NewTick: 1, NewMode: true})
	same(t, "the timers", s.Timers, Timers{NoLeader: 7})
	same(t, "the limits", s.StopLimits, StopLimits{})
	same(t, "the last failure of a swap", s.SwapWhy, None)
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

func TestReloadTakesTheSettings(t *testing.T) {
	slower := edited(testParams, func(p *Params) { p.ClaimAfter *= 2 })
	s, _ := representative(Leading).Reloaded(Reload{Params: slower, OldTick: 1, NewTick: 1})
	same(t, "the settings", s.P, slower)
}

func TestReloadRoundsToTheNearestTick(t *testing.T) {
	for ticks, want := range map[uint32]uint32{14: 1, 15: 2, 24: 2} {
		s := State{Timers: Timers{Backoffs: Backoffs{StopWait: ticks}}}
		s, _ = s.Reloaded(Reload{OldTick: 10, NewTick: 100})
		same(t, "ticks of ten times the length", s.StopWait, want)
	}
}

// A call that only reads is no operation, so the agent may cancel it for a reload (P29).
func TestSettled(t *testing.T) {
	for name, c := range map[string]struct {
		phase  Phase
		locked bool
		action ActionKind
		want   bool
	}{
		"it leads":                         {Leading, false, NoAction, true},
		"it reads the member list":         {Lost, false, ListMembers, true},
		"it keeps etcd down":               {Fenced, true, ListMembers, true},
		"it restarts etcd":                 {Leaderless, false, Restart, false},
		"it holds locks without any fence": {Lost, true, NoAction, false},
		"it adds a learner":                {Joining, false, AddLearner, false},
	} {
		s := State{Phase: c.phase}
		s.Locked, s.SiteAction = c.locked, c.action
		same(t, name, s.Settled(), c.want)
	}
}

// Only a change of the mode waits, and only for a fenced etcd that could lead alone (P16, A0).
func TestMustEnforce(t *testing.T) {
	for name, c := range map[string]struct {
		edit func(s *State, r *Reload)
		want bool
	}{
		"its data could lead": {func(*State, *Reload) {}, true},
		"they could not":      {func(s *State, _ *Reload) { s.Fence.Optional = true }, false},
		"a flag lets them":    {func(s *State, _ *Reload) { s.Fence.Optional, s.Obs.Unsafe = true, true }, true},
		"the mode stays":      {func(_ *State, r *Reload) { r.NewMode = false }, false},
		"it is not fenced":    {func(s *State, _ *Reload) { *s = representative(Leading) }, false},
	} {
		s, r := representative(Fenced), Reload{NewMode: true, Enforced: true}
		c.edit(&s, &r)
		same(t, name, s.MustEnforce(r), c.want)
	}
}

// A reload ends a fence only if the setting that asked for it is gone.
func TestReloadKeepsOtherFences(t *testing.T) {
	for name, c := range map[string]struct {
		why     Reason
		stopped bool
	}{
		"a drained member, and --on-loss stop is removed": {Overridden, true},
		"an announced start, with --on-loss serve":        {StoppedOnLoss, false},
	} {
		s := representative(Fenced)
		s.Fence, s.P.StopOnLoss = Fence{Why: c.why, Optional: true}, c.stopped
		s, _ = s.Reloaded(Reload{Params: testParams, OldTick: 1, NewTick: 1})
		same(t, name, s.Phase, Fenced)
	}
}

func TestNewModeWithoutLocks(t *testing.T) {
	enforce := Reload{Params: testParams, OldTick: 1, NewTick: 1, NewMode: true}
	s, _ := representative(Leading).Reloaded(enforce)
	same(t, "a leader", s.Phase, Leading)

	s = representative(Fenced)
	s.Locked, s.Fence.Optional = false, true
	s, actions := s.Reloaded(enforce)
	same(t, "a loser whose agent has only observed", s.Phase, Starting)
	same(t, "it releases locks", asks(actions, Release), false)
}

// Neither a version nor a failure of the old store counts in the new one (P29).
func TestNewArbiterStartsClean(t *testing.T) {
	s := representative(Leaderless)
	s.StopVer, s.Unverified = s.RecordVersion, SaidApplied
	s.SwapWait, s.SwapWhy = 5, RecordForbidden
	s, _ = s.Reloaded(Reload{Params: testParams, OldTick: 1, NewTick: 1, NewArbiter: true})
	same(t, "the highest generation", s.HighestGeneration, 0)
	same(t, "the version at the last stop", s.StopVer, arbiter.Absent)
	same(t, "the swap to verify", s.Unverified, NoReply)
	same(t, "the wait for the next swap", s.SwapWait, 0)
	same(t, "the last failure", s.SwapWhy, None)
}

// The new store is read at the next tick, whichever interval the phase polls at.
func TestNewArbiterIsDueAtEitherInterval(t *testing.T) {
	for _, p := range []Params{{RecordIdle: 20, RecordBusy: 2}, {RecordIdle: 2, RecordBusy: 20}} {
		s, _ := State{}.Reloaded(Reload{Params: p, OldTick: 1, NewTick: 1, NewArbiter: true})
		same(t, "the age of the record", s.RecordAge, 20)
	}
}
