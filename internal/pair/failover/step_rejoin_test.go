package failover

import (
	"math"
	"testing"

	"twok/arbiter"
)

func TestInvitedSiteTakesItsLearner(t *testing.T) {
	base := representative(Leaderless)
	base.Obs.Blank, base.Obs.JoinsExisting = true, true
	base.List = joinable()
	base.List.Leftover, base.List.Unstarted = idC, true
	next, _ := ticked(base)
	same(t, "the phase", next.Phase, Lost)

	base.LossAge = 0
	next, actions := relisted(base)
	same(t, "the step", endingOf(next, actions), ends(Preparing, None, Stop))
	same(t, "the ID", next.NewID, idC)
	same(t, "the age that ends a hold-down", next.LossAge, base.P.HoldWindow)
}

func TestLearnerThatWasNotPromotedCatchesUpAgain(t *testing.T) {
	s := representative(Leaderless)
	s.Promotion = Promoted
	s.List = joinable()
	s.List.Self = ListedLearner
	next, _ := relisted(s)
	same(t, "the promotion", next.Promotion, NotCompared)
}

func TestCrashingLearnerBeginsAnew(t *testing.T) {
	base := representative(CatchingUp)
	base.Obs.Etcd, base.Obs.CrashLoops = EtcdUnreachable, true
	base.List.Self = ListedLearner
	same(t, "the step", afterList(base), ends(Joining, StartFailed, RemoveLearner))
	vary(t, base, asking((*machine).mustBeginAnew), []variant[bool]{
		{"while it catches up", unchanged, true},
		{"before that", func(s *State) { s.Phase = Lost }, false},
		{"its agent has made the record's forced claim", func(s *State) {
			s.Rec.Forced = true
			s.LastClaim = Own{RecordID: s.Rec.ID, Nonces: [4]string{s.Rec.ClaimNonce}}
		}, false},
		{"it could not rejoin", func(s *State) { s.List.Stranger = idA }, false},
	})
}

// The other site may have founded a cluster on an empty disk (P12, P23).
func TestListOfAnotherCluster(t *testing.T) {
	type seen struct {
		phase   Phase
		removal Removal
	}
	list := func(s State) seen {
		next, _ := relisted(s)
		return seen{next.Phase, next.Removal}
	}
	base := representative(Leaderless)
	base.List = joinable()
	base.List.Cluster++
	vary(t, base, list, []variant[seen]{
		{"it is no loss", unchanged, seen{Leaderless, NotRemoved}},
		{"it ends a removal without a claim", func(s *State) { s.Removal = RemovalListed }, seen{Leaderless, NotRemoved}},
		{"this site has founded the other cluster", func(s *State) {
			lostToB(s)
			foundedAnew(s)
			s.Rec.ClusterID, s.Rec.Peers = s.List.Cluster, "http://a"
			s.Obs.LocalPeerURL = "http://a"
		}, seen{Joining, RemovalListed}},
	})
}

func TestWaitingReason(t *testing.T) {
	base := representative(Fenced)
	vary(t, base, asking((*machine).waitingReason), []variant[Reason]{
		{"a fenced loser", unchanged, Overridden},
		{"a new cluster that is fenced", foundedAnew, Founded},
		{"one that is not", func(s *State) { foundedAnew(s); s.Fence = Fence{} }, NamedOther},
	})
}

func TestRejoinWaitsForEtcd(t *testing.T) {
	mayLeadAlone := func(s *State) { s.Tok.Generation-- }
	fenced := func(s *State) { s.Phase, s.Locked, s.Fence.Why = Fenced, true, StoppedOnLoss }
	fence := func(s State) Reason {
		next, _ := relisted(s)
		return next.Fence.Why
	}
	stopped := representative(Lost)
	stopped.Obs.StartState = StartStopped
	vary(t, stopped, afterList, []variant[ending]{
		{"a stopped etcd is left alone", unchanged, ends(Lost, EtcdDown)},
		{"also after a call at the survivor", func(s *State) { s.Phase = Joining }, ends(Lost, EtcdDown)},
		{"not if it could lead alone", mayLeadAlone, ends(Fenced, EtcdDown, Stop)},
	})
	fences := []variant[Reason]{
		{"a stopped etcd is not fenced", unchanged, None},
		{"one that could lead alone is", mayLeadAlone, Overridden},
		{"a fence keeps its reason", func(s *State) { mayLeadAlone(s); fenced(s) }, StoppedOnLoss},
	}
	vary(t, stopped, fence, fences)

	stopped.Rec.Drain = true
	vary(t, stopped, fence, fences)
}

func TestRefusedRejoinNamesItsCause(t *testing.T) {
	s := representative(Lost)
	s.Rec.Pause, s.RecStatus = true, Unavailable
	same(t, "a pause, although the last read has failed", afterList(s), ends(Lost, Paused))
}

func TestRejoinLeavesAnUnsupportedEtcdAlone(t *testing.T) {
	joining := representative(Joining)
	joining.Obs.Unsupported = true
	next, actions := replied(joining, AddLearner, Event{Outcome: Done, ID: idC})
	same(t, "the step", endingOf(next, actions), ends(Joining, None, ListMembers))
	same(t, "the new ID", next.NewID, 0)

	preparing := representative(Preparing)
	preparing.Obs.Unsupported, preparing.Data = true, baseData()
	same(t, "under the locks", afterData(preparing), ends(Preparing, Barred, Release))
}

func TestHoldDownDoesNotOverflow(t *testing.T) {
	for _, first := range []uint32{1, 1 << 31} {
		p := Params{HoldFirst: first, HoldMax: math.MaxUint32}
		same(t, "the hold-down", p.holdDown(math.MaxUint8), math.MaxUint32)
	}
}

func TestWhyALogIsSetAside(t *testing.T) {
	base := representative(Preparing)
	base.Data = baseData()
	claimedAfterDrain := func(s *State) {
		survivor := arbiter.Member{ID: idB}
		s.Rec = baseRecord()
		s.Rec.Leaving = idA
		s.Rec = DrainClaim(s.Rec, survivor, arbiter.Position{Index: 94, Term: 5}, Stamp{})
		s.Rec = Claim(s.Rec, Data{Member: idB, Term: 5, Last: arbiter.Position{Index: 120, Term: 5}}, "", Stamp{})
	}
	vary(t, base, func(s State) Reason { return s.whySetAside() }, []variant[Reason]{
		{"it is kept", unchanged, None},
		{"also at the site of a new cluster", foundedAnew, None},
		{"it is that of a new cluster", func(s *State) { foundedAnew(s); s.Data.Token = Token{} }, Founded},
		{"it has gone past a drain", claimedAfterDrain, Drained},
		{"it holds its removal by a drain", func(s *State) { claimedAfterDrain(s); s.Data.Confs.AnyAlone = true }, Drained},
	})
}

// Only the survivor's token can show that the two agents use different records.
func TestComparisonBeforeTheRecordIsRead(t *testing.T) {
	base := representative(CatchingUp)
	base.RecStatus = Unread
	compared := func(token Token) ending {
		return endingOf(replied(base, Compare, Event{Outcome: Done, Token: token}))
	}
	same(t, "with a token", compared(baseData().Token), ends(CatchingUp, None))
	same(t, "without one", compared(Token{}), ends(CatchingUp, HashDiffers, ListMembers))
}
