package failover

import (
	"testing"

	"twok/arbiter"
)

func TestTitles(t *testing.T) {
	title := func(member uint64, record string, token, reported, term uint64) Title {
		return Title{Member: member, Token: Token{Present: true, RecordID: record, Generation: token},
			Generation: reported, Term: term}
	}
	for name, c := range map[string]struct{ goesOn, stops Title }{
		"moved, and forced by the old record": {title(idB, "new", 4, 5, 7), title(idA, "old", 3, 6, 6<<32+1)},
		"moved, and forced by a remade one":   {title(idB, "old", 3, 38, 38<<32+1), title(idA, "new", 4, 5, 7)},
		"forced beside the survivor":          {title(idB, "rec", 3, 0, 6<<32+1), title(idA, "rec", 3, 4, 9)},
		"forced later":                        {title(idB, "rec", 3, 8, 8<<32+1), title(idA, "rec", 5, 6, 6<<32+9)},
		"the survivor, and one by hand":       {title(idB, "rec", 3, 4, 7), title(idA, "rec", 3, 0, 9)},
		"a survivor without a report":         {title(idB, "rec", 5, 0, 7), title(idA, "rec", 3, 4, 9)},
		"the store has forgotten a claim":     {title(idA, "rec", 3, 4, 7), title(idB, "rec", 3, 4, 9)},
	} {
		if !c.goesOn.Outranks(c.stops) || c.stops.Outranks(c.goesOn) {
			t.Errorf("%s: the wrong member stops, or both do", name)
		}
	}
}

// An outranked member stays stopped although its own record names it, until that names the other
// one, or the other one has stopped.
func TestOutrankedMemberStops(t *testing.T) {
	s := after(Alone, func(s *State) { s.Obs.Outranked = true }, Event{Kind: Tick})
	same(t, "the reason", s.Why, SplitBrain)
	same(t, "the action", s.SiteAction, Stop)
	s, _ = Step(s, Event{Kind: Stopped, Outcome: Done})
	read := Event{Kind: RecordRead, Outcome: Done, Status: Readable, Record: s.Rec}
	s.ArbiterAction = ReadRecord
	s, _ = Step(s, read)
	same(t, "the fence under its own record", s.Fence.Why, SplitBrain)
	gone := s
	gone.Obs.Outranked, gone.ArbiterAction = false, ReadRecord
	gone, _ = Step(gone, read)
	same(t, "the action when the other member has stopped", gone.SiteAction, Release)
	read.Record = Retired(recordOf(idB, "theirs"), "gone", Stamp{Nonce: "n"})
	s.ArbiterAction = ReadRecord
	s, _ = Step(s, read)
	same(t, "the fence under the retired record", s.Fence.Why, Overridden)
}

// An order in a remade record is one generation above it. Up to there, a generation may be that of
// ordinary claims in the record which the move has ended (P18).
func TestOnlyARemadeRecordOutranksAMove(t *testing.T) {
	moved := Title{Member: idB, Token: Token{RecordID: "new", Generation: 4}}
	left := Title{Member: idA, Token: Token{RecordID: "old", Generation: 3}}
	remade := Remade("old", clusterID, left.Token.Generation, Stamp{})
	left.Generation = remade.Generation
	same(t, "by claims", left.Outranks(moved), false)
	left.Generation = Force(remade, arbiter.Member{ID: idA}, "", "", Stamp{}).Generation
	same(t, "by the order", left.Outranks(moved), true)
}

func TestNoTitleOutranksItself(t *testing.T) {
	title := Title{Member: idA, Token: baseData().Token, Term: 5}
	same(t, "it outranks itself", title.Outranks(title), false)
}

// Rules: P37.
func TestRestoredClusterOutranksOnlyAForgottenSurvivor(t *testing.T) {
	restored := Title{Member: idA, Token: baseData().Token, Term: 2, Restored: true}
	survivor := Title{Member: idB, Token: baseData().Token, Term: 9}
	for _, forgotten := range []bool{false, true} {
		survivor.Forgotten = forgotten
		same(t, "the survivor stops", restored.Outranks(survivor), forgotten)
	}
	survivor.Forgotten, restored.Forgotten = false, true
	same(t, "the restored cluster stops", survivor.Outranks(restored), false)
	survivor.Generation, restored.Forgotten = 4, false
	same(t, "it stops for a reported claim", survivor.Outranks(restored), false)
}

// Rules: P16.
func TestRecordThatAMemberHasLeftDoesNotStopIt(t *testing.T) {
	rec := Force(recordOf(idA, "own"), arbiter.Member{ID: idB}, "", "", Stamp{Nonce: "order"})
	moved := Token{Present: true, RecordID: "newer", Cluster: rec.ClusterID, Generation: rec.Generation - 1}
	same(t, "after its move", Supersedes(&rec, moved, idA), false)
	same(t, "a member that never led by it", Supersedes(&rec, moved, idC), true)
	moved.Generation--
	same(t, "with a token from before the record's claims", Supersedes(&rec, moved, idA), true)
}
