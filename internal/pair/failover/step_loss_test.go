package failover

import (
	"testing"

	"twok/arbiter"
)

func TestAnnouncedStartWaitsForTheLocks(t *testing.T) {
	awaitsLock := func(s State) bool { return s.AwaitsLock() }
	vary(t, representative(Lost), awaitsLock, []variant[bool]{
		{"the member has lost", unchanged, true},
		{"a check bars it", func(s *State) { s.Obs.BarringCheck = "wal-dir" }, false},
		{"it is fenced all the same", func(s *State) { s.Obs.BarringCheck, s.Phase = "wal-dir", Fenced }, true},
		{"the record cannot be read", func(s *State) { s.RecStatus = Unavailable }, false},
		{"the record names it", func(s *State) { s.Rec = recordOf(idA, "mine") }, false},
		{"and its start has to be checked", func(s *State) { s.Rec, s.Obs.Lone = recordOf(idA, "mine"), true }, true},
		{"its disk is empty", func(s *State) { s.Obs.Blank = true }, false},
		{"it has rejoined", func(s *State) { s.Tok.Generation = s.Rec.Generation }, false},
	})
}

func TestVerdictKeepsItsLocksWhileEtcdIsStopped(t *testing.T) {
	s := representative(Fenced)
	s.Obs.StartState, s.Obs.FenceOnDisk = StartStopped, Overridden
	same(t, "it unlocks", asking((*machine).unlockIfHalted)(s), false)
}

func TestLoserStaysDown(t *testing.T) {
	base := representative(Lost)
	base.P.StopOnLoss = true
	down, up := ends(Fenced, StoppedOnLoss, Stop), ends(Lost, NamedOther, ReadRecord)
	vary(t, base, afterTick, []variant[ending]{
		{"with --on-loss stop", unchanged, down},
		{"a check bars it", func(s *State) { s.Obs.BarringCheck = "wal-dir" }, up},
		{"it has handed over", func(s *State) { s.Rec.HandOver = true }, down},
		{"it was started after a hand-over", func(s *State) { s.Rec.HandOver, s.Obs.Restarted = true, true }, up},
		{"that hand-over has ended", func(s *State) { s.Obs.Restarted = true }, down},
		{"without the flag", func(s *State) { s.P.StopOnLoss = false }, up},
		{"its start is announced", func(s *State) { s.P.StopOnLoss, s.Obs.StartState = false, StartAnnounced }, down},
	})
}

func TestLoserMayLeadAlone(t *testing.T) {
	mayLeadAlone := func(s State) bool { return s.mayLeadAlone() }
	vary(t, representative(Lost), mayLeadAlone, []variant[bool]{
		{"the survivor has made every claim since its token", unchanged, false},
		{"an earlier claim may be its own", func(s *State) { s.Tok.Generation-- }, true},
		{"its token is not known", func(s *State) { s.TokenKnown = false }, true},
		{"the record has no history", func(s *State) { s.Rec.History[0] = arbiter.HistoryEntry{} }, true},
		{"it has no data", func(s *State) { s.TokenKnown, s.Obs.Blank = false, true }, false},
	})
}
