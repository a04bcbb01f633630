package failover

import (
	"testing"

	"twok/arbiter"
)

// Rules: P3.
func TestMoveGoesOn(t *testing.T) {
	pair := Move{Cluster: clusterID, Above: 3}
	alone := Move{clusterID, 3, arbiter.Member{ID: idA, Name: "a"}, arbiter.Position{Index: 9, Term: 2}}
	later := Move{Cluster: clusterID, Above: 4}
	st := Stamp{"n", 1}
	for _, m := range []Move{pair, alone} {
		rec := m.Record("new", st)
		for _, next := range []Move{pair, alone, later} {
			if next.Fits(rec) != (next == m) {
				t.Errorf("%+v after %+v: %v", next, m, next.Fits(rec))
			}
		}
		if got := m.TokenGeneration(rec); got != 4 {
			t.Errorf("%+v: a token of generation %d", m, got)
		}
		for _, used := range []arbiter.Record{NoteWhole(rec, idA, idB, 9, st), Confirm(rec, alone.Applied, st),
			Claim(rec, baseData(), "no leader", st), Force(rec, alone.Survivor, "x", "forced", st)} {
			if !WasUsed(used) || m.Fits(used) {
				t.Errorf("a used record may be taken over: %+v", used)
			}
		}
	}
}

// overriddenA is a survivor with the token of generation 3, who finds b's claim of generation 4.
func overriddenA() State {
	var s State
	s.Phase = Fenced
	s.Obs = Obs{Member: idA, Cluster: clusterID}
	s.TokenKnown = true
	s.Tok = Token{Present: true, RecordID: "rec", Generation: 3, Cluster: clusterID}
	s.RecStatus = Readable
	s.Rec = arbiter.Record{ID: "rec", ClusterID: clusterID, Generation: 4, Survivor: arbiter.Member{ID: idB}}
	s.Rec.History[0] = arbiter.HistoryEntry{First: 4, Last: 4, Survivor: idB}
	return s
}

// Rules: P16, P36.
func TestLosesWrites(t *testing.T) {
	forced := func(last, survivor uint64) func(*State) {
		return func(s *State) { s.Rec.History[1] = arbiter.HistoryEntry{Last: last, Survivor: survivor, Forced: true} }
	}
	for name, c := range map[string]struct {
		before Phase
		change func(*State)
		want   uint64
	}{
		"a running survivor":      {Alone, func(*State) {}, idA},
		"a stopped one":           {Deciding, func(s *State) { s.Data.NeedsNobody = true }, idA},
		"an ordinary loser":       {Lost, func(*State) {}, 0},
		"not fenced":              {Alone, func(s *State) { s.Phase = Following }, 0},
		"forced":                  {Alone, forced(4, idB), 0},
		"forced before the token": {Alone, forced(3, idB), idA},
		"its own forced claim":    {Alone, forced(4, idA), idA},
		"named itself":            {Alone, func(s *State) { s.Rec.Survivor.ID = idA }, 0},
		"nobody named":            {Alone, func(s *State) { s.Rec.Survivor.ID = 0 }, 0},
		"left alone by hand":      {Alone, func(s *State) { s.Tok.Generation = 4 }, 0},
		"founded":                 {Alone, func(s *State) { s.Tok.Present = false }, 0},
		"a bad token":             {Alone, func(s *State) { s.Tok.Bad = true }, 0},
		"an old record":           {Alone, func(s *State) { s.HighestGeneration = 5 }, 0},
		"another cluster":         {Alone, func(s *State) { s.Rec.ClusterID++ }, 0},
		"left out of a move":      {Alone, func(s *State) { s.Rec.ID = "new" }, idA},
		"a restored token":        {Alone, func(s *State) { s.Rec.ID, s.Tok.Cluster = "new", 1 }, 0},
		"the rejoin has just replaced a restored cluster": {Preparing, func(s *State) {
			s.Phase = Preparing
			s.Data = Data{Member: 0x77, NeedsNobody: true}
		}, 0},
		"a stopped one whose etcd has never answered": {Deciding, func(s *State) {
			s.Obs.Member = 0
			s.Data = Data{Member: idA, NeedsNobody: true}
		}, idA},
		"one whose rejoin is the first to read its data": {Preparing, func(s *State) {
			s.Phase = Preparing
			s.Data = Data{Member: idA, NeedsNobody: true}
		}, idA},
		"the survivor reads its own data": {Deciding, func(s *State) {
			s.Phase, s.Rec.Survivor.ID = Deciding, idA
			s.Data = Data{Member: idA, NeedsNobody: true, Writes: Writes{Newest: arbiter.Position{Index: 9}}}
		}, 0},
		"an interrupted move": {Alone, func(s *State) { s.Rec.ID, s.Rec.Reason = "new", reboundReason }, 0},
	} {
		s := overriddenA()
		if c.change(&s); s.LosesWrites(c.before) != c.want {
			t.Errorf("%s: %x", name, s.LosesWrites(c.before))
		}
	}
}

func TestRecordLost(t *testing.T) {
	for status, want := range map[RecordStatus]Reason{Absent: RecordAbsent, Empty: RecordGarbage,
		Garbage: RecordGarbage, Readable: RecordOld, Unavailable: None} {
		s := overriddenA()
		if s.RecordLost() != None {
			t.Fatal("a current record is lost")
		}
		s.RecStatus, s.HighestGeneration = status, 5
		blank, unbound := s, s
		blank.Obs.Blank, unbound.Tok.Present = true, false
		if s.RecordLost() != want || blank.RecordLost() != None || unbound.RecordLost() != None {
			t.Errorf("%v: %v, %v, %v", want, s.RecordLost(), blank.RecordLost(), unbound.RecordLost())
		}
	}
}

// The other member is lost while the token of a move is in this one's log, and not applied.
func TestOrderEndsAMove(t *testing.T) {
	d, st := baseData(), Stamp{"n", 1}
	order := Force(Remade("new", clusterID, 9, st), arbiter.Member{ID: idA}, "x", "forced", st)
	if _, why := Eligible(order, d, 0); why != RecordElsewhere || order.Generation != 42 {
		t.Errorf("without that token: %v, generation %d", why, order.Generation)
	}
	d.Tail.AddWrite("new", 9)
	if ground, why := Eligible(order, d, 0); ground != ByForce {
		t.Error(why)
	}
}

// Nobody claims by a retired record, and it stops a member that was left out of the move.
func TestRetired(t *testing.T) {
	st, d := Stamp{"n", 1}, baseData()
	alone := Move{Cluster: clusterID, Above: 4, Survivor: arbiter.Member{ID: idB}, Applied: d.Last}
	for _, move := range []Move{alone, {Cluster: clusterID, Above: 3}} {
		rec := Retired(Pause(move.Record("new", st), 0, "", st), "gone", st)
		if _, err := arbiter.Encode(rec); err != nil || !IsRetired(rec) || rec.Pause {
			t.Fatalf("%+v: %v", rec, err)
		}
		same(t, "it stops the other member", Supersedes(&rec, d.Token, idA), move == alone)
		for _, r := range []arbiter.Record{rec, Force(rec, arbiter.Member{ID: idA}, "x", "", st)} {
			if ground, _ := Eligible(r, d, 0); ground != NoGround {
				t.Errorf("a claim by %+v", r)
			}
		}
	}
}

// A restore on one member brings the token along. Only a record for that very member excuses it.
func TestRestoredMemberIsFounded(t *testing.T) {
	for name, c := range map[string]struct {
		edit func(*State)
		want Phase
	}{
		"the other member is named": {func(s *State) { s.Rec = recordOf(idB, "theirs") }, Fenced},
		"the pair was whole":        {func(s *State) { s.Rec, s.HighestGeneration = NoteWhole(baseRecord(), idA, idB, 9, Stamp{}), 0 }, Fenced},
		"named by another record":   {func(s *State) { s.Rec.ID = "other" }, Fenced},
		"it was moved":              {func(*State) {}, Alone},
	} {
		s := after(Alone, func(s *State) { s.Obs.Founded = true; c.edit(s) }, Event{Kind: Tick})
		same(t, name, s.Phase, c.want)
		same(t, name, s.Why == Founded, c.want == Fenced)
	}
}

func TestNoPromotionByAFormerRecord(t *testing.T) {
	s := representative(CatchingUp)
	s.SiteAction = Compare
	compared := Event{Kind: Compared, Outcome: Done, Equal: true,
		Token: Token{Present: true, RecordID: s.Rec.ID}}
	next, _ := Step(s, compared)
	same(t, "by the survivor's record", next.Phase, Promoting)
	compared.Token.RecordID = "new"
	next, _ = Step(s, compared)
	same(t, "by another one", next.Why, RecordElsewhere)
	same(t, "the next action", next.SiteAction, ListMembers)
	same(t, "the wait", next.JoinWait, s.P.MinRun/4)
}

// Every token differs from a record that an agent has not read, which does not show a move.
func TestNoMoveIsReportedWithoutTheRecord(t *testing.T) {
	s := representative(CatchingUp)
	token := Token{Present: true, RecordID: s.Rec.ID, Generation: s.Rec.Generation}
	s.Rec = arbiter.Record{}
	s.RecStatus = Unread
	compared := Event{Kind: Compared, Outcome: Failed, Token: token}
	s, _ = Step(s, Event{Kind: Tick, Obs: s.Obs})
	s, _ = Step(s, compared)
	same(t, "a move before the first read", s.Why == RecordElsewhere, false)
	s, _ = Step(s, Event{Kind: RecordRead, Outcome: Done, Status: Unavailable})
	s, _ = Step(s, Event{Kind: Tick, Obs: s.Obs})
	same(t, "without a wait", s.SiteAction, Compare)
	s, _ = Step(s, compared)
	same(t, "after a failed read", s.Why, RecordUnavailable)
}

// A retired record has an ID of its own, and lets a member that was left out rejoin, although the
// survivor will never confirm in it. Every release knows it by the same text.
func TestRetiredRecord(t *testing.T) {
	move := Move{Cluster: clusterID, Above: 4, Survivor: arbiter.Member{ID: idB}, Applied: baseData().Last}
	present := move.Record("new", Stamp{})
	rec := Retired(present, "gone", Stamp{})
	same(t, "the ID", rec.ID, "gone")
	same(t, "it is confirmed", isConfirmed(&rec), true)
	same(t, "the present record is retired", IsRetired(present), false)
	same(t, "one of another release is",
		IsRetired(arbiter.Record{Reason: "the pair has moved to another record"}), true)
}

// An interrupted move supersedes no token of the former record. One of the new record shows that
// the move was completed.
func TestUnusedRecordSupersedesOnlyItsOwnTokens(t *testing.T) {
	move := Move{Cluster: clusterID, Above: 3, Survivor: arbiter.Member{ID: idB}, Applied: baseData().Last}
	rec := move.Record("new", Stamp{})
	token := baseData().Token
	same(t, "the former record's", Supersedes(&rec, token, idA), false)
	token.RecordID, token.Generation = rec.ID, move.TokenGeneration(rec)
	same(t, "its own", Supersedes(&rec, token, idA), true)
}

// An agent that starts after the loss has never read the record that its token names.
func TestRecordLostBeforeTheFirstRead(t *testing.T) {
	s := overriddenA()
	s.Rec, s.RecStatus = arbiter.Record{}, Absent
	same(t, "the reason", s.RecordLost(), RecordAbsent)
}

// Rules: P3, P37.
func TestRecordOfAnotherPair(t *testing.T) {
	for name, c := range map[string]struct {
		edit      func(s *State)
		useless   Reason
		forgotten bool
	}{
		"its own":           {func(*State) {}, None, false},
		"no response":       {func(s *State) { s.RecStatus = Unavailable }, RecordUnavailable, false},
		"none":              {func(s *State) { s.RecStatus = Absent }, RecordAbsent, true},
		"another cluster's": {func(s *State) { s.Obs.Cluster++ }, RecordForeign, true},
		"another ID":        {func(s *State) { s.Rec.ID = "other" }, RecordElsewhere, true},
		"none, and no token": {func(s *State) {
			s.RecStatus = Absent
			s.Tok = Token{}
		}, RecordAbsent, false},
	} {
		d := baseData()
		s := State{View: View{RecStatus: Readable, Rec: baseRecord(), Tok: d.Token, TokenKnown: true,
			Obs: Obs{Member: d.Member, Cluster: d.Cluster}}}
		c.edit(&s)
		same(t, name, s.RecordUseless(), c.useless)
		same(t, name+", forgotten", s.IsForgotten(), c.forgotten)
	}
}

// Rules: P3.
func TestSingleMember(t *testing.T) {
	for name, c := range map[string]struct {
		edit func(s *State)
		want bool
	}{
		"there is no record": {func(*State) {}, true},
		"a join has made one": {func(s *State) {
			s.RecStatus = Readable
			s.Rec.Survivor.ID = s.Obs.Member
		}, true},
		"the store does not answer":   {func(s *State) { s.RecStatus = Unavailable }, false},
		"its etcd cannot be seen":     {func(s *State) { s.Obs.Etcd = EtcdUnobservable }, false},
		"it has been in a pair":       {func(s *State) { s.Tok = baseData().Token }, false},
		"its token is not read yet":   {func(s *State) { s.TokenKnown = false }, false},
		"a new pair, without a token": {func(s *State) { s.Phase = Leading }, false},
	} {
		s := State{Phase: Alone, View: View{TokenKnown: true, RecStatus: Absent, Obs: Obs{Member: 1}}}
		c.edit(&s)
		same(t, name, s.IsSingle(), c.want)
	}
}

func TestFirstTokenNamesNoOtherMember(t *testing.T) {
	token := Token{Present: true, Members: WithNobody(idA)}
	same(t, "the member", token.Members[0], idA)
	same(t, "it names the learner", token.Other(idB) != 0, false)
}

// The record of a first join names the member as a claim would, and its history shows no failover.
func TestJoinInHistory(t *testing.T) {
	move := Move{Cluster: clusterID, Survivor: arbiter.Member{ID: idA}, Applied: baseData().Last}
	first := move.FirstRecord("rec", Stamp{})
	same(t, "the survivor", first.Survivor.ID, idA)
	same(t, "the last failover", LastFailover(first), arbiter.HistoryEntry{})
	same(t, "the text that every release reads", first.History[0].By, "twok pair join")
	for name, c := range map[string]struct {
		rec  arbiter.Record
		want bool
	}{
		"the first record":         {first, true},
		"a move":                   {move.Record("rec", Stamp{}), false},
		"a takeover extends it":    {Claim(first, baseData(), "", Stamp{}), false},
		"an order under that name": {Force(first, move.Survivor, byJoin, "", Stamp{}), false},
	} {
		newest, _ := c.rec.Newest()
		same(t, name, IsJoin(newest), c.want)
	}
}
