package failover

import "testing"

// holdFor leaves a learner so many ticks of its hold-down.
func holdFor(s *State, ticks uint32) {
	s.RecentLosses = lossesWithoutHold + 1
	s.LossAge = s.P.holdDown(s.RecentLosses) - ticks
}

// A return is over when the survivor's list shows a voter. That the own etcd shows no leader for a
// moment after it is no loss, and does not lengthen the next hold-down.
func TestHoldDownCountsLosses(t *testing.T) {
	s := representative(Promoting)
	s.Removal, s.SiteAction = NotRemoved, ListMembers
	l := joinable()
	l.Self, l.Voters = ListedVoter, Voters{Count: 2, IDs: [2]uint64{idA, idB}}
	s, _ = Step(s, Event{Kind: Listed, Outcome: Done, List: l})
	tick := func(o Obs) {
		o.Token.Members = [2]uint64{0x9, idB} // this member was called 9 when it was lost
		s, _ = Step(s, Event{Kind: Tick, Obs: o})
	}
	tick(obsOf(EtcdNoLeader))
	if s.Phase != Lost || s.RecentLosses != 0 {
		t.Fatalf("after the promotion: %s, level %d; want lost, 0", s.Phase, s.RecentLosses)
	}
	led := obsOf(EtcdHasLeader)
	led.Leader = idB
	tick(led)
	if s.Phase != Following {
		t.Fatalf("with a leader: %s", s.Phase)
	}
	s.Rec.Generation, s.HighestGeneration = 5, 5 // the survivor claims again
	tick(obsOf(EtcdNoLeader))
	if s.Phase != Lost || s.RecentLosses != 1 {
		t.Errorf("after a loss within the window: %s, level %d; want lost, 1", s.Phase, s.RecentLosses)
	}
}

// A comparison makes the survivor hash its whole database. After hashes that differed, the learner
// waits before it asks again.
func TestDifferentHashesWait(t *testing.T) {
	s := representative(CatchingUp)
	s.P.MinRun, s.SiteAction = 120, Compare
	s, _ = Step(s, Event{Kind: Compared, Outcome: Done})
	s, _ = Step(s, Event{Kind: Listed, Outcome: Failed}) // a busy survivor is spared all the more
	for tick := 1; tick <= 30; tick++ {
		s, _ = Step(s, tickOf(s.Obs))
		if (s.SiteAction == Compare) != (tick == 30) {
			t.Fatalf("tick %d: %s, %s", tick, s.Why, s.SiteAction)
		}
	}
}
