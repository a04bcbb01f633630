package failover

import (
	"testing"

	"twok/arbiter"
)

// The survivor's log ended at 100/5. Only the two logs decide whether a rejoin reports a loss.
func TestRejoinReportsOwnWrites(t *testing.T) {
	at := func(index, term uint64) arbiter.Position { return arbiter.Position{Index: index, Term: term} }
	wrote := func(committed, newest arbiter.Position) func(*State) {
		return func(s *State) {
			s.Data.Commit, s.Data.Applied = committed.Index, committed.Index
			s.Data.Last = at(130, max(committed.Term, newest.Term))
			s.Data.Writes = Writes{Newest: newest, CommitTerm: committed.Term}
		}
	}
	removed := func(s *State) {
		s.Data.Confs = FoldConfs(idA, pairOf(idB), []uint64{idA}, nil)
		s.Rec.History[s.Rec.HistoryCount()-1].By = byHandOver
		s.Rec.Fork.Term, s.Rec.History[s.Rec.HistoryCount()-1].Fork.Term = 5, 5
		s.Rec.Confirmed.Index = 200
	}
	elected := func(s *State) { s.Data.Writes.OwnVote = true }
	removedItself := func(s *State) { s.Data.Writes.RemovalTerm = 6 }
	newID := func(s *State) { s.Data.Token.Members = [2]uint64{idB, idC} }
	forced := func(s *State) { s.Rec.History[s.Rec.HistoryCount()-1].Forced = true }
	founded := func(s *State) { s.Obs.Founded, s.Data.NeedsNobody = true, true }
	claimedAgain := func(s *State) {
		s.Rec = Claim(s.Rec, Data{Member: idB, Term: 9, Last: at(900, 9)}, "", Stamp{})
	}
	// The pair was not yet recorded as whole after the survivor's previous claim.
	secondOfARun := func(s *State) {
		h := &s.Rec.History[s.Rec.HistoryCount()-1]
		h.First, h.Fork = h.First-1, at(7, 3)
	}
	moved := func(s *State) {
		move := Move{Cluster: clusterID, Above: 3, Survivor: s.Rec.Survivor, Applied: at(900, 9)}
		s.Rec = move.Record("new", Stamp{})
	}
	gaveBack := func(s *State) {
		d := Data{Member: idB, Term: 9, Last: at(900, 9), Token: Token{Generation: s.Rec.Generation}}
		whole := NoteWhole(s.Rec, idB, idC, 800, Stamp{})
		s.Rec = givenBack(Claim(whole, d, "", Stamp{}), Own{}, d, Stamp{})
	}
	type edits = []func(*State)
	for name, c := range map[string]struct {
		edits edits
		lost  bool
		aside Reason
	}{
		"a tail that was never committed":     {edits{wrote(at(100, 5), at(130, 5))}, false, None},
		"an election that committed nothing":  {edits{wrote(at(95, 5), at(130, 6)), elected}, false, None},
		"beyond the end":                      {edits{wrote(at(101, 5), at(101, 5))}, true, RolledBack},
		"beyond the end, and no client came":  {edits{wrote(at(101, 5), at(100, 5))}, false, RolledBack},
		"in a later term, below the end":      {edits{wrote(at(99, 6), at(99, 6))}, true, Overridden},
		"behind the saved commit":             {edits{wrote(at(99, 6), at(130, 6))}, true, Overridden},
		"alone, and no client came":           {edits{wrote(at(99, 6), at(90, 5))}, false, Overridden},
		"given up by an order":                {edits{wrote(at(101, 5), at(101, 5)), forced}, false, Overridden},
		"handed over":                         {edits{wrote(at(120, 5), at(119, 5)), removed, elected}, false, None},
		"handed over under a new leader":      {edits{wrote(at(120, 6), at(119, 6)), removed}, false, None},
		"handed over, and then led":           {edits{wrote(at(120, 6), at(119, 6)), removed, elected}, true, Overridden},
		"elected during its hand-over":        {edits{wrote(at(120, 6), at(119, 6)), removed, elected, removedItself}, false, None},
		"elected, and no client came":         {edits{wrote(at(120, 7), at(119, 6)), removed, elected, removedItself}, false, Overridden},
		"elected again after that":            {edits{wrote(at(120, 7), at(119, 7)), removed, elected, removedItself}, true, Overridden},
		"a learner of the survivor":           {edits{wrote(at(120, 6), at(119, 6)), newID, elected}, false, RolledBack},
		"a record from before the token":      {edits{wrote(at(120, 6), at(119, 6)), func(s *State) { s.Data.Token.Generation = 4 }}, false, TokenGeneration},
		"the survivor has claimed again":      {edits{wrote(at(120, 6), at(119, 6)), elected, claimedAgain}, true, RolledBack},
		"after a claim that had no effect":    {edits{wrote(at(120, 6), at(119, 6)), claimedAgain}, false, RolledBack},
		"a former leader that was lost twice": {edits{wrote(at(100, 5), at(130, 5)), elected, secondOfARun}, false, RolledBack},
		"a later claim was given back":        {edits{wrote(at(100, 5), at(130, 5)), elected, gaveBack}, false, None},
		"the same, and it has led":            {edits{wrote(at(120, 6), at(119, 6)), elected, gaveBack}, true, RolledBack},
		"the survivor was moved":              {edits{wrote(at(120, 6), at(119, 6)), elected, moved}, true, RecordElsewhere},
		"a former leader, left out of a move": {edits{wrote(at(99, 5), at(99, 5)), elected, moved}, false, RecordElsewhere},
		"a new cluster with a client":         {edits{wrote(at(9, 2), at(9, 2)), founded, forced}, true, None},
		"a new cluster without one":           {edits{wrote(at(9, 2), at(0, 0)), founded}, false, None},
	} {
		s := representative(Preparing)
		s.Rec, s.Data = recordOf(idB, "theirs"), baseData()
		s.Tok = s.Data.Token
		for _, edit := range c.edits {
			edit(&s)
		}
		if lost := s.LosesWrites(Preparing) == idA; lost != c.lost {
			t.Errorf("%s: reported %v", name, lost)
		}
		if aside := s.whySetAside(); aside != c.aside && !s.Obs.Founded {
			t.Errorf("%s: set aside as %s, want %s", name, aside, c.aside)
		}
	}
}

func TestLogEnd(t *testing.T) {
	d := baseData()
	won := Claim(baseRecord(), d, "", Stamp{})
	same(t, "of a claim", logEnd(won), d.Last)
	same(t, "of one that was given back", logEnd(givenBack(won, Own{}, d, Stamp{})), d.Last)
	same(t, "without any claim", logEnd(baseRecord()), arbiter.Position{})
}

// The member's token is of the generation 3 and the term 4. The pair went on to the term 5. Where the
// record no longer shows that, the token's term is used (P36).
func TestSharedTerm(t *testing.T) {
	claimAt := func(rec arbiter.Record, logTerm, term uint64) arbiter.Record {
		return Claim(rec, Data{Member: idB, Term: term, Last: arbiter.Position{Index: 100, Term: logTerm}}, "", Stamp{})
	}
	// Each of these has led to the token, and the record was not told that the pair was whole again.
	second := edited(baseRecord(), func(r *arbiter.Record) { r.Generation = 2 })
	claimed := claimAt(second, 2, 2)
	drained := DrainClaim(second, arbiter.Member{ID: idB}, arbiter.Position{Index: 7, Term: 2}, Stamp{})
	another := edited(baseRecord(), func(r *arbiter.Record) { r.ID = "another" })
	for name, c := range map[string]struct {
		rec  arbiter.Record
		want uint64
	}{
		"one claim":                          {claimAt(baseRecord(), 5, 5), 5},
		"one after elections without a vote": {claimAt(baseRecord(), 5, 7), 5},
		"another one after the survivor led": {claimAt(claimAt(baseRecord(), 5, 5), 9, 9), 5},
		"another one, and it never led":      {claimAt(claimAt(baseRecord(), 5, 7), 5, 7), 5},
		"the second of a run":                {claimAt(claimed, 5, 5), 5},
		"the second of a run from a drain":   {claimAt(drained, 5, 5), 5},
		"the third of a run":                 {claimAt(claimAt(claimed, 5, 5), 9, 9), 4},
		"a claim in another record":          {claimAt(another, 9, 9), 4},
	} {
		d := edited(baseData(), func(d *Data) { d.Token.Term = 4 })
		same(t, name, sharedTerm(c.rec, d), c.want)
	}

	// The member has elected itself in the term into which the survivor's etcd has stepped down.
	rec := claimAt(claimAt(baseRecord(), 5, 6), 9, 9)
	for commit, want := range map[uint64]uint64{100: 6, 101: 5} {
		d := edited(baseData(), func(d *Data) { d.Token.Term, d.Commit = 4, commit })
		same(t, "after a step-down", sharedTerm(rec, d), want)
	}
	led := edited(baseData(), func(d *Data) { d.Token.Term, d.Commit = 4, 101 })
	same(t, "a member that has applied its removal",
		sharedTerm(rec, edited(led, func(d *Data) { d.Confs.Self = false })), 6)
	same(t, "a token of that term", sharedTerm(rec, edited(led, func(d *Data) { d.Token.Term = 6 })), 6)
	same(t, "after elections without a leader", sharedTerm(claimAt(claimAt(baseRecord(), 5, 8), 5, 8), led), 5)
}
