package failover

import (
	"testing"

	"twok/arbiter"
	"twok/internal/etcd/membership"
)

// stalls runs a leader's agent through outages of the other member, in which etcd still says that
// it leads. It returns the ticks until the agent stops etcd for a claim, or zero.
func stalls(down, up, outages int, edit func(o *Obs, outage int)) int {
	s := representative(Leading)
	ticks := 0
	for outage := range outages {
		for i := range down + up {
			o := obsOf(EtcdHasLeader)
			o.Stalled = i < down
			o.PeerReachable = !o.Stalled
			o.Contact = o.PeerReachable
			edit(&o, outage)
			ticks++
			s.ArbiterAction = NoAction
			s, _ = Step(s, Event{Kind: Tick, Obs: o})
			if s.SiteAction == PrereadWAL {
				s, _ = Step(s, Event{Kind: WALPreread, Outcome: Done})
			}
			if s.Phase == Stopping {
				return ticks
			}
			s.SiteAction = NoAction
		}
	}
	return 0
}

// Outages add up if there are several, and if the pair is down for most of the time.
func TestOutagesAddUp(t *testing.T) {
	plain := func(*Obs, int) {}
	same(t, "a crash loop", stalls(5, 1, 10, plain), 14)
	same(t, "two outages", stalls(9, 1, 2, plain), 0)
	same(t, "down for half of the time", stalls(4, 4, 50, plain), 0)
	same(t, "only the peer port is silent", stalls(5, 1, 10, func(o *Obs, _ int) { o.Stalled = false }), 0)
	same(t, "the own etcd is the one that restarts",
		stalls(5, 1, 10, func(o *Obs, outage int) { o.StartID = uint32(outage) }), 0)
}

// A list that no claim explains counts only while it is seen, and another cluster's never does.
func TestListWithoutAClaim(t *testing.T) {
	listed := func(s State, e Event) State {
		s.SiteAction = ListMembers
		e.Kind = Listed
		s, _ = Step(s, e)
		s, _ = Step(s, Event{Kind: Tick, Obs: s.Obs})
		return s
	}
	s := listed(representative(Leaderless), Event{Outcome: Done, List: joinable()})
	same(t, "before the record was read again", s.Why, RecordUnread)
	unread, _ := Step(s, Event{Kind: RecordRead, Status: Unavailable})
	same(t, "if that fails", listed(unread, Event{Outcome: Done, List: joinable()}).Why, RecordUnavailable)
	s, _ = Step(s, Event{Kind: RecordRead, Status: Readable, Record: s.Rec, Version: s.RecordVersion})
	s = listed(s, Event{Outcome: Done, List: joinable()})
	same(t, "while it is seen", s.Why, RemovedByHand)
	same(t, "afterwards", listed(s, Event{Outcome: Failed}).Phase, Leaderless)

	foreign := edited(joinable(), func(l *List) { l.Cluster++ })
	s = listed(representative(Leaderless), Event{Outcome: Done, List: foreign})
	same(t, "another cluster's", s.Phase, Leaderless)

	s = listed(representative(Lost), Event{Outcome: Failed})
	same(t, "a removal by a claim stays", s.Removal != NotRemoved, true)
}

// A drain ends when a person has given its survivor another voter.
func TestDrainEndsWithAReplacement(t *testing.T) {
	for _, c := range []struct {
		name string
		edit func(*State)
		ends bool
	}{
		{"another voter", func(*State) {}, true},
		{"the member that is to leave", func(s *State) { s.Rec.Leaving = idC }, false},
		{"not confirmed", func(s *State) { s.Rec.Confirmed.Index = 0 }, true},
		{"not confirmed, at the new voter", func(s *State) {
			s.Rec.Confirmed.Index = 0
			s.Obs.Member = idC
		}, false},
	} {
		s := representative(Leading)
		s.Rec = recordOf(idA, "mine")
		s.Rec.Drain, s.Rec.HandOver, s.Rec.Leaving = true, true, idB
		s.Obs.Voters.IDs[1] = idC
		c.edit(&s)
		_, acts := Step(s, Event{Kind: Tick, Obs: s.Obs})
		ends := len(acts) > 0 && acts[0].Kind == Swap && !acts[0].Record.Drain
		same(t, c.name, ends, c.ends)
	}
}

// Beside an etcd that a person has stopped, a removed member's agent holds no lock and does not
// rejoin. It takes the lock when the start is announced, and rejoins when etcd waits for that lock.
func TestHaltedEtcd(t *testing.T) {
	s := representative(Lost)
	s.P.StopOnLoss = true
	var acts []Action
	tick := func(l StartState) {
		o := obsOf(EtcdUnreachable)
		o.StartState = l
		s.ArbiterAction, s.SiteAction = NoAction, NoAction
		s, acts = Step(s, Event{Kind: Tick, Obs: o})
	}
	list := func() {
		s.SiteAction = ListMembers
		s, acts = Step(s, Event{Kind: Listed, Outcome: Done, List: joinable()})
	}
	tick(StartStopped)
	same(t, "halted: a stop", asks(acts, Stop), false)
	list()
	same(t, "halted: a learner", asks(acts, AddLearner), false)
	same(t, "halted: the reason", s.Why, EtcdDown)
	same(t, "a start has to wait", s.AwaitsLock(), true)

	tick(StartAnnounced)
	same(t, "announced: the locks", asks(acts, Stop), true)
	s, _ = Step(s, Event{Kind: Stopped, Outcome: Done})
	same(t, "a start has to wait under the locks", s.AwaitsLock(), false)
	list()
	same(t, "announced: a learner", asks(acts, AddLearner), false)

	locked := s
	tick(StartStopped)
	same(t, "halted again", len(acts) == 1 && acts[0] == Action{Kind: Release, Halted: true, Repair: true}, true)

	s = locked
	tick(StartAllowed)
	list()
	same(t, "etcd waits for the lock: a learner", asks(acts, AddLearner), true)

	s = representative(Fenced)
	tick(StartStopped)
	same(t, "an overridden survivor's locks are given up", asks(acts, Release), false)
}

// A former survivor would serve as soon as it runs, also if the arbiter is away by then. So it is
// kept down although a person has stopped it.
func TestHaltedFormerSurvivor(t *testing.T) {
	for _, onLoss := range []bool{false, true} {
		s := representative(Lost)
		s.P.StopOnLoss = onLoss
		s.Rec.Generation++
		s.Rec.History[s.Rec.HistoryCount()] = arbiter.HistoryEntry{
			First: s.Rec.Generation, Last: s.Rec.Generation, Survivor: idB, Forced: true}
		s.Rec.History[s.Rec.HistoryCount()-2].Survivor = idA
		halted := Event{Kind: Tick, Obs: obsOf(EtcdUnreachable)}
		halted.Obs.StartState = StartStopped
		s, acts := Step(s, halted)
		same(t, "the locks are taken", asks(acts, Stop), true)
		s, _ = Step(s, Event{Kind: Stopped, Outcome: Done})
		_, acts = Step(s, halted)
		same(t, "the locks are given up", asks(acts, Release), false)
	}
}

// A voter updates its URLs. A learner under former URLs is added anew.
func TestFormerURLs(t *testing.T) {
	moved := func(s *State) {
		s.Obs.PeerURLsChanged = true
		s.DiscardedAt = s.Rec.Generation
		s.Rec.WholeGeneration = s.Rec.Generation
	}
	for p, want := range map[Phase]bool{Alone: true, Following: true, CatchingUp: false} {
		same(t, p.String(), after(p, moved, Event{Kind: Tick}).SiteAction == UpdateURLs, want)
	}
	s := after(Alone, func(s *State) { moved(s); s.SiteAction = UpdateURLs }, Event{Kind: MemberChanged})
	s, _ = Step(s, Event{Kind: Tick, Obs: s.Obs})
	same(t, "at once again", s.SiteAction, NoAction)

	ms := []ConfMember{{ID: idB}, {ID: idC, Learner: true, PeerURLs: []string{"http://old"}}}
	l := membership.ListOf(ms, idC, []string{"http://new"}, "http://old")
	same(t, "the learner's listing", l.Self, NotListed)
	same(t, "the leftover", l.Leftover, idC)
}

// A leader below the commit mark has a restored log, which lacks the token's entry.
func TestRestoredPairWritesItsToken(t *testing.T) {
	for above, want := range map[uint64]bool{0: false, 1: true} {
		s := representative(Leading)
		s.NoteAge = s.P.ConfirmInterval
		s.ArbiterAction = ReadRecord
		rec := s.Rec
		rec.MarkGeneration = rec.Generation
		rec.MarkIndex = s.Obs.Commit + above
		s, _ = Step(s, readOf(rec))
		same(t, "the mark is written", s.Purpose, ForMark)
		same(t, "the token is written again", s.TokenStale, want)
	}
}

// An etcd that began on an empty disk may know the other member only by an address that it has
// left.
func TestNoTokenPollsForTheSurvivor(t *testing.T) {
	pollsList := func(rec arbiter.Record, token bool) bool {
		s := representative(Leaderless)
		s.Rec, s.ListAge, s.SiteAction, s.TokenKnown = rec, s.P.ListInterval, NoAction, false
		o := obsOf(EtcdNoLeader)
		o.PeerReachable, o.Contact, o.TokenRead = false, false, token
		s, _ = Step(s, Event{Kind: Tick, Obs: o})
		return s.SiteAction == ListMembers
	}
	whole := representative(Leaderless).Rec
	whole.Survivor.ID = idB
	same(t, "no token", pollsList(recordOf(idB, "theirs"), false), true)
	same(t, "a token, so that a claim may need the site's slot", pollsList(whole, true), false)
	same(t, "the record names this member", pollsList(recordOf(idA, "mine"), false), false)
}

// A member that was restored with a new cluster token has not lost the old record's claim (P12).
func TestNoLossByForeignRecord(t *testing.T) {
	for cluster, want := range map[uint64]Phase{clusterID: Lost, clusterID + 1: Leaderless} {
		s := representative(Leaderless)
		s.Rec = recordOf(idB, "theirs")
		s.HighestGeneration = s.Rec.Generation
		obs := obsOf(EtcdNoLeader)
		obs.Cluster = cluster
		if s, _ = Step(s, tickOf(obs)); s.Phase != want {
			t.Errorf("with data of cluster %d: %s, want %s", cluster, s.Phase, want)
		}
	}
}
