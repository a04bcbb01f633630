package failover

import (
	"testing"

	"twok/arbiter"
)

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
		{2, 2, true, 8, 10}, {10, 2, true, 0, 10}, {2, 10, true, 8, 10},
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

// heldFor is how long a sick learner waits for its promotion, after this voter was lost.
func heldFor(voter State, silence uint32, rec arbiter.Record) int {
	o := obsOf(EtcdNoLeader)
	o.Contact = silence == 0
	o.LossyLink = voter.Obs.LossyLink
	s, _ := Step(voter, Event{Kind: Tick, Ticks: silence, Obs: o})
	s.Rec = rec
	m := machine{s: s}
	m.enter(Lost, None)
	m.enter(Joining, None)
	m.s.SiteAction = AddLearner
	s, _ = Step(m.s, Event{Kind: MemberChanged, Outcome: Done, ID: idC})
	o.LossyLink = true
	for ticks := 0; ; ticks++ {
		s.Obs = o
		if m = (machine{s: s}); m.whyNotPromoted() != NotKeepingUp || ticks == 1000 {
			return ticks
		}
		s, _ = Step(s, Event{Kind: Tick, Obs: o})
	}
}

// A sick learner is kept out only if it may have stopped the writes, and only for a back-off.
func TestSickLearnerIsTried(t *testing.T) {
	voter := representative(Following)
	voter.P.HoldFirst = 1
	voter.Excused = false
	rec := recordOf(idB, "theirs")
	same(t, "the writes stopped although the members answered", heldFor(voter, 0, rec), 8)
	same(t, "a partition", heldFor(voter, voter.P.ClaimAfter, rec), 0)
	same(t, "a shorter silence", heldFor(voter, voter.P.ClaimAfter-1, rec), 8)
	off := voter
	off.P.HoldFirst, off.P.HoldMax = 0, off.P.HoldWindow
	same(t, "with --hold-down 0", heldFor(off, 0, rec), 8*int(off.P.ClaimAfter))
	lossy := voter
	lossy.Obs.LossyLink = true
	same(t, "silence on a lossy link", heldFor(lossy, voter.P.ClaimAfter, rec), 8)
	rebooted := New(voter.P, Own{})
	same(t, "a reboot", heldFor(rebooted, 0, rec), 0)
	rebooted, _ = Step(rebooted, tickOf(voter.Obs))
	same(t, "a loss long after a reboot", heldFor(rebooted, 0, rec), 8)
	drained := rec
	drained.Leaving = idA
	same(t, "a drain", heldFor(voter, 0, drained), 0)

	learner := representative(Promoting)
	learner.Excused = true
	learner.SiteAction = ListMembers
	learner, _ = Step(learner, Event{Kind: Listed, Outcome: Done, List: joinable()})
	same(t, "it is lost before it has seen its promotion", learner.Excused, false)

	m := machine{s: New(voter.P, Own{})}
	m.finishRejoin()
	same(t, "it has stopped the writes as soon as it voted", heldFor(m.s, 0, rec), 16)
	m.s.RecentLosses = 32
	same(t, "the longest back-off", heldFor(m.s, 0, rec), int(voter.P.HoldMax))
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

func TestOnlyRemovalsAreRejected(t *testing.T) {
	d := Survey(Data{Member: idA, Applied: 100}, Membership{Removed: []uint64{idB, idC}})
	same(t, "what a read leaves", d.Removals(), Removals{idA, 100, 2})
	d.Past.Newest[0] = Change{Index: 90, ID: idB}
	same(t, "an addition since", d.since(Removals{idA, 89, 2}).Past, d.Past)
	d.Problem = DataUnreadable
	same(t, "what a failed read leaves", d.Removals(), Removals{})
}

// comparingLearner is a learner whose hold-down has just begun, with a comparison under way.
func comparingLearner() State {
	s := representative(CatchingUp)
	s.P.HoldFirst = 1
	s.Excused = false
	s.LossAge = 0
	s.SiteAction = Compare
	return s
}

// On a lossy link, one comparison can take longer than the whole hold-down.
func TestSickLearnerSaysSoDuringAComparison(t *testing.T) {
	s := comparingLearner()
	s.Why = CatchingUpLog
	tick := func(lossy bool, ticks uint32) Reason {
		o := s.Obs
		o.LossyLink = lossy
		s, _ = Step(s, Event{Kind: Tick, Ticks: ticks, Obs: o})
		return s.Why
	}
	same(t, "a sound link", tick(false, 1), CatchingUpLog)
	same(t, "it loses packets", tick(true, 1), NotKeepingUp)
	same(t, "it has recovered", tick(false, 1), CatchingUpLog)
	same(t, "it loses packets again", tick(true, 1), NotKeepingUp)
	same(t, "the hold-down is over", tick(true, 8), CatchingUpLog)

	s.LossAge = 0
	s.Why = HashDiffers
	same(t, "the last comparison has found a difference", tick(true, 1), HashDiffers)
}

// A link that fails the comparison can fail the member list too, and is the cause of both.
func TestSickLearnerSaysSoWithoutAMemberList(t *testing.T) {
	afterFailure := func(lossy bool) Reason {
		s := comparingLearner()
		s.Why = HashDiffers
		s.List.OK = false
		s.Obs.LossyLink = lossy
		s, _ = Step(s, Event{Kind: Compared, Outcome: Failed})
		return s.Why
	}
	same(t, "a lossy link", afterFailure(true), NotKeepingUp)
	same(t, "a sound link", afterFailure(false), HashDiffers)
}
