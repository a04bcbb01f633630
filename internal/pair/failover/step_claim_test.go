package failover

import (
	"testing"

	"twok/arbiter"
)

func TestClaimRestsOnAReadUnderTheLocks(t *testing.T) {
	vary(t, representative(Deciding), afterRead, []variant[ending]{
		{"the read began under the locks", unchanged, ends(Deciding, None, ReadData)},
		{"it began before", func(s *State) { s.FreshRead = false }, ends(Deciding, None, ReadRecord)},
	})
}

func TestClaimLeavesAnUnsupportedEtcdAlone(t *testing.T) {
	deciding := representative(Deciding)
	deciding.Data = baseData()
	deciding.Obs.Unsupported = true
	same(t, "before the swap", afterData(deciding), ends(Releasing, Barred, Release))

	claiming := representative(Claiming)
	claiming.Rec = recordOf(idA, "mine")
	claiming.Obs.Unsupported = true
	same(t, "after the swap", afterRead(claiming), ends(Releasing, AppendFailed, Release))

	claiming.Section = LiveClaim
	same(t, "after the swap of a live claim", afterRead(claiming), ends(Leaderless, Barred))
}

func TestCallsUnderTheLocksAreRepeated(t *testing.T) {
	retryFor := func(ticks uint32) func(*State) { return func(s *State) { s.P.RetryFor = ticks } }
	deciding := representative(Deciding)
	deciding.RecStatus = Unavailable
	vary(t, deciding, afterRead, []variant[ending]{
		{"a read", retryFor(1), ends(Deciding, None)},
		{"a read without retries", retryFor(0), ends(Releasing, RecordUnavailable, Release)},
	})

	swapped := func(outcome Outcome, why Reason) func(State) ending {
		return func(s State) ending { return endingOf(replied(s, Swap, Event{Outcome: outcome, Why: why})) }
	}
	claiming := representative(Claiming)
	claiming.Purpose = ForClaim
	vary(t, claiming, swapped(Failed, RecordUnavailable), []variant[ending]{
		{"a swap", retryFor(1), ends(Claiming, None, ReadRecord)},
		{"a swap without retries", retryFor(0), ends(Releasing, RecordUnavailable, Release)},
	})
	same(t, "a swap that may have been applied is looked up, whatever its error",
		swapped(Unknown, RecordForbidden)(claiming), ends(Claiming, None, ReadRecord))
}

// Either swap may be the one that is applied, so both must name the same survivor (P1).
func TestRepeatedForcedClaimKeepsItsNewID(t *testing.T) {
	s := representative(Claiming)
	orderFor(&s, idA)
	s.Data.VoteMayNotCount = true
	s.NewID = 77
	s.StopVer = s.RecordVersion
	read := Event{Status: Readable, Record: s.Rec, Version: s.RecordVersion, FreshID: 88}
	_, actions := replied(s, ReadRecord, read)
	same(t, "the survivor", sole(t, actions).Record.Survivor, arbiter.Member{ID: 77, Name: "a"})
}

func TestClaimEndsFlapping(t *testing.T) {
	s := representative(Rechecking)
	s.Flapping = Flapping{Downtime: 20, Outages: 3}
	next, _ := reread(s)
	same(t, "the outages", next.Flapping, Flapping{})
}
