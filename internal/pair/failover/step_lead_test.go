package failover

import "testing"

// Both agents write after their read, so the follower's must not keep in step with the leader's.
func TestFollowerPollsALittleEarlier(t *testing.T) {
	base := representative(Leading)
	base.P.RecordIdle = 3600
	at := func(p Phase, age uint32) func(*State) {
		return func(s *State) { s.Phase, s.RecordAge = p, age }
	}
	vary(t, base, emitting((*machine).pollInPair), []variant[ActionKind]{
		{"the follower, early", at(Following, 3539), NoAction},
		{"the follower", at(Following, 3540), ReadRecord},
		{"the leader, early", at(Leading, 3599), NoAction},
		{"the leader", at(Leading, 3600), ReadRecord},
	})
}

func TestOnlyTheNamedMemberKeepsCheckingForACopy(t *testing.T) {
	base := representative(Leading)
	base.Rec = recordOf(idA, "copy")
	base.Lacks = Clone
	base.RecordAge = 0
	vary(t, base, afterTick, []variant[ending]{
		{"the record names it", unchanged, ends(Leading, Clone, Sample)},
		{"it names the other member", lostToB, ends(Leading, Clone)},
	})
}

func TestRecordOfAnotherClusterSupersedesNothing(t *testing.T) {
	base := representative(Leading)
	lostToB(&base)
	vary(t, base, asking((*machine).fenceIfSuperseded), []variant[bool]{
		{"the same cluster", unchanged, true},
		{"another one", func(s *State) { s.Rec.ClusterID++ }, false},
	})
}

func TestTokenIsRenewedForARefusedClaim(t *testing.T) {
	base := representative(Leading)
	base.P.TokenRenewAfter = 6
	base.TokenAt = base.Obs.Commit
	base.TokenAge = base.P.ListInterval
	base.Obs.Ineligible = LogCompacted
	vary(t, base, emitting((*machine).renewToken), []variant[ActionKind]{
		{"in an idle pair", unchanged, ReadRecord},
		{"just after a renewal", func(s *State) { s.TokenAge-- }, NoAction},
		{"beside a learner", func(s *State) { s.Obs.Voters.Learners = 1 }, NoAction},
		{"while the token cannot be read", func(s *State) { s.Obs.TokenRead = false }, NoAction},
	})
}

func TestTokenStaysStaleDuringAPause(t *testing.T) {
	s := representative(Leading)
	s.Rec.Pause = true
	s.TokenStale = true
	s.NoteAge = s.P.ConfirmInterval
	next, actions := reread(s)
	same(t, "the purpose", sole(t, actions).Purpose, ForMark)
	same(t, "stale", next.TokenStale, true)
}
