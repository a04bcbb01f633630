package failover

import "testing"

// Each trouble of an armed member forbids exactly these operations for its reason.
func TestRefusedOperations(t *testing.T) {
	const (
		stop  = ToStopForClaim | ToRunOrder | ToBeArmed
		trust = stop | ToClaim | ToServeAlone | ToRejoin // all that rests on the record's content
	)
	for _, c := range []struct {
		why  Reason
		want Operation
		edit func(s *State)
	}{
		{EtcdUnsafe, stop | ToServeAlone, func(s *State) { s.Obs.Unsafe = true }},
		{StoreNotTried, stop, func(s *State) { s.Obs.Store = StoreNotProbed }},
		{StoreUntrusted, stop, func(s *State) { s.Obs.Store = StoreProbeFailed }},
		{RecordMissing, stop, func(s *State) { s.RecStatus, s.Tok = Absent, Token{} }},
		{RecordForbidden, stop, func(s *State) { s.RecStatus = Forbidden }},
		{RecordGarbage, stop | ToRejoin, func(s *State) { s.RecStatus, s.RecordKnown = Garbage, false }},
		{RecordForeign, trust, func(s *State) { s.Obs.Cluster++ }},
		{Founded, stop | ToClaim | ToServeAlone, func(s *State) { s.Obs.Founded = true }},
		{FoundedInUse, trust, func(s *State) { s.Obs.Founded, s.Obs.InUse = true, true }},
		{RecordOld, trust, func(s *State) { s.HighestGeneration++ }},
		{Paused, ToStopForClaim | ToRunOrder | ToClaim | ToRejoin | ToBePromoted | ToRestart,
			func(s *State) { s.Rec.Pause = true }},
		{Drained, ToBeArmed | ToRejoin | ToBePromoted | ToWriteToken,
			func(s *State) { s.Rec.Drain = true }},
	} {
		m := machine{s: representative(Leading)}
		m.s.List = joinable()
		c.edit(&m.s)
		var got Operation
		for i := range operationNames {
			if m.refusal(1<<i) == c.why {
				got |= 1 << i
			}
		}
		same(t, c.why.String(), got, c.want)
	}
	same(t, "the names of operations", (ToStopForClaim | ToRejoin).String(), "stop etcd for a claim, rejoin")
	same(t, "rows for the documents", len(Refusals()), len(refusals))
}

// A claim by hand stops etcd, and goes on as an agent's claim does.
func TestOffline(t *testing.T) {
	s, first := Offline(testParams, Own{})
	same(t, "the first action", first.Kind, Stop)
	s, _ = Step(s, Event{Kind: Stopped, Outcome: Done})
	same(t, "under the locks", s.InFlight, InFlight{ArbiterAction: ReadRecord, ReadUnderLocks: true})
}
