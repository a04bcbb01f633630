package failover

import (
	"testing"

	"twok/arbiter"
)

// A survivor whose etcd does not run is stopped, to give its claim back. One that runs and takes
// long to open its database is waited for. Nothing is stopped where the record speaks against it:
// a person may be repairing that member.
func TestSlowStart(t *testing.T) {
	for _, c := range []struct {
		name string
		stop bool
		edit func(s *State, o *Obs)
	}{
		{"does not run", true, func(*State, *Obs) {}},
		{"runs", false, func(_ *State, o *Obs) { o.Running = true }},
		{"never", false, func(s *State, _ *Obs) { s.P.GiveBackAfter = 0 }},
		{"no record", false, func(s *State, _ *Obs) { s.RecStatus = Unavailable }},
		{"paused", false, func(s *State, _ *Obs) { s.Rec.Pause = true }},
		{"an older record", false, func(s *State, _ *Obs) { s.HighestGeneration = 3 }},
		{"another survivor", false, func(s *State, _ *Obs) { s.Rec.Survivor.ID = idB }},
		{"it has led", false, func(s *State, _ *Obs) { s.Rec.Confirmed.Index = 1 }},
		{"given back already", false, func(s *State, _ *Obs) { s.Rec.WholeGeneration = 1 }},
		{"no whole pair before", false, func(s *State, _ *Obs) { s.LastClaim.Mark = 0 }},
	} {
		s := New(testParams, Own{RecordID: "rec", Nonces: [4]string{"n"}, Mark: 1})
		s.Phase, s.RecStatus, s.HighestGeneration = Leaderless, Readable, 2
		s.Rec = arbiter.Record{ID: "rec", Generation: 2, ClaimNonce: "n", Survivor: arbiter.Member{ID: idA}}
		o := Obs{Etcd: EtcdUnreachable, Member: idA}
		c.edit(&s, &o)
		s.DownTicks = testParams.GiveBackAfter // it was down for long: a process that runs by now is waited for, too
		stopped := false
		for range 3 * testParams.GiveBackAfter {
			next, acts := Step(s, Event{Kind: Tick, Obs: o})
			s = next
			s.SiteAction, s.ArbiterAction = NoAction, NoAction // all answers are lost
			for _, a := range acts {
				stopped = stopped || a.Kind == Stop
			}
		}
		if stopped != c.stop {
			t.Errorf("%s: etcd is stopped %t", c.name, stopped)
		}
	}
}

// A claim is given back only by a member that certainly led nobody since, and only if the token is
// a ground for another claim afterwards: each condition counts.
func TestCheckGiveBack(t *testing.T) {
	pair := [2]uint64{idA, idB}
	end, fork := arbiter.Position{Index: 20, Term: 5}, arbiter.Position{Index: 21, Term: 6}
	for _, c := range []struct {
		name string
		want Reason
		edit func(rec *arbiter.Record, d *Data, own *Own)
	}{
		{"appended", None, func(*arbiter.Record, *Data, *Own) {}},
		{"not appended", None, func(_ *arbiter.Record, d *Data, _ *Own) { d.Last, d.Term, d.Commit = end, 5, 18 }},
		{"unreadable", DataUnreadable, func(_ *arbiter.Record, d *Data, _ *Own) { d.Problem = DataUnreadable }},
		{"insane", DataUnreadable, func(_ *arbiter.Record, d *Data, _ *Own) { d.Cluster = 0 }},
		{"another record", SwapLost, func(r *arbiter.Record, _ *Data, _ *Own) { r.ID = "other" }},
		{"another claim", SwapLost, func(r *arbiter.Record, _ *Data, _ *Own) { r.ClaimNonce = "other" }},
		{"another member", SwapLost, func(r *arbiter.Record, _ *Data, _ *Own) { r.Survivor.ID = idB }},
		{"given back, or whole", SwapLost, func(r *arbiter.Record, _ *Data, _ *Own) { r.WholeGeneration = 2 }},
		{"no whole pair before", SwapLost, func(_ *arbiter.Record, _ *Data, o *Own) { o.Mark = 0 }},
		{"confirmed", SwapLost, func(r *arbiter.Record, _ *Data, _ *Own) { r.Confirmed = fork }},
		{"applied", OnlyCopy, func(_ *arbiter.Record, d *Data, _ *Own) { d.Applied++ }},
		{"led", OnlyCopy, func(_ *arbiter.Record, d *Data, _ *Own) { d.Last.Term, d.Term = 7, 7 }},
		{"voted", OnlyCopy, func(_ *arbiter.Record, d *Data, _ *Own) { d.Term = 7 }},
		{"a newer token", TokenTail, func(_ *arbiter.Record, d *Data, _ *Own) { d.Tail.AddWrite("rec", 2) }},
		{"a broken token", TokenTail, func(_ *arbiter.Record, d *Data, _ *Own) { d.Tail.Bad = true }},
		{"no token", TokenMissing, func(_ *arbiter.Record, d *Data, _ *Own) { d.Token.Present = false }},
		{"a bad token", TokenMissing, func(_ *arbiter.Record, d *Data, _ *Own) { d.Token.Bad = true }},
		{"another record's token", RecordElsewhere, func(_ *arbiter.Record, d *Data, _ *Own) { d.Token.RecordID = "x" }},
		{"alone", TokenPending, func(_ *arbiter.Record, d *Data, _ *Own) { d.Confs.Applied.Count = 1 }},
		{"another pair", TokenPending, func(_ *arbiter.Record, d *Data, _ *Own) { d.Token.Members[1] = idC }},
		{"a late token", TokenLate, func(_ *arbiter.Record, d *Data, _ *Own) { d.Token.EntryTerm = 4 }},
		{"a token that left the log", LogCompacted, func(_ *arbiter.Record, d *Data, _ *Own) { d.TokenIndex = 0 }},
		{"a third voter", ThirdVoter, func(_ *arbiter.Record, d *Data, _ *Own) { d.Confs.Others = 2 }},
		{"paused", Paused, func(r *arbiter.Record, _ *Data, _ *Own) { r.Pause = true }},
		{"an older record", RecordOld, func(r *arbiter.Record, _ *Data, _ *Own) { r.Generation = 2 }},
	} {
		rec := arbiter.Record{ID: "rec", Generation: 3, ClaimNonce: "n", Survivor: arbiter.Member{ID: idA}}
		own := Own{RecordID: "rec", Generation: 3, Nonces: [4]string{"n"}, End: end, Fork: fork, Mark: 9, Applied: 18}
		d := Data{Member: idA, Cluster: 7, Term: 6, Commit: 21, Applied: 18, Last: fork, TokenIndex: 9,
			Token: Token{Present: true, RecordID: "rec", Generation: 2, Cluster: 7, Members: pair, Term: 5, EntryTerm: 5}}
		d.Confs = Confs{Applied: Voters{Count: 2, IDs: pair}, Others: 1, Other: idB}
		c.edit(&rec, &d, &own)
		s := New(testParams, own)
		s.Phase, s.Locked, s.Section, s.SiteAction = Deciding, true, GiveBack, ReadData
		s.RecStatus, s.Rec, s.HighestGeneration = Readable, rec, 3
		next, acts := Step(s, Event{Kind: DataRead, Outcome: Done, Data: d})
		if undone := next.Phase == Appending; next.Refused != c.want || undone != (c.want == None) {
			t.Errorf("%s: %s, taken back %t, want %s", c.name, next.Refused, undone, c.want)
		}
		if c.want != None {
			continue
		}
		same(t, c.name, asked(acts, Undo), Action{Kind: Undo, For: ToGiveBack, Own: own})
		s.Obs.Store = StoreProbeFailed
		if no, _ := Step(s, Event{Kind: DataRead, Outcome: Done, Data: d}); no.Refused != StoreUntrusted {
			t.Errorf("%s, by a store that breaks its promise: %s", c.name, no.Refused)
		}
		for o, why := range map[Outcome]Reason{Done: EtcdDown, Failed: AppendFailed} {
			last, _ := Step(next, Event{Kind: Undone, Outcome: o})
			if last.Refused != why || (last.ArbiterAction == Swap) != (o == Done) {
				t.Errorf("%s: after the undo (%d) %s, the record is swapped %t", c.name, o, last.Refused, last.ArbiterAction == Swap)
			}
		}
	}
}

// A store may refuse writes for hours. The member still knows the record's claim as its own after
// any number of attempts to give it back, and knows its newest attempts, which may be applied late.
func TestGiveBackAfterRefusals(t *testing.T) {
	rec := recordOf(idA, "won")
	own := Own{RecordID: rec.ID, Generation: rec.Generation, Nonces: [4]string{"won", "old"}, Mark: 9}
	for _, want := range [][4]string{
		{"1", "1", "won", "old"}, {"2", "1", "1", "won"}, {"3", "1", "2", "won"}, {"4", "1", "3", "won"},
	} {
		own = own.With(rec, givenBack(rec, own, baseData(), Stamp{Nonce: want[0]}))
		if own.Nonces != want {
			t.Fatalf("the member remembers %q, want %q", own.Nonces, want)
		}
	}
}

// The record that gives a claim back has the whole note and the commit mark of before the claim,
// and no fork. The member keeps what it needs for another attempt.
func TestGivenBackRecord(t *testing.T) {
	d := baseData()
	whole := NoteWhole(baseRecord(), idA, idB, 80, Stamp{Now: 9})
	won := Claim(whole, d, "no leader", Stamp{Nonce: "won"})
	own := Own{}.With(whole, won)
	own.Applied = d.Applied
	back := givenBack(won, own, d, Stamp{Nonce: "back", Now: 9})
	same(t, "the record", back, edited(whole, func(r *arbiter.Record) {
		r.Generation, r.Survivor, r.History = won.Generation+1, won.Survivor, back.History
		r.Nonce, r.ClaimNonce, r.ClaimedAt = "back", "back", 9
		r.Reason = "given back: etcd did not start"
	}))
	same(t, "the memory", own.With(won, back), edited(own, func(o *Own) {
		o.Generation, o.Nonces = back.Generation, [4]string{"back", "back", "won"}
	}))
	whole.WholeGeneration = 0
	same(t, "the mark without a whole note", Own{}.With(whole, won).Mark, 0)
	same(t, "a copy's claim", takenBack(won, Stamp{}).Reason, "a copy of a's disk runs elsewhere")
}

// The wait before a claim is given back counts only while etcd has no process, and begins again
// when etcd answers.
func TestTimeWithoutEtcd(t *testing.T) {
	for o, want := range map[Obs]uint32{
		{Etcd: EtcdUnreachable}: 4, {Etcd: EtcdUnreachable, Running: true}: 3, {Etcd: EtcdNoLeader}: 0,
	} {
		s := representative(Leaderless)
		s.DownTicks = 3
		s, _ = Step(s, tickOf(o))
		same(t, "ticks without etcd", s.DownTicks, want)
	}
	for wait, want := range map[uint32]bool{1: true, 2: false} {
		s := after(Alone, func(s *State) {
			s.Obs, s.Rec.Confirmed, s.LastClaim.Mark = obsOf(EtcdUnreachable), arbiter.Position{}, 1
			s.DownTicks, s.LocalRetryBackoff = s.P.GiveBackAfter, wait
		}, Event{Kind: Tick})
		same(t, "the next attempt begins", s.Section == GiveBack, want)
	}
}

// A member that may not give its claim back still reports that etcd is down, and asks the other
// member whether it was removed (P12).
func TestRefusedGiveBackHoldsNothingUp(t *testing.T) {
	s := after(Alone, func(s *State) {
		s.Obs, s.Rec.Confirmed, s.LastClaim.Mark = obsOf(EtcdUnreachable), arbiter.Position{}, 1
		s.DownTicks, s.ListAge = s.P.GiveBackAfter, s.P.ListInterval
		s.Rec.Pause = true
	}, Event{Kind: Tick})
	same(t, "the reason", s.Why, EtcdDown)
	same(t, "the action", s.SiteAction, ListMembers)
}

// A claim that is sent again is no new attempt, and pushes no earlier nonce out (P1).
func TestRepeatedClaimKeepsTheNonces(t *testing.T) {
	rec := baseRecord()
	claim := Claim(rec, baseData(), "", Stamp{Nonce: "3"})
	own := Own{RecordID: rec.ID, Generation: claim.Generation, Nonces: [4]string{"3", "1", "2", "old"}}
	same(t, "the nonces", own.With(rec, claim).Nonces, own.Nonces)
}
