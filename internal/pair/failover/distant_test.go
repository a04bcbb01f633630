package failover

import (
	"testing"

	"twok/internal/etcd/membership"
)

func TestUnarmedMemberReadsOften(t *testing.T) {
	for name, edit := range map[string]func(*State){
		"a read has failed":    func(s *State) { s.RecStatus = Unavailable },
		"the record is absent": func(s *State) { s.RecStatus = Absent },
		"another record":       func(s *State) { s.Rec.ID = "another" },
		"a check bars it":      func(s *State) { s.Obs.BarringCheck = "timing" },
	} {
		for _, phase := range []Phase{Leading, Following} {
			s := representative(phase)
			s.RecordAge = 0
			s.NoteAge = 0
			tick := Event{Kind: Tick, Ticks: s.P.RecordBusy, Obs: s.Obs}
			if _, actions := Step(s, tick); asks(actions, ReadRecord) {
				t.Fatalf("%s: an armed member reads the record often", phase)
			}
			edit(&s)
			tick.Obs = s.Obs
			if _, actions := Step(s, tick); !asks(actions, ReadRecord) {
				t.Errorf("%s, %s: the record is not read", phase, name)
			}
		}
	}
}

// A distant member applies its promotion a round trip after the survivor, and the survivor's member
// list may be lost on the way.
func TestPromotedMemberIsNotComparedAgain(t *testing.T) {
	voter := Event{Kind: Listed, Outcome: Done, List: List{OK: true, Self: ListedVoter}}
	lost := Event{Kind: Listed, Outcome: Failed}
	for _, answers := range [][]Event{{voter, voter}, {lost, voter}, {voter, lost}} {
		s := representative(Promoting)
		s.Obs.Etcd = EtcdHasLeader
		s.Obs.Learner = true
		s.Promotion = PromotionPending
		for i, answer := range answers {
			s.SiteAction = ListMembers
			s, _ = Step(s, answer)
			var actions []Action
			if s, actions = Step(s, Event{Kind: Tick, Obs: s.Obs}); asks(actions, Compare) {
				t.Errorf("it compares after answer %d, %v", i, answer.Outcome)
			}
		}
	}
}

func TestSiteBlocks(t *testing.T) {
	s := representative(Leaderless)
	s.WALCheck = None
	s.SiteAction = ListMembers
	tick := Event{Kind: Tick, Obs: s.Obs}
	if s.SiteBlocks(tick) {
		t.Error("a read of the member list is ended long before the claim")
	}
	s.NoLeader = 10 * s.P.ClaimAfter
	if !s.SiteBlocks(tick) {
		t.Error("a claim that is due waits for a read of the member list")
	}
	if s.SiteAction = NoAction; s.SiteBlocks(tick) {
		t.Error("nothing is out, and yet something blocks")
	}
}

func TestKeepsPairDown(t *testing.T) {
	for name, c := range map[string]struct {
		edit func(*State)
		want bool
	}{
		"the link has healed":            {func(*State) {}, true},
		"the other member is silent":     {func(s *State) { s.Obs.PeerReachable = false }, false},
		"it has answered all the time":   {func(s *State) { s.PeerGone = false }, false},
		"the arbiter is not slow yet":    {func(s *State) { s.SectionTicks = 1 }, false},
		"the claim is won":               {func(s *State) { s.Phase = Rechecking }, false},
		"a person has ordered the claim": {func(s *State) { s.Section = OrderedClaim }, false},
	} {
		s := representative(Claiming)
		s.Obs.PeerReachable = true
		s.PeerGone = true
		s.SectionTicks = s.P.RetryFor
		if c.edit(&s); s.KeepsPairDown() != c.want {
			t.Errorf("%s: want %t", name, c.want)
		}
	}
}

// A member that was back before the stop has had its chance to elect a leader.
func TestClaimBesideAMemberThatWasBackBeforeIsNotCutShort(t *testing.T) {
	s := representative(Leaderless)
	s.WALCheck = None
	s.NoLeader = 10 * s.P.ClaimAfter
	s.PeerGone = true
	s.Obs.PeerReachable = true
	s, _ = Step(s, Event{Kind: Tick, Obs: s.Obs})
	s, _ = Step(s, Event{Kind: Stopped, Outcome: Done})
	s, _ = Step(s, Event{Kind: Tick, Ticks: s.P.RetryFor, Obs: s.Obs})
	if s.Phase != Deciding || s.KeepsPairDown() {
		t.Errorf("%s: the calls of a slow claim are ended: %t", s.Phase, s.KeepsPairDown())
	}
}

// The calls may keep a healed pair down for a quarter of the time of their retries. A fenced member
// would stay down without the claim too.
func TestKeepsPairDownAfterAQuarter(t *testing.T) {
	s := representative(Deciding)
	s.Obs.PeerReachable, s.PeerGone = true, true
	s.P.RetryFor, s.SectionTicks = 40, 10
	same(t, "at a quarter", s.KeepsPairDown(), false)
	s.SectionTicks++
	same(t, "after it", s.KeepsPairDown(), true)
	s.Fence.Why = Overridden
	same(t, "a fenced member", s.KeepsPairDown(), false)
}

// A call to the other member gives way to whatever leads to a claim, or stops or starts etcd (P20).
func TestWhatIsMoreUrgentThanACall(t *testing.T) {
	for name, c := range map[string]struct {
		edit func(s *State)
		want bool
	}{
		"another member list": {func(s *State) { s.Obs.PeerReachable, s.ListAge = true, s.P.ListInterval }, false},
		"the read of the WAL": {func(s *State) { s.WALCheck, s.NoLeader = DataUnchecked, s.P.ClaimAfter/2 }, true},
		"a live claim": {func(s *State) {
			s.P.Live, s.Obs.LiveTested, s.Obs.Voters = true, true, membership.VotersOf(pairOf(idA, idB))
			s.NoLeader = 10 * s.P.ClaimAfter
		}, true},
		"the start of a new pair": {func(s *State) { s.Obs.Blank, s.Locked, s.RecStatus = true, true, Absent }, true},
		"the end of a hand-over":  {func(s *State) { s.Obs.HandedOver = true }, true},
		"a repair of Raft": {func(s *State) {
			s.Obs.Etcd, s.Obs.Raft = EtcdUnreachable, RaftNextDiffers
		}, true},
	} {
		s := representative(Leaderless)
		s.SiteAction = ListMembers
		c.edit(&s)
		same(t, name, s.SiteBlocks(tickOf(s.Obs)), c.want)
	}
}
