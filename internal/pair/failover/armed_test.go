package failover

import (
	"slices"
	"testing"
)

// Rules: P35.
func TestRehearse(t *testing.T) {
	shown := obsOf(EtcdHasLeader)
	for _, c := range []struct {
		name string
		edit func(*Data)
		want Reason
	}{
		{"a whole pair", func(*Data) {}, None},
		{"the database lacks the token so far", func(d *Data) { d.Token.Generation-- }, DataUnchecked},
		{"or the new voter", func(d *Data) { d.Confs.Applied.IDs[1] = idC }, DataUnchecked},
		{"or only a renewal", func(d *Data) { d.Token.Term, d.Token.EntryTerm = 4, 4 }, None},
		{"the token's entry is gone", func(d *Data) { d.TokenIndex = 0 }, LogCompacted},
		{"the WAL is damaged", func(d *Data) { *d = Data{Problem: DataUnreadable} }, DataUnreadable},
	} {
		// Neither a pause nor this member's name in the record hides an answer.
		rec := baseRecord()
		rec.Pause = true
		rec.Survivor.ID = idA
		rec.Fork.Index = 1
		same(t, c.name, Rehearse(rec, edited(baseData(), c.edit), &shown), c.want)
	}
}

// A member whose claim would be refused is not armed. If a renewal of the token helps either member,
// the leader's agent makes one, although nothing else was written.
//
// Rules: P5, P35.
func TestRefusalDisarmsAndRenews(t *testing.T) {
	for _, c := range []struct {
		own, other Reason
		renews     bool
	}{
		{None, None, false},
		{ThirdVoterSince, None, true},
		{None, LogCompacted, true},
		{TokenLate, None, true},
		{DataUnreadable, DataUnchecked, false},
	} {
		s := representative(Leading)
		s.P.TokenRenewAfter, s.P.TokenMinEntries = 60, 16
		s.TokenAt, s.TokenAge = s.Obs.Commit, 10
		s.Obs.Ineligible, s.Obs.PeerWhy = c.own, c.other
		s.ArbiterAction = ReadRecord
		s, acts := Step(s, Event{Kind: RecordRead, Status: Readable, Record: s.Rec, Version: s.RecordVersion})
		writes := slices.ContainsFunc(acts, func(a Action) bool { return a.Kind == WriteToken })
		if armed, why := s.Armed(); armed != (c.own == None) || why != c.own || writes != c.renews {
			t.Errorf("%+v: armed %t (%s), %v", c, armed, why, acts)
		}
	}
}

// A learner whose etcd keeps exiting is removed, and then begins from an empty log. That happens
// once, and not while the rejoin is forbidden.
//
// Rules: P13.
func TestLearnerBeginsAnew(t *testing.T) {
	listed := func(edit func(*State)) (State, []Action) {
		s := representative(CatchingUp)
		s.Obs.CrashLoops = true
		s.Obs.Etcd = EtcdUnreachable
		s.SiteAction = ListMembers
		edit(&s)
		list := edited(joinable(), func(l *List) { l.Self = ListedLearner })
		return Step(s, Event{Kind: Listed, Outcome: Done, List: list})
	}
	s, acts := listed(func(*State) {})
	same(t, "removed", slices.Contains(acts, Action{Kind: RemoveLearner, ID: idC}), true)
	for name, edit := range map[string]func(*State){
		"its etcd runs":       func(s *State) { s.Obs.CrashLoops = false },
		"it has recovered":    func(s *State) { s.Obs.Etcd = EtcdHasLeader },
		"it has begun anew":   func(s *State) { s.OldData = SetAside },
		"the pair is paused":  func(s *State) { s.Rec.Pause = true },
		"the call has failed": func(s *State) { s.JoinWait = 1 },
	} {
		_, acts := listed(edit)
		same(t, name, len(acts), 0)
	}

	preparing := representative(Preparing)
	preparing.OldData = s.OldData
	preparing.SiteAction = ReadData
	preparing, acts = Step(preparing, Event{Kind: DataRead, Outcome: Done, Data: baseData()})
	same(t, "the log is kept", acts[0].Keep, false)
	same(t, "because", acts[0].Why, StartFailed)
	preparing, _ = Step(preparing, Event{Kind: Rewritten, Outcome: Done})
	same(t, "afterwards", preparing.OldData, SetAside)
}

func TestRehearseNeedsTheTokenAndThePair(t *testing.T) {
	shown := obsOf(EtcdHasLeader)
	ground, _ := Eligible(namedRecord(), baseData(), 0)
	same(t, "the claim", ground, ByName)
	same(t, "its rehearsal", Rehearse(namedRecord(), baseData(), &shown), TokenGeneration)
	three := edited(baseData(), func(d *Data) { d.Confs.Applied.Count = 3 })
	same(t, "a third voter in the database", Rehearse(baseRecord(), three, &shown), DataUnchecked)
	same(t, "without terms", Token{Generation: 3, Term: 5, EntryTerm: 6}.WithoutTerms(), Token{Generation: 3})
}

// The follower has stored a claim and dropped it, so the leader's token allows no takeover.
//
// Rules: P14.
func TestLeaderReadsRecordWhenPeerAwaitsToken(t *testing.T) {
	for why, reads := range map[Reason]bool{None: false, TokenPending: true} {
		s := representative(Leading)
		s.P.RecordBusy, s.P.RecordIdle, s.P.ConfirmInterval = 1, 600, 600
		s.RecordAge = 1
		obs := s.Obs
		obs.PeerWhy = why
		s, _ = Step(s, Event{Kind: Tick, Ticks: 1, Obs: obs})
		same(t, "a read after "+why.String(), s.ArbiterAction == ReadRecord, reads)
	}
}
