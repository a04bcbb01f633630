package failover

import "testing"

// timed is the state after so many ticks with this observation, before the phase has acted on it.
func timed(s State, o Obs, ticks uint32) State {
	m := machine{s: s, e: Event{Kind: Tick, Obs: o, Ticks: ticks}}
	m.advanceTimers()
	return m.s
}

// An election between two ticks needs a new commit mark, which only a leader writes (P15).
func TestNewTermMakesTheMarkDue(t *testing.T) {
	for name, c := range map[string]struct {
		phase Phase
		etcd  EtcdState
		term  uint64
		want  bool
	}{
		"a leader in a new term":   {Leading, EtcdHasLeader, 6, true},
		"in the same term":         {Leading, EtcdHasLeader, 5, false},
		"the election is not over": {Leading, EtcdNoLeader, 6, false},
		"a follower":               {Following, EtcdHasLeader, 6, false},
	} {
		s := timed(representative(c.phase), edited(obsOf(c.etcd), func(o *Obs) { o.Term = c.term }), 1)
		same(t, name, s.NoteAge == s.P.ConfirmInterval, c.want)
	}
}

// A read of the WAL counts for one etcd and one outage. The outages of a flapping pair are one (P26).
func TestWALIsReadAnew(t *testing.T) {
	for name, c := range map[string]struct {
		obs     Obs
		outages uint8
		want    Reason
	}{
		"the outage goes on":       {obsOf(EtcdNoLeader), 1, None},
		"etcd was started again":   {edited(obsOf(EtcdNoLeader), func(o *Obs) { o.StartID++ }), 1, DataUnchecked},
		"there is a leader":        {obsOf(EtcdHasLeader), 1, DataUnchecked},
		"there is one for a while": {obsOf(EtcdHasLeader), 3, None},
	} {
		s := representative(Leaderless)
		s.Flapping = Flapping{Downtime: 9, Outages: c.outages}
		same(t, name, timed(s, c.obs, 1).WALCheck, c.want)
	}
}

// Beside an etcd that cannot be seen, the time without a leader stands still. It begins anew when
// the other member answers, because the pair may then have a leader (P22).
func TestTimeWithoutALeaderWhileUnseen(t *testing.T) {
	s := representative(Leaderless)
	s.NoLeader = 5
	same(t, "no contact", timed(s, Obs{Etcd: EtcdUnobservable}, 1).NoLeader, 5)
	same(t, "contact", timed(s, Obs{Etcd: EtcdUnobservable, Contact: true}, 1).NoLeader, 0)
	same(t, "contact while etcd is down", timed(s, Obs{Etcd: EtcdUnreachable, Contact: true}, 1).NoLeader, 5)
}

// The other member's silence counts up to the longest wait of a claim, and only while this one
// could have heard it.
func TestSilenceOfTheOtherMember(t *testing.T) {
	for name, c := range map[string]struct {
		edit func(s *State, o *Obs)
		want uint32
	}{
		"no leader":                {func(*State, *Obs) {}, 18},
		"an impaired member":       {func(_ *State, o *Obs) { o.Impaired = true }, 28},
		"etcd is down":             {func(_ *State, o *Obs) { o.Etcd = EtcdUnreachable }, 0},
		"an order waits for it":    {func(s *State, o *Obs) { s.Rec, o.Etcd = orderedRecord(), EtcdUnreachable }, 18},
		"a voter names a leader":   {func(_ *State, o *Obs) { o.Etcd = EtcdHasLeader }, 8},
		"a learner names a leader": {func(_ *State, o *Obs) { o.Etcd, o.Learner = EtcdHasLeader, true }, 18},
	} {
		s, o := representative(Leaderless), obsOf(EtcdNoLeader)
		c.edit(&s, &o)
		same(t, name, timed(s, o, 1000).PeerLost, c.want)
	}
}

// Each age reaches the longest interval that is measured by it, whichever setting that is.
func TestAgesReachEveryInterval(t *testing.T) {
	s := representative(Leading)
	s.P.RecordIdle, s.P.RecordBusy = 2, 20
	s.P.TokenRenewAfter = 0
	s = timed(s, s.Obs, 1000)
	same(t, "the record's", s.RecordAge, s.P.RecordBusy)
	same(t, "the token's", s.TokenAge, s.P.ListInterval)
}

// Only the wait for the next stop is time that etcd gets to find a leader (P7).
func TestBackOffsWhileEtcdIsDown(t *testing.T) {
	waiting := func(ticks uint32) Timers {
		return Timers{Backoffs: Backoffs{StopWait: 5, LocalRetryBackoff: ticks, RestartWait: ticks,
			JoinWait: ticks, EtcdWriteBackoff: ticks, SwapWait: ticks}}
	}
	for _, etcd := range []EtcdState{EtcdUnreachable, EtcdUnknown, EtcdUnobservable} {
		s := timed(State{Timers: waiting(5)}, Obs{Etcd: etcd}, 2)
		same(t, "after two ticks", s.Timers, waiting(3))
	}
}

// Only the time in which a claim waits for the arbiter limits its retries (P7).
func TestTimeOfACriticalSection(t *testing.T) {
	for p, want := range map[Phase]uint32{
		Stopping: 0, Deciding: testParams.RetryFor, Claiming: testParams.RetryFor, Appending: 0,
	} {
		same(t, p.String(), timed(representative(p), obsOf(EtcdUnreachable), 1000).SectionTicks, want)
	}
}

// A survivor's etcd gets its time between two stops with a leader too.
func TestStopWaitCountsWithALeader(t *testing.T) {
	s := representative(Alone)
	s.StopWait = 3
	next, _ := ticked(s)
	same(t, "the wait", next.StopWait, 2)
}
