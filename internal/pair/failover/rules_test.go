package failover

import (
	"testing"

	"twok/arbiter"
)

// Each trouble of an armed member forbids exactly these operations for its reason.
func TestRefusedOperations(t *testing.T) {
	const (
		stop    = ToStopForClaim | ToRunOrder | ToBeArmed
		restart = ToRestartRaft
		claim   = ToClaim | ToGiveBack
		trust   = stop | claim | ToServeAlone | ToRejoin | ToNoteRaft // all that rests on the record
	)
	for _, c := range []struct {
		why  Reason
		want Operation
		edit func(s *State)
	}{
		{EtcdAuth, ToStopForClaim | ToBeArmed | restart | ToTransfer, func(s *State) { s.Obs.Denied = true }},
		{EtcdUnseen, ToStopForClaim | ToBeArmed | restart | ToTransfer,
			func(s *State) { s.Obs.Etcd = EtcdUnobservable }},
		{EtcdAlarm, ToStopForClaim | ToBeArmed, func(s *State) { s.Obs.OtherAlarm = true }},
		{EtcdUnsafe, stop | ToFinishClaim | restart | ToGiveBack | ToRejoin | ToServeAlone,
			func(s *State) { s.Obs.Unsafe = true }},
		{StoreNotTried, stop | claim, func(s *State) { s.Obs.Store = StoreNotProbed }},
		{StoreUntrusted, stop | claim, func(s *State) { s.Obs.Store = StoreProbeFailed }},
		{RecordMissing, stop, func(s *State) { s.RecStatus, s.Tok = Absent, Token{} }},
		{RecordForbidden, stop | ToNoteRaft, func(s *State) { s.RecStatus = Forbidden }},
		{RecordUnread, stop | restart | ToNoteRaft, func(s *State) { s.RecStatus = Unread }},
		{RecordGarbage, stop | ToRejoin | ToNoteRaft,
			func(s *State) { s.RecStatus, s.Rec.ID = Garbage, "" }},
		{RecordForeign, trust, func(s *State) { s.Obs.Cluster++ }},
		{Founded, trust &^ ToRejoin, func(s *State) { s.Obs.Founded = true }},
		{FoundedInUse, trust, func(s *State) { s.Obs.Founded, s.Obs.InUse = true, true }},
		{RecordElsewhere, ToStopForClaim | ToBeArmed | ToServeAlone | ToNoteRaft,
			func(s *State) { s.Tok.RecordID = "another" }},
		{RecordOld, trust, func(s *State) { s.HighestGeneration++ }},
		{Paused, ToStopForClaim | ToRunOrder | ToFinishClaim | claim | ToRejoin | ToBePromoted | restart,
			func(s *State) { s.Rec.Pause = true }},
		{Drained, ToBeArmed | ToRejoin | ToBePromoted | ToWriteToken,
			func(s *State) { s.Rec.Drain = true }},
		{Barred, ToStopForClaim | ToRunOrder | ToFinishClaim | ToGiveBack | restart | ToStopOnLoss |
			ToChangeData, func(s *State) { s.Obs.Unsupported = true }},
		{Barred, ToStopForClaim | restart | ToStopOnLoss,
			func(s *State) { s.Obs.BarringCheck = "locks" }},
		{Barred, restart, func(s *State) { s.Obs.NextStartUntested = true }},
		{Barred, restart, func(s *State) { s.Obs.ChecksPending = true }},
		{HandedOver, restart, func(s *State) { s.Obs.PlannedStop = true }},
		{ApplyingLog, ToStopForClaim, func(s *State) { s.WALCheck = ApplyingLog }},
		{VotersDiffer, ToStopForClaim, func(s *State) { s.Obs.Raft = RaftDiffers }},
		{VotersDiffer, ToBePromoted, func(s *State) { s.Obs.Raft = RaftBeyondRepair }},
		{VoteUnsure, ToStopForClaim | ToClaimUnforced, func(s *State) { s.Rec.Raft[1].Etcd = 0 }},
		{PeerServes, ToStopForClaim,
			func(s *State) { s.Obs.Etcd, s.List.Self = EtcdNoLeader, ListedVoter }},
		{CatchingUpLog, ToBePromoted, func(s *State) { s.Rec.Raft[0].Etcd = 0 }},
		{VersionTooOld, ToPrefer, func(s *State) { s.Obs.PeerVersion = v37 }},
	} {
		m := machine{s: representative(Leading)}
		m.s.List = joinable()
		m.s.WALCheck = None
		c.edit(&m.s)
		var got Operation
		for i := range operationNames {
			if m.refusal(1<<i) == c.why {
				got |= 1 << i
			}
		}
		same(t, c.why.String(), got, c.want)
	}
	same(t, "the names of operations", (ToStopForClaim | ToRejoin).String(), "interrupt etcd for a claim, rejoin")
	same(t, "rows for the documents", len(Refusals()), len(refusals))
}

// A restart that may fail risks nothing once etcd has no leader (P22).
func TestUntestedStartIsRiskedWithoutALeader(t *testing.T) {
	m := machine{s: representative(Leaderless)}
	m.s.Obs.NextStartUntested = true
	same(t, "the refusal", m.refusal(ToRestartRaft), None)
}

// A claim by hand stops etcd, and goes on as an agent's claim does.
func TestOffline(t *testing.T) {
	known := Obs{Version: v36, PeerVersion: v37}
	s, first := Offline(testParams, Own{}, known)
	same(t, "the first action", first, Action{Kind: Stop, For: ToStopForClaim})
	same(t, "what the state file says", s.Obs, known)
	same(t, "the time for retries, which no tick would end", s.P.RetryFor, 0)
	s, _ = Step(s, Event{Kind: Stopped, Outcome: Done})
	same(t, "under the locks", s.InFlight, InFlight{ArbiterAction: ReadRecord, FreshRead: true})
}

// Only a pause forbids every claim. A drained pair's survivor may still need one (P19).
func TestSuspended(t *testing.T) {
	same(t, "no flag", Suspended(baseRecord()), None)
	same(t, "a pause", Suspended(Pause(baseRecord(), 0, "", Stamp{})), Paused)
	same(t, "a drain", Suspended(DrainClaim(baseRecord(), arbiter.Member{ID: idA}, arbiter.Position{}, Stamp{})), None)
}
