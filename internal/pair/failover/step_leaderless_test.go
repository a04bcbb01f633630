package failover

import "testing"

// After most elections, the other member is seen to serve a moment before this one.
func TestServingPeerIsReportedOnlyWhenAClaimIsDue(t *testing.T) {
	base := representative(Leaderless)
	base.Obs.PeerReachable = true
	base.List.Self = ListedVoter
	vary(t, base, afterTick, []variant[ending]{
		{"not due", unchanged, ends(Leaderless, NoLeader, ReadRecord)},
		{"due", func(s *State) { s.NoLeader = 20 }, ends(Leaderless, PeerServes, ReadRecord)},
	})
}

// A member that began on an empty disk may know the survivor only by a former address (P28).
func TestMemberWithoutATokenLooksForTheSurvivor(t *testing.T) {
	base := representative(Leaderless)
	lostToB(&base)
	base.RecordAge, base.ListAge = 0, base.P.ListInterval
	base.TokenKnown, base.Obs.TokenRead = false, false
	vary(t, base, afterTick, []variant[ending]{
		{"the record names one", unchanged, ends(Leaderless, NoLeader, ListMembers)},
		{"the record cannot be read", func(s *State) { s.RecStatus = Unavailable },
			ends(Leaderless, RecordUnavailable)},
	})
}

func TestBackoffShrinksWhenTheArbiterAnswers(t *testing.T) {
	base := representative(Leaderless)
	base.Refused, base.StopBackoffExponent, base.StopWait = SwapUnknown, 1, 50
	base.Obs.PeerReachable = true
	stopWait := func(s State) uint32 {
		next, _ := reread(s)
		return next.StopWait
	}
	vary(t, base, stopWait, []variant[uint32]{
		{"the pair may elect a leader", unchanged, base.P.ClaimAfter},
		{"it cannot", func(s *State) { s.Obs.PeerReachable = false }, 0},
		{"the wait never grows", func(s *State) { s.StopWait = 3 }, 3},
		{"the arbiter is still silent", func(s *State) { s.RecStatus = Unavailable }, 50},
		{"there was no back-off", func(s *State) { s.StopBackoffExponent = 0 }, 50},
	})
}

func TestClaimAfterBelowTheElectionTimeout(t *testing.T) {
	m := machine{s: representative(Leaderless)}
	m.s.P.ClaimAfter, m.s.PeerLost = 1, 1
	same(t, "due", m.claimIsDue(0), true)
}

// The older etcd could not rejoin a newer survivor, so it goes first even if it is impaired.
func TestOlderEtcdHasNoHandicap(t *testing.T) {
	same(t, "the older etcd", testParams.handicap(&Obs{Impaired: true, Version: v36, PeerVersion: v37}), 0)
	same(t, "the newer etcd", testParams.handicap(&Obs{Impaired: true, Version: v37, PeerVersion: v36}), 10)
}

func TestNoStopWhileASurvivorStarts(t *testing.T) {
	s := representative(Leaderless)
	s.StopWait, s.WALCheck = 5, DataUnchecked
	same(t, "the reason", asking((*machine).precheckClaim)(s), NoLeader)
}

// The status orders the members by these waits.
func TestClaimWait(t *testing.T) {
	for name, c := range map[string]struct {
		obs   Obs
		leads bool
		want  uint32
	}{
		"the leader":          {Obs{}, true, 50},
		"the follower":        {Obs{ArbiterDelay: 4}, false, 53},
		"an older follower":   {Obs{Version: 1, PeerVersion: 2}, false, 50},
		"a newer leader":      {Obs{Version: 2, PeerVersion: 1}, true, 53},
		"an impaired leader":  {Obs{Impaired: true}, true, 56},
		"an untested restart": {Obs{NextStartUntested: true}, true, 56},
	} {
		s := State{P: Params{ClaimAfter: 50, HeadStart: 3}}
		s.Obs = c.obs
		s.WasLeader = c.leads
		same(t, name, s.ClaimWait(), c.want)
	}
}

// Only a claim that is about to read the record replaces the poll, and an order may have to wait.
func TestRecordIsPolledBesideAnOrder(t *testing.T) {
	s := representative(Leaderless)
	s.NoLeader, s.RecordAge = 20, s.P.RecordBusy
	orderFor(&s, idA)
	_, actions := ticked(s)
	same(t, "a read", asks(actions, ReadRecord), true)
}
