package failover

import (
	"testing"

	"twok/arbiter"
)

// liveIn is a phase of a live claim.
func liveIn(p Phase) State {
	s := representative(p)
	s.P.Live, s.Section, s.Locked = true, LiveClaim, false
	s.Data, s.Candidate = baseData(), idC
	s.Obs.Voters = Voters{Count: 2, IDs: [2]uint64{idA, idB}}
	return s
}

func dueLiveClaim() State {
	s := representative(Leaderless)
	s.P.Live, s.NoLeader = true, 20
	s.Obs.LiveTested = true
	s.Obs.Voters = Voters{Count: 2, IDs: [2]uint64{idA, idB}}
	return s
}

func TestLiveClaimKeepsTheSiteSlotFree(t *testing.T) {
	base := dueLiveClaim()
	base.ListAge = base.P.ListInterval
	base.Obs.PeerReachable = true
	vary(t, base, afterTick, []variant[ending]{
		{"when it begins", unchanged, ends(Deciding, None, ReadRecord)},
		{"while it waits for the arbiter", func(s *State) { s.ArbiterAction = ReadRecord },
			ends(Leaderless, NoLeader)},
	})
}

// An etcd that still names a leader ignores a request for its vote.
func TestLiveClaimWaitsForEtcdToLoseItsLeader(t *testing.T) {
	type begun struct {
		live     bool
		phase    Phase
		fallback Fallback
	}
	begin := func(m *machine) begun {
		live := m.beginLive()
		return begun{live, m.s.Phase, m.s.Fallback}
	}
	base := dueLiveClaim()
	base.Obs.Etcd = EtcdHasLeader
	limit := base.P.ClaimAfter + base.P.HeadStart + 2*base.P.ElectionTimeout
	vary(t, base, asking(begin), []variant[begun]{
		{"within the grace", func(s *State) { s.Downtime = limit - 1 }, begun{true, Leaderless, NoFallback}},
		{"after it", func(s *State) { s.Downtime = limit }, begun{false, Leaderless, FallbackSilent}},
	})
}

func TestLiveClaimYieldsToALeader(t *testing.T) {
	yields := ends(Leaderless, NoLeader)
	led := func(s *State) { s.Obs.Etcd = EtcdHasLeader }
	same(t, "before the swap", afterData(edited(liveIn(Deciding), led)), yields)

	claiming := edited(liveIn(Claiming), led)
	claiming.Rec = recordOf(idA, "mine")
	same(t, "after the swap", afterRead(claiming), yields)

	next, actions := replied(edited(liveIn(Appending), led), SendVote, Event{Outcome: Failed})
	same(t, "after a message", endingOf(next, actions), yields)
	same(t, "the fallback", next.Fallback, FallbackNotSaved)
}

func TestLiveClaimIsFinishedByARestart(t *testing.T) {
	notSaved := func(s State) ending { return endingOf(replied(s, SendVote, Event{Outcome: Failed})) }
	vary(t, liveIn(Appending), notSaved, []variant[ending]{
		{"etcd has not saved a message", unchanged, ends(Stopping, None, Stop)},
		{"it must not start again", func(s *State) { s.Obs.Unsafe = true }, ends(Leaderless, EtcdUnsafe)},
		{"the reply comes in a later phase", func(s *State) { s.Phase = Rechecking }, ends(Rechecking, None)},
		{"it comes in a later claim", func(s *State) { s.Section = RestartClaim }, ends(Appending, None)},
	})
}

func TestForcedClaimReportsItsRestart(t *testing.T) {
	s := representative(Deciding)
	orderFor(&s, idA)
	s.P.Live, s.Data = true, baseData()
	next, _ := dataRead(s)
	same(t, "the fallback", next.Fallback, FallbackForced)
}

func TestOverriddenLiveClaimIsForgotten(t *testing.T) {
	next, actions := reread(edited(liveIn(Rechecking), lostToB))
	same(t, "the step", endingOf(next, actions), ends(Fenced, Overridden, Stop))
	same(t, "the data", next.Data, Data{})
	same(t, "the candidate", next.Candidate, 0)
}

func TestPauseAfterALiveClaim(t *testing.T) {
	stopWait := func(s State) uint32 {
		saved := RaftState{Commit: 101, Last: arbiter.Position{Index: 101, Term: 6}}
		next, _ := replied(s, SendCommit, Event{Outcome: Done, Raft: saved})
		return next.StopWait
	}
	vary(t, liveIn(Appending), stopWait, []variant[uint32]{
		{"an eighth of min-run", func(s *State) { s.P.MinRun = 56 }, 7},
		{"one tick at least", func(s *State) { s.P.MinRun = 0 }, 1},
	})
}
