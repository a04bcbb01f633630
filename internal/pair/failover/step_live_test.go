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

// stalledLive has read its data beside an etcd that names a leader, and commits nothing.
func stalledLive(p Phase) State {
	s := liveIn(p)
	s.Candidate = 0
	s.Obs.Etcd, s.Obs.Leader, s.Obs.Stalled = EtcdHasLeader, idB, true
	return s
}

// Rules: P30.
func TestEtcdStepsDownOnlyForAClaimThatFollows(t *testing.T) {
	withoutLeader := func(s *State) { s.Obs.Etcd = EtcdNoLeader }
	vary(t, stalledLive(Deciding), afterData, []variant[ending]{
		{"a claim is allowed", unchanged, ends(Deciding, None, SendStepDown)},
		{"etcd has no leader, and a heartbeat would change that", withoutLeader,
			ends(Deciding, None, SendStepDown)},
		{"nor does the store take writes", func(s *State) { withoutLeader(s); s.SwapWhy = WriteFailed },
			ends(Claiming, None, Swap)},
		{"the pair works again", func(s *State) { s.Obs.Stalled = false }, ends(Leaderless, NoLeader)},
		{"it is paused", func(s *State) { s.Rec.Pause = true }, ends(Leaderless, Paused)},
		{"the other member has won", lostToB, ends(Leaderless, NamedOther)},
		{"the data allow no claim", func(s *State) { s.Data.TokenIndex = 0 },
			ends(Leaderless, LogCompacted)},
		{"a check bars the member", func(s *State) { s.Obs.BarringCheck = "disk" },
			ends(Leaderless, Barred)},
		{"the store loses writes", func(s *State) { s.SwapWhy = WriteFailed },
			ends(Leaderless, WriteFailed)},
	})

	s := stalledLive(Deciding)
	_, actions := replied(s, ReadData, Event{Outcome: Done, Data: s.Data, FreshID: idC})
	same(t, "the message", actions[0],
		Action{Kind: SendStepDown, For: ToStopForClaim, Term: s.Data.Term + 1, Candidate: idC})
}

// The claim that is sent again has to name the same term as the first one, which may still arrive.
func TestEtcdDoesNotStepDownAfterTheSwap(t *testing.T) {
	s := stalledLive(Claiming)
	s.StopVer = s.RecordVersion
	same(t, "the step", afterRead(s), ends(Leaderless, NoLeader))
}

func TestClaimIsSentAgainWithoutAStepDown(t *testing.T) {
	mayClaim := func(m *machine) bool { return m.mayClaimLive(ByToken) }
	same(t, "the answer", asking(mayClaim)(liveIn(Claiming)), true)
}

func TestUnreadableDataBesideALeader(t *testing.T) {
	unreadable := func(s *State) { s.Obs.Etcd, s.Data.Problem = EtcdHasLeader, DataUnreadable }
	same(t, "in a live claim", afterData(edited(liveIn(Deciding), unreadable)), ends(Leaderless, NoLeader))
	same(t, "under the locks", afterData(edited(representative(Deciding), unreadable)),
		ends(Releasing, DataUnreadable, Release))
}

func TestDataAreReadAgainAfterTheStepDown(t *testing.T) {
	s := stalledLive(Deciding)
	s.FreshRead = true
	next, actions := replied(s, SendStepDown, Event{Outcome: Done})
	same(t, "the step", endingOf(next, actions), ends(Deciding, None, ReadData))
	next.SiteAction, next.Data = NoAction, liveData()
	same(t, "the next one", afterData(next), ends(Claiming, None, Swap))

	next, actions = replied(s, SendStepDown, Event{Outcome: Failed})
	same(t, "if etcd does not save it", endingOf(next, actions), ends(Leaderless, NoLeader))
	same(t, "the fallback", next.Fallback, FallbackNotSaved)

	next, actions = replied(s, SendStepDown, Event{Outcome: Done, Raft: RaftState{Vote: idB}})
	same(t, "if the pair has elected in that term", endingOf(next, actions), ends(Leaderless, NoLeader))

	message := Action{Kind: SendStepDown, Term: 6}
	same(t, "a longer log is no answer", RaftState{Term: 5, Commit: 9}.Answers(message), false)
	same(t, "the term is one", RaftState{Term: 6}.Answers(message), true)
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

func TestHalfWrittenEntryOfALeaderIsNoReasonToRestart(t *testing.T) {
	s := stalledLive(Deciding)
	s.Data = Data{Problem: DataUnreadable}
	next, _ := dataRead(s)
	same(t, "the phase", next.Phase, Leaderless)
	same(t, "the fallback", next.Fallback, NoFallback)
}

// Otherwise each stall of a lossy link would cost an election, for a claim that fails again.
func TestRejectedClaimCountsAsAFailedWrite(t *testing.T) {
	s := liveIn(Claiming)
	s.ArbiterAction, s.Purpose = Swap, ForClaim
	next, _ := Step(s, Event{Kind: Swapped, Outcome: Failed, Why: RecordForbidden})
	same(t, "the store", next.SwapWhy, RecordForbidden)
}
