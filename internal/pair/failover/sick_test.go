package failover

import "testing"

// ticksToStop is how long a member without a leader waits until it stops etcd for a claim.
func ticksToStop(t *testing.T, edit func(*State)) int {
	t.Helper()
	s := representative(Leaderless)
	s.WALCheck = None
	s.NoLeader = 0
	s.PeerLost = 0
	edit(&s)
	for ticks := range 100 * int(s.P.ClaimAfter) {
		s.SiteAction = NoAction
		s.ArbiterAction = NoAction
		s.RecordAge = 0
		s.ListAge = 0
		var actions []Action
		if s, actions = Step(s, Event{Kind: Tick, Ticks: 1, Obs: s.Obs}); asks(actions, Stop) {
			return ticks
		}
	}
	t.Fatalf("no claim: %s", s.Why)
	return 0
}

func TestOrderOfClaims(t *testing.T) {
	before := -1
	for _, c := range []struct{ impaired, led bool }{{false, true}, {false, false}, {true, true}, {true, false}} {
		ticks := ticksToStop(t, func(s *State) {
			s.Obs.Impaired = c.impaired
			s.WasLeader = c.led
		})
		if ticks <= before {
			t.Errorf("%+v claims after %d ticks, and the one before it after %d", c, ticks, before)
		}
		before = ticks
	}
}

// Being impaired costs the only possible claim claim-after at most, whatever the settings are.
func TestHandicapIsBounded(t *testing.T) {
	for _, c := range []struct {
		headStart, election uint32
		answers             bool
		leader, follower    int // how much later they claim
	}{
		{2, 2, true, 8, 10}, {10, 2, true, 0, 10}, {2, 10, true, 8, 8},
		{2, 2, false, 4, 4}, {10, 2, false, 10, 10},
	} {
		ticks := func(impaired, led bool) int {
			return ticksToStop(t, func(s *State) {
				s.P.HeadStart = c.headStart
				s.P.ElectionTimeout = c.election
				s.Obs.Contact = c.answers
				s.Obs.Impaired = impaired
				s.WasLeader = led
			})
		}
		for led, want := range map[bool]int{true: c.leader, false: c.follower} {
			if got := ticks(true, led) - ticks(false, led); got != want {
				t.Errorf("%+v, former leader %t: %d ticks later", c, led, got)
			}
		}
	}
}

func TestRejectedRemovals(t *testing.T) {
	d := Data{Member: idA, Applied: 100, Removed: 2}
	d.Past.Newest[0] = Change{Gone: true, Index: 90}
	for earlier, rejected := range map[Removals]bool{
		{idA, 89, 2}: true,
		{idA, 90, 2}: false, // that read has seen its effect
		{idA, 89, 1}: false,
		{idB, 89, 2}: false,
		{}:           false,
	} {
		if got := !d.since(earlier).Past.Newest[0].Gone; got != rejected {
			t.Errorf("%+v: rejected is %v", earlier, got)
		}
	}
}

func TestStallLeavesTheObservation(t *testing.T) {
	s := representative(Following)
	o := s.Obs
	o.Stalled = true
	o.LossyLink = true
	if s, _ = Step(s, Event{Kind: Tick, Ticks: 1, Obs: o}); s.Obs != o {
		t.Errorf("%+v has become %+v", o, s.Obs)
	}
}
