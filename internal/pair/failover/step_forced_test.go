package failover

import "testing"

func TestOrderWaits(t *testing.T) {
	base := representative(Leaderless)
	orderFor(&base, idA)
	vary(t, base, asking((*machine).runOrder), []variant[bool]{
		{"for nothing", unchanged, true},
		{"for the call in flight", func(s *State) { s.SiteAction = ListMembers }, false},
	})
	base.Obs.Store = StoreNotProbed
	same(t, "for the probe", asking((*machine).whyOrderWaits)(base), StoreNotTried)
}

// orderedWithBetterData is a member that an order names, and whose unfinished rejoin has set better
// data aside (P18).
func orderedWithBetterData() State {
	s := representative(Deciding)
	orderFor(&s, idA)
	s.Data = baseData()
	s.Data.BetterAside = true
	return s
}

func TestOrderRestoresBetterData(t *testing.T) {
	base := orderedWithBetterData()
	vary(t, base, afterData, []variant[ending]{
		{"an order", unchanged, ends(Deciding, None, Rewrite)},
		{"a stopped etcd needs no login", func(s *State) { s.Obs.Denied = true }, ends(Deciding, None, Rewrite)},
		{"the store has failed its probe", func(s *State) { s.Obs.Store = StoreProbeFailed },
			ends(Releasing, StoreUntrusted, Release)},
		{"etcd is running", func(s *State) { s.Section = LiveClaim }, ends(Leaderless, NoLeader)},
		{"the order is claimed already", func(s *State) { s.Rec = ForcedClaim(s.Rec, s.Data, idC, Stamp{}) },
			ends(Claiming, None, Swap)},
		{"the order is void", func(s *State) { s.Data.Token.Generation = s.Rec.Generation },
			ends(Claiming, None, Swap)},
	})

	next, actions := dataRead(base)
	same(t, "the action", sole(t, actions), Action{Kind: Rewrite, For: ToChangeData, Restore: true})
	same(t, "the section", next.Section, OrderedClaim)
	same(t, "the fence", next.Fence, Fence{Why: Overridden})
	next.Data.Member = idC
	same(t, "the order holds for the ID of the restored data", asking((*machine).hasOrder)(next), true)

	base.Obs.Store = StoreProbeFailed
	next, _ = dataRead(base)
	same(t, "the fence after a refusal", next.Fence, Fence{})
}

func TestRestoredDataAreLockedAnew(t *testing.T) {
	base, _ := dataRead(orderedWithBetterData())
	next, actions := replied(base, Rewrite, Event{Outcome: Done})
	same(t, "the action", sole(t, actions), Action{Kind: Stop, For: ToRunOrder})
	same(t, "the phase", next.Phase, Stopping)
	same(t, "the section", next.Section, OrderedClaim)
	same(t, "locked", next.Locked, false)
	same(t, "the data", next.Data, Data{})

	failed := ends(Fenced, DataUnwritable)
	same(t, "the rewrite has failed", endingOf(replied(base, Rewrite, Event{Outcome: Failed})), failed)
	base.Rec.Pause = true
	same(t, "the pair was paused meanwhile", endingOf(replied(base, Rewrite, Event{Outcome: Done})), failed)
}
