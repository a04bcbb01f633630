package failover

import "testing"

// renewals counts the reads of the record and the token writes of an agent that starts beside a
// whole pair's leader. Each write ends with outcome.
func renewals(ticks uint32, learners uint8, outcome Outcome) (reads, writes int) {
	whole := representative(Leading)
	whole.Obs.Voters.Learners = learners
	whole.Obs.Commit = 3 // too few entries for a regular renewal
	whole.Rec.MarkIndex = 3
	s := New(testParams, Own{})
	s.DiscardedAt = whole.Rec.Generation
	for range ticks {
		events := []Event{{Kind: Tick, Obs: whole.Obs}}
		for i := 0; i < len(events); i++ {
			var actions []Action
			s, actions = Step(s, events[i])
			if asks(actions, ReadRecord) {
				reads++
				events = append(events, Event{Kind: RecordRead, Outcome: Done, Status: Readable,
					Record: whole.Rec, Version: whole.RecordVersion, Seen: whole.HighestGeneration})
			}
			if asks(actions, Swap) {
				events = append(events, Event{Kind: Swapped, Outcome: Done, Version: whole.RecordVersion})
			}
			if asks(actions, WriteToken) {
				writes++
				events = append(events, Event{Kind: TokenWritten, Outcome: outcome, Token: whole.Tok})
			}
		}
	}
	return reads, writes
}

// A third voter may have come and gone while no agent ran (P5).
func TestFirstRenewal(t *testing.T) {
	retry := testParams.TokenRenewAfter / 6
	if _, writes := renewals(2, 0, Done); writes != 1 {
		t.Errorf("%d writes in the first two ticks", writes)
	}
	idleReads, writes := renewals(3*retry, 0, Done)
	if writes != 1 {
		t.Errorf("%d writes although the first one succeeded", writes)
	}
	if _, writes := renewals(3*retry, 0, Failed); writes != 3 {
		t.Errorf("%d attempts, want one in each %d ticks", writes, retry)
	}
	if reads, writes := renewals(3*retry, 1, Done); writes != 0 || reads > idleReads {
		t.Errorf("beside a learner: %d writes, and %d reads in place of %d", writes, reads, idleReads)
	}
}
