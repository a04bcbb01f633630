package failover

import (
	"testing"

	"twok/arbiter"
)

// after is the state after an event, from the phase's representative state with one change.
func after(p Phase, edit func(s *State), e Event) State {
	s := edited(representative(p), edit)
	if e.Kind == Tick {
		e.Obs = s.Obs
	}
	s, _ = Step(s, e)
	return s
}

// The commit mark and the whole note each show by themselves that a lone leader's disk is an old
// copy. Nothing less does.
func TestRolledBackAlone(t *testing.T) {
	old := Token{Present: true, RecordID: "rec", Generation: 3}
	for _, c := range []struct {
		name                  string
		markAt, mark, wholeAt uint64
		token                 Token
		want                  Phase
	}{
		{"below the mark", 4, 501, 0, old, Fenced},
		{"at the mark", 4, 500, 0, old, Alone},
		{"below another generation's mark", 3, 501, 0, old, Alone},
		{"whole since its token", 0, 0, 4, old, Fenced},
		{"whole with its token", 0, 0, 4, edited(old, func(t *Token) { t.Generation = 4 }), Alone},
		{"no token", 0, 0, 4, edited(old, func(t *Token) { t.Present = false }), Alone},
		{"a bad token", 0, 0, 4, edited(old, func(t *Token) { t.Bad = true }), Alone},
		{"another record's token", 0, 0, 4, edited(old, func(t *Token) { t.RecordID = "x" }), Alone},
	} {
		s := after(Alone, func(s *State) {
			s.SiteAction = Sample
			s.Rec.MarkGeneration, s.Rec.MarkIndex, s.Rec.WholeGeneration = c.markAt, c.mark, c.wholeAt
		}, Event{Kind: Sampled, Outcome: Done, Position: arbiter.Position{Index: 500}, Token: c.token})
		same(t, c.name, s.Phase, c.want)
	}
}

// A pair whose record a copy may have claimed is evaluated only on an entry that it has committed.
func TestEntryAgainstACopy(t *testing.T) {
	claimed := func(s *State) { s.Rec, s.SiteAction = recordOf(idA, "copy"), Sample }
	s := after(Leading, claimed, Event{Kind: Sampled, Outcome: Failed})
	same(t, "no entry", s.Phase, Leading)
	same(t, "the wait for the next entry", s.EtcdWriteBackoff, testParams.ListInterval)

	early := Event{Kind: Sampled, Outcome: Done}
	s = after(Leading, claimed, early)
	same(t, "an entry that proves nothing", s.Phase, Fenced)
	same(t, "the wait of a fenced member", s.EtcdWriteBackoff, 0)

	s = after(Leading, func(s *State) { claimed(s); s.Obs.Token.Generation = 4 }, early)
	same(t, "the token of the claim came meanwhile", s.Phase, Leading)

	s = after(Leading, func(s *State) { s.Rec, s.Why = recordOf(idA, "copy"), Clone },
		Event{Kind: Tick})
	same(t, "the record is not taken back yet", s.SiteAction, Sample)
}

// An order stops no etcd while the store is not trusted, and its append is a forced one.
func TestOrderGuards(t *testing.T) {
	for _, p := range []Phase{Leaderless, Fenced} {
		for _, store := range []StoreState{StoreTrusted, StoreProbeFailed} {
			s := after(p, func(s *State) { s.Rec, s.Obs.Store = orderedRecord(), store }, Event{Kind: Tick})
			same(t, p.String()+": carried out", s.Section == OrderedClaim, store == StoreTrusted)
		}
	}
	s := representative(Claiming)
	s.ArbiterAction = ReadRecord
	shown := recordOf(idA, "mine")
	shown.Forced = true
	_, acts := Step(s, Event{Kind: RecordRead, Outcome: Done, Status: Readable, Record: shown})
	same(t, "the append is forced", acts[0].Forced, true)
}

// What an agent does, and leaves, during a pause and a drain.
func TestMaintenanceGuards(t *testing.T) {
	tick := Event{Kind: Tick}
	for _, flag := range []string{"pause", "drain"} {
		s := after(Leading, func(s *State) { *s.Rec.Flags()[flag], s.RecordAge = true, s.P.RecordBusy }, tick)
		same(t, flag+": the leader reads the record often", s.ArbiterAction, ReadRecord)
	}

	s := after(CatchingUp, func(s *State) { holdFor(s, 9); s.Promotion, s.Rec.Pause = HashesEqual, true }, tick)
	same(t, "a learner in a pause and a hold-down", s.Why, Paused)

	over := edited(readOf(recordOf(idB, "theirs")), func(e *Event) { e.PauseOver = true })
	s = after(Fenced, func(s *State) { s.ArbiterAction = ReadRecord }, over)
	same(t, "the end of a pause under the locks", s.ArbiterAction, NoAction)

	s = after(Leading, func(s *State) { s.Rec.Leaving, s.SiteAction = idB, Sample }, tick)
	same(t, "a drain whose step is under way", s.ArbiterAction, NoAction)

	s = after(Leading, func(s *State) { s.Rec.Leaving, s.SiteAction, s.SwapWait = idB, Sample, 1 },
		Event{Kind: Sampled, Outcome: Done})
	same(t, "the wait of a drain that cannot swap yet", s.EtcdWriteBackoff, testParams.ListInterval)

	s = after(Leading, func(s *State) { s.SiteAction = RemoveVoter }, Event{Kind: MemberChanged})
	same(t, "the wait after a removal", s.EtcdWriteBackoff, testParams.ListInterval)
}

// A comparison that fails does not hide that the survivor is silent.
func TestSilentSurvivorStaysNamed(t *testing.T) {
	s := after(CatchingUp, func(s *State) { s.SiteAction, s.Why, s.List = Compare, SurvivorSilent, List{} },
		Event{Kind: Compared, Outcome: Failed})
	same(t, "the reason", s.Why, SurvivorSilent)
}
