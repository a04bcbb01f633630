package failover

import (
	"slices"
	"testing"

	"twok/internal/etcd/membership"
)

func TestPhasesOfARejoin(t *testing.T) {
	for _, p := range Phases() {
		same(t, p.String(), p.Rejoins(), slices.Contains([]Phase{Joining, Preparing, CatchingUp, Promoting}, p))
	}
}

// A new leader owes the record a mark, and a survivor a confirmation, without waiting for the interval.
func TestNoteIsDueInANewRole(t *testing.T) {
	for p, want := range map[Phase]bool{Leading: true, Alone: true, Following: false} {
		m := machine{s: representative(Leaderless), e: Event{Kind: RecordRead}}
		m.enter(p, None)
		same(t, p.String(), m.noteDue(), want)
	}
}

// What the pair lacked before an outage says nothing about the pair after it.
func TestOutageEndsWhatThePairLacked(t *testing.T) {
	s := after(Leading, func(s *State) { s.Lacks, s.Obs = Clone, obsOf(EtcdNoLeader) }, Event{Kind: Tick})
	same(t, "the phase", s.Phase, Leaderless)
	same(t, "what is lacking", s.Lacks, None)
}

// Each rejoin may keep the log and begin anew once, whatever became of the data in the last one (P13).
func TestNextRejoinDecidesOnItsOwnData(t *testing.T) {
	s := after(CatchingUp, func(s *State) {
		s.OldData = SetAside
		s.Obs.Learner, s.Obs.Voters = false, membership.VotersOf(pairOf(idB, idC))
	}, Event{Kind: Tick})
	same(t, "the phase", s.Phase, Following)
	same(t, "the old data", s.OldData, MayBeKept)
}
