package recordtext

import (
	"fmt"
	"time"

	"twok/arbiter"
	"twok/internal/pair/failover"
	"twok/internal/ui"
)

// maxWriteInterval is the longest time without a write to the record while the agents run. The
// leader's agent marks the record about once a minute, and a survivor that is alone confirms as
// often (P10, P15).
const maxWriteInterval = 3 * time.Minute

// Retired and RetiredRemedy are what every command says of a record that a pair has left (P3).
const (
	Retired       = "the record is retired: the pair has moved to another one"
	RetiredRemedy = "give this member's agent the arbiter that the other agent uses " +
		"(docs/tasks/move-store.md)"
)

// Explain says what a record means, for people: who survives, since when, whether the pair is
// whole, and what would happen if the network partitioned now. Ages are by the writers' clocks.
func Explain(r arbiter.Record, now time.Time) (sentences []string) {
	if failover.IsRetired(r) { // the rest of it is a copy of the other record, as that was then
		return []string{
			fmt.Sprintf("This record was retired %s, because the pair has moved to another one. "+
				"No member can take over by it, even with a forced claim.", Age(r.WrittenAt, now)),
			"If a member still uses it, " + RetiredRemedy + ".",
		}
	}
	add := func(format string, args ...any) {
		sentences = append(sentences, fmt.Sprintf(format, args...))
	}
	name := fmt.Sprintf("the member %s", arbiter.FormatID(r.Survivor.ID))
	if r.Survivor.Name != "" {
		name = fmt.Sprintf("%s (%s)", ui.Printable(r.Survivor.Name), arbiter.FormatID(r.Survivor.ID))
	}
	whole := r.WholeGeneration == r.Generation
	givenBack := r.WholeGeneration != 0 && !whole // the claimant's etcd did not start (P21)
	alone := r.Survivor.ID != 0 && r.WholeGeneration == 0
	ordered := failover.Ordered(r, r.Survivor.ID)
	unwritten := now.Sub(time.UnixMilli(r.WrittenAt))
	stale := r.WrittenAt != 0 && unwritten > maxWriteInterval
	newest, _ := r.Newest()
	is := "is"
	if stale {
		is = "was"
	}
	switch {
	case ordered:
		add("An administrator ordered %s to take over (%s), %s. Its agent has not carried this out "+
			"yet: is it running?", name, ui.Printable(r.Reason), Age(r.ClaimedAt, now))
	case givenBack:
		add("%s was to take over, but its etcd did not start, so its agent gave the claim back %s.",
			name, Age(r.ClaimedAt, now))
	case alone && r.Drain && r.HandOver:
		add("%s leads alone, and claimed %s: the other member handed over, and rejoins when it starts.",
			name, Age(r.ClaimedAt, now))
	case alone && r.Drain:
		add("%s leads alone, and claimed %s: the other member is drained.",
			name, Age(r.ClaimedAt, now))
	case alone && r.Confirmed.Index != 0:
		add("%s leads alone: it claimed %s, and last confirmed %s that it leads.",
			name, Age(r.ClaimedAt, now), Age(r.ConfirmedAt, now))
	case alone:
		add("%s claimed %s to take over, and has not confirmed yet that it leads.",
			name, Age(r.ClaimedAt, now))
	case whole && failover.IsDrain(newest):
		add("The pair %s whole, as noted %s. Before that, %s was alone for a %s.",
			is, Age(r.WholeAt, now), name, Kind(newest))
	case whole && r.Survivor.ID != 0:
		add("The pair %s whole, as noted %s. Its last survivor was %s.", is, Age(r.WholeAt, now), name)
	case whole:
		add("The pair %s whole, as noted %s. No member has had to take over since this record "+
			"was created.",
			is, Age(r.WholeAt, now))
	default:
		add("The record is new: the pair has not been whole with it yet.")
	}
	switch why := failover.Suspended(r); {
	case why != failover.None:
		add("If the network partitioned now, writes would stop: the pair is %s.", why)
		if r.Note != "" {
			add("The record's note says: %s.", ui.Printable(r.Note))
		}
	case whole && stale:
		add("No agent has written this record for %v. Either the agents are stopped or cannot reach "+
			"it, in which case no member could take over, or the pair has moved to another record.",
			unwritten.Round(time.Second))
	case whole:
		add("If the network partitioned now, one of the two would take over, "+
			"as generation %d, if its agent runs and uses this record.", r.Generation+1)
	case ordered:
		add("Until then no member accepts writes, except an overridden survivor that has not " +
			"noticed yet.")
	case givenBack:
		add("Either member may take over now, if its agent runs and reaches this record.")
	case alone:
		add("If the network partitioned now, only this member could take over; " +
			"the other one rejoins when it reaches it.")
	default:
		add("If the network partitioned now, writes would stop: neither member has the pair token yet.")
	}
	switch {
	case ordered || !r.Forced:
	case r.Fork.Index == 0:
		add("An administrator forced a claim (%s). It was not carried out before the pair was "+
			"whole: it is void.", ui.Printable(r.Reason))
	default:
		add("The last claim was forced by an administrator: writes on the other side may have been lost.")
	}
	if stale && !whole {
		add("Nothing was written to the record for %s: is the leader's agent running, and can it reach "+
			"the arbiter?",
			unwritten.Round(time.Second))
		if alone {
			add("If that member is permanently gone, twok arbiter claim lets the other one take over with " +
				"the data that it has.")
		}
	}
	return sentences
}
