package failover

import (
	"fmt"
	"testing"
)

func TestStepAppendsItsActions(t *testing.T) {
	s := representative(Leaderless)
	actions := s.Step(&Event{Kind: Tick, Obs: s.Obs}, []Action{{Kind: Sample}})
	same(t, "the step", endingOf(s, actions), ends(Leaderless, NoLeader, Sample, ReadRecord))
}

func TestEtcdIsNotTouchedWithoutAnOperation(t *testing.T) {
	m := machine{s: representative(Leaderless)}
	same(t, "emitted", m.emit(Action{Kind: Stop}), false)
}

// An etcd with a replaced database open is ended, whatever its version (P13).
func TestStrayEtcdIsEvicted(t *testing.T) {
	s := representative(Lost)
	s.RecordAge = 0
	s.Obs.MayStray = true
	s.Obs.Unsupported = true
	_, actions := ticked(s)
	same(t, "the action", sole(t, actions), Action{Kind: Evict, For: ToKeepDown})
}

func TestPeerURLsAreUpdated(t *testing.T) {
	base := representative(Alone)
	base.Obs.PeerURLsChanged = true
	vary(t, base, emitting((*machine).updateURLs), []variant[ActionKind]{
		{"a survivor", unchanged, UpdateURLs},
		{"a whole pair", func(s *State) { s.Phase = Following }, UpdateURLs},
		{"a pair without a token", func(s *State) { s.Phase, s.Lacks = Leading, TokenMissing }, NoAction},
		{"no leader", func(s *State) { s.Obs.Etcd = EtcdNoLeader }, NoAction},
		{"a learner", func(s *State) { s.Obs.Learner = true }, NoAction},
	})
	_, actions := ticked(base)
	same(t, "the action", sole(t, actions), Action{Kind: UpdateURLs, ID: idA})

	for minRun, want := range map[uint32]uint32{0: 1, 60: 15} {
		base.P.MinRun = minRun
		next, _ := replied(base, UpdateURLs, Event{Outcome: Done})
		same(t, fmt.Sprint("the back-off with a min-run of ", minRun), next.JoinWait, want)
	}
}

// An agent that cannot see its etcd's leader acts only on what others tell it (P22).
func TestBlindAgent(t *testing.T) {
	base := representative(Following)
	base.Obs.Etcd = EtcdUnobservable
	alone := func(s *State) { s.Phase, s.Rec = Alone, recordOf(idA, "mine") }
	vary(t, base, afterTick, []variant[ending]{
		{"a follower", unchanged, ends(Following, EtcdUnseen, ReadRecord)},
		{"a new agent", func(s *State) { s.Phase = Starting }, ends(Starting, EtcdUnseen, ReadRecord)},
		{"a survivor", alone, ends(Alone, EtcdUnseen, ReadRecord)},
		{"an overridden survivor", func(s *State) { alone(s); lostToB(s) }, ends(Fenced, Overridden, Stop)},
		{"an order", func(s *State) { orderFor(s, idA) }, ends(Stopping, None, ReadRecord, Stop)},
		{"without a leader it still reads the other's list", func(s *State) {
			s.Phase, s.ListAge = Leaderless, s.P.ListInterval
		}, ends(Leaderless, EtcdUnseen, ReadRecord, ListMembers)},
	})
}

func TestSurvivorReportsAlarms(t *testing.T) {
	vary(t, representative(Alone), asking((*machine).whyAlone), []variant[Reason]{
		{"none", unchanged, None},
		{"NOSPACE", func(s *State) { s.Obs.Alarm = true }, EtcdAlarm},
		{"another one", func(s *State) { s.Obs.OtherAlarm = true }, EtcdAlarm},
		{"a failed swap comes first", func(s *State) {
			s.Obs.Alarm, s.SwapWhy = true, RecordForbidden
		}, RecordForbidden},
	})
}

func TestNewClusterIsFencedAsSoonAsTheRecordIsRead(t *testing.T) {
	s := representative(Alone)
	lostToB(&s)
	foundedAnew(&s)
	same(t, "the step", afterRead(s), ends(Fenced, Founded, Stop))
}
