package failover

import (
	"testing"

	"twok/arbiter"
)

func TestDrainEndsWithAnotherVoter(t *testing.T) {
	base := representative(Leading)
	base.Rec = recordOf(idA, "mine")
	base.Rec.Drain, base.Rec.Leaving = true, idB
	base.Obs.Voters.IDs = [2]uint64{idA, idC}
	unconfirmed := func(s *State) { s.Rec.Confirmed = arbiter.Position{} }
	vary(t, base, asking((*machine).drainedReplaced), []variant[bool]{
		{"at the survivor", unchanged, true},
		{"at the survivor, before its confirmation", unconfirmed, true},
		{"at the new voter", func(s *State) { s.Obs.Member = idC }, true},
		{"at the new voter, before the confirmation", func(s *State) { unconfirmed(s); s.Obs.Member = idC }, false},
		{"the record cannot be read", func(s *State) { s.RecStatus = Unavailable }, false},
		{"the drain was only requested", func(s *State) { s.Rec.Drain = false }, false},
		{"the flag names no member", func(s *State) { s.Rec.Leaving = 0 }, false},
		{"the drained member still votes", func(s *State) { s.Obs.Voters.IDs[1] = idB }, false},
		{"there is no other voter", func(s *State) { s.Obs.Voters = alone().Voters }, false},
	})
	_, actions := ticked(base)
	swap := sole(t, actions)
	same(t, "the purpose", swap.Purpose, ForFlags)
	same(t, "the flag", swap.Record.Drain, false)
}

func TestLearnerEndsTheHandOverOfItsSite(t *testing.T) {
	s := representative(CatchingUp)
	s.Rec.Drain, s.Rec.HandOver, s.Obs.Restarted = true, true, true
	_, actions := reread(s)
	swap := sole(t, actions)
	same(t, "the action", swap.Kind, Swap)
	same(t, "the flag", swap.Record.Drain, false)
}

func TestDrainIsClaimedOnlyInAWholePair(t *testing.T) {
	base := representative(Leading)
	base.Rec.Leaving = idB
	sampled := func(s State) ending { return endingOf(replied(s, Sample, Event{Outcome: Done})) }
	vary(t, base, sampled, []variant[ending]{
		{"whole", unchanged, ends(Leading, None, Swap)},
		{"without a token", func(s *State) { s.Lacks = TokenMissing }, ends(Leading, TokenMissing)},
	})
}

// startedAfterHandOver is a member that has handed over, and whose etcd was started again (P24).
func startedAfterHandOver(p Phase) State {
	s := representative(p)
	s.Rec.Drain, s.Rec.HandOver, s.Rec.Leaving = true, true, idA
	s.Obs.Restarted = true
	s.Removal = RemovalListed
	return s
}

func TestHandOverEnds(t *testing.T) {
	base := startedAfterHandOver(Lost)
	vary(t, base, emitting(func(m *machine) { m.endHandOver() }), []variant[ActionKind]{
		{"etcd was started again", unchanged, Swap},
		{"an administrator's drain stays", func(s *State) { s.Rec.HandOver = false }, NoAction},
		{"the other member has handed over", func(s *State) { s.Rec.Survivor.ID = idA }, NoAction},
		{"the last read has failed", func(s *State) { s.RecStatus = Unavailable }, ReadRecord},
	})
	vary(t, base, emitting((*machine).onRecordLost), []variant[ActionKind]{
		{"after a read", unchanged, Swap},
		{"the survivor is silent", func(s *State) { s.List.OK = false }, NoAction},
		{"it has not removed this member", func(s *State) { s.Removal = NotRemoved }, NoAction},
		{"it is of another cluster", func(s *State) { s.List.Cluster++ }, NoAction},
		{"it has not confirmed", func(s *State) { s.Rec.Confirmed = arbiter.Position{} }, NoAction},
		{"the pair is paused", func(s *State) { s.Rec.Pause = true }, NoAction},
		{"the read has failed", func(s *State) { s.RecStatus = Unavailable }, NoAction},
	})
	same(t, "at a fenced member", afterRead(startedAfterHandOver(Fenced)), ends(Fenced, Overridden, Swap))
}

func TestEtcdIsHaltedAfterItsHandOver(t *testing.T) {
	base := representative(Lost)
	base.Obs.HandedOver = true
	vary(t, base, emitting((*machine).haltIfHandedOver), []variant[ActionKind]{
		{"it has lost", unchanged, Halt},
		{"its version is not supported", func(s *State) { s.Obs.Unsupported = true }, Halt},
		{"it is fenced", func(s *State) { s.Phase = Fenced }, NoAction},
		{"it rejoins", func(s *State) { s.Phase = CatchingUp }, NoAction},
	})
}
