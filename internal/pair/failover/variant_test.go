package failover

import (
	"fmt"
	"testing"

	"twok/arbiter"
)

// variant is a state with one thing changed, and what a function has to return for it.
type variant[T comparable] struct {
	name string
	edit func(s *State)
	want T
}

func unchanged(*State) {}

// vary checks f on each variant of base.
func vary[T comparable](t *testing.T, base State, f func(State) T, variants []variant[T]) {
	t.Helper()
	for _, v := range variants {
		same(t, v.name, f(edited(base, v.edit)), v.want)
	}
}

// ending is the phase and the reason after a step, and the kinds of its actions.
type ending string

func ends(p Phase, why Reason, kinds ...ActionKind) ending {
	return ending(fmt.Sprintf("%s/%s %v", p, why, kinds))
}

func endingOf(s State, actions []Action) ending {
	var kinds []ActionKind
	for _, a := range actions {
		kinds = append(kinds, a.Kind)
	}
	return ends(s.Phase, s.Why, kinds...)
}

// ticked makes a tick that observes s.Obs.
func ticked(s State) (State, []Action) {
	return Step(s, Event{Kind: Tick, Obs: s.Obs, Stamp: Stamp{Nonce: "new"}})
}

// replied answers an action of this kind.
func replied(s State, to ActionKind, e Event) (State, []Action) {
	if to.onArbiter() {
		s.ArbiterAction = to
	} else {
		s.SiteAction = to
	}
	e.Kind = to.Reply()
	e.Stamp = Stamp{Nonce: "new"}
	return Step(s, e)
}

// reread answers a read of the record with s.RecStatus and s.Rec.
func reread(s State) (State, []Action) {
	return replied(s, ReadRecord, Event{Status: s.RecStatus, Record: s.Rec, Version: s.RecordVersion})
}

// relisted answers a read of the survivor's member list with s.List.
func relisted(s State) (State, []Action) {
	return replied(s, ListMembers, Event{Outcome: Done, List: s.List})
}

// dataRead answers a read of the data with s.Data.
func dataRead(s State) (State, []Action) {
	return replied(s, ReadData, Event{Outcome: Done, Data: s.Data})
}

func afterTick(s State) ending { return endingOf(ticked(s)) }
func afterRead(s State) ending { return endingOf(reread(s)) }
func afterList(s State) ending { return endingOf(relisted(s)) }
func afterData(s State) ending { return endingOf(dataRead(s)) }

// asking returns a function that asks a machine in the given state.
func asking[T comparable](question func(*machine) T) func(State) T {
	return func(s State) T { return question(&machine{s: s}) }
}

// emitting returns a function that runs a part of a step, and returns the kind of its first action.
func emitting(part func(*machine)) func(State) ActionKind {
	return func(s State) ActionKind {
		m := machine{s: s}
		part(&m)
		if len(m.out) == 0 {
			return NoAction
		}
		return m.out[0].Kind
	}
}

// sole returns the only action of a step.
func sole(t *testing.T, actions []Action) Action {
	t.Helper()
	if len(actions) != 1 {
		t.Fatalf("got %d actions, want one: %+v", len(actions), actions)
	}
	return actions[0]
}

func lostToB(s *State) {
	s.Rec = recordOf(idB, "theirs")
	s.HighestGeneration = s.Rec.Generation
}

// orderFor puts an operator's forced claim for this member into the record.
func orderFor(s *State, member uint64) {
	s.Rec = Force(s.Rec, arbiter.Member{ID: member}, "root", "", Stamp{Nonce: "order"})
	s.HighestGeneration = s.Rec.Generation
}

// foundedAnew is an etcd that has started a cluster of its own on an empty disk.
func foundedAnew(s *State) {
	s.Obs.Founded = true
	s.Obs.Token = Token{}
	s.Tok = Token{}
}
