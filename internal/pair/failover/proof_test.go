package failover

import (
	"testing"

	"twok/arbiter"
)

// A survivor claims again before the pair has a token, although its first claim has left the log.
func TestClaimFromTheConfirmation(t *testing.T) {
	rec, d := recordOf(idA, "mine"), baseData()
	d.First, d.Snap, d.Applied, d.Commit = 5000, 5500, 6000, 6000
	d.Last, d.Term, d.TokenIndex = arbiter.Position{Index: 6000, Term: 6}, 6, 0
	d.Confs = FoldConfs(idA, pairOf(idA, idC), []uint64{idB}, nil)
	for confirmed, want := range map[uint64]Reason{4998: LogCompacted, 4999: None} {
		rec.Confirmed.Index = confirmed
		_, why := Eligible(rec, d, 0)
		same(t, "the refusal", why, want)
	}
}

// A confirmation is made only while there is no other voter, and again when the WAL has grown.
func TestConfirmationIsProof(t *testing.T) {
	for voters, want := range map[uint8]ActionKind{1: Swap, 2: NoAction} {
		s := after(Alone, func(s *State) { s.SiteAction, s.Obs.Segment = Sample, 7 },
			Event{Kind: Sampled, Outcome: Done, Position: arbiter.Position{Index: 500, Term: 6},
				Voters: Voters{Count: voters}})
		same(t, "the confirmation", s.ArbiterAction, want)
		same(t, "its segment is noted", s.ProofSegment == 7, want == Swap)
	}
	for segment, want := range map[uint64]ActionKind{8: NoAction, 9: Sample} {
		s := representative(Alone)
		s.P.TokenMaxSegments, s.ProofSegment, s.Obs.Segment = 2, 7, segment
		s.NoteAge, s.ArbiterAction = 0, ReadRecord
		s, _ = Step(s, Event{Kind: RecordRead, Outcome: Done, Status: Readable, Record: s.Rec})
		same(t, "the renewal", s.SiteAction, want)
	}
}

// A token for other voters in the same generation needs a record that no cache has served.
func TestTokenForOtherVoters(t *testing.T) {
	for name, c := range map[string]struct {
		reply   Outcome
		changed bool
		want    ActionKind
	}{
		"the present record":          {Done, true, WriteToken},
		"a cache":                     {Conflict, false, NoAction},
		"a cache with another record": {Conflict, true, NoAction},
		"a write that is swallowed":   {Done, false, NoAction},
	} {
		s := after(Leading, func(s *State) {
			s.DiscardedAt, s.Obs.Token.Members[1] = s.Rec.Generation, idC
		}, Event{Kind: Tick})
		read := Event{Kind: RecordRead, Outcome: Done, Status: Readable, Record: s.Rec,
			Version: s.RecordVersion}
		s, _ = Step(s, read)
		same(t, name+": before the write", s.SiteAction, NoAction)
		s, _ = Step(s, Event{Kind: Swapped, Outcome: c.reply})
		if c.changed {
			read.Version = arbiter.At("next")
		}
		s, _ = Step(s, read)
		same(t, name, s.SiteAction, c.want)
		same(t, name+": it waits", s.EtcdWriteBackoff > 0, !c.changed)
	}
}

// A leader whose log is exposed is not armed, writes no token, and tells the other member.
func TestExposedLogIsNotVouchedFor(t *testing.T) {
	s := after(Leading, func(s *State) { s.Obs.Raft, s.Obs.Token.Generation = RaftExposed, 2 }, Event{Kind: Tick})
	same(t, "the reason", s.Why, SnapshotDue)
	same(t, "the note", s.Purpose, ForRaftNote)
	same(t, "what it vouches for", s.RaftPast, PastWrong)
}
