package main

import (
	"fmt"
	"time"

	"twok/arbiter"
	"twok/internal/pair/failover"
	"twok/internal/ui"
)

// quietFor is the longest time without a write to the record while the agents run. The leader's
// agent marks the record about once a minute, and a lone survivor confirms as often (P10, P15).
const quietFor = 3 * time.Minute

// words says what a record means, for people: who survives, since when, whether the pair is
// whole, and what would happen if the link were cut now. Ages are by the writers' clocks.
func words(r arbiter.Record, now time.Time) (ws []string) {
	say := func(format string, args ...any) { ws = append(ws, fmt.Sprintf(format, args...)) }
	name := fmt.Sprintf("the member %s", arbiter.FormatID(r.Survivor.ID))
	if r.Survivor.Name != "" {
		name = fmt.Sprintf("%s (%s)", ui.Printable(r.Survivor.Name), arbiter.FormatID(r.Survivor.ID))
	}
	whole := r.WholeGeneration == r.Generation
	back := r.WholeGeneration != 0 && !whole // P21
	lone := r.Survivor.ID != 0 && r.WholeGeneration == 0
	ordered := failover.Ordered(r, r.Survivor.ID)
	silent := now.Sub(time.UnixMilli(r.WrittenAt))
	quiet := r.WrittenAt != 0 && silent > quietFor
	newest, _ := r.Newest()
	is := "is"
	if quiet {
		is = "was"
	}
	switch {
	case ordered:
		say("An operator ordered %s to take over (%s), %s. Its agent has not carried this out yet: "+
			"does it run?", name, ui.Printable(r.Reason), since(r.ClaimedAt, now))
	case back:
		say("%s was to take over, but its etcd did not start, so its agent gave the claim back %s.",
			name, since(r.ClaimedAt, now))
	case lone && r.Drain && r.HandOver:
		say("%s leads alone, and claimed %s: the other member handed over, and rejoins when it starts.",
			name, since(r.ClaimedAt, now))
	case lone && r.Drain:
		say("%s leads alone, and claimed %s: the other member is drained.",
			name, since(r.ClaimedAt, now))
	case lone && r.Confirmed.Index != 0:
		say("%s leads alone: it claimed %s, and last confirmed %s that it leads.",
			name, since(r.ClaimedAt, now), since(r.ConfirmedAt, now))
	case lone:
		say("%s claimed %s to take over, and has not confirmed yet that it leads.",
			name, since(r.ClaimedAt, now))
	case whole && failover.IsDrain(newest):
		say("The pair %s whole, as noted %s. Before that, %s was alone for a %s.",
			is, since(r.WholeAt, now), name, kindOf(newest))
	case whole && r.Survivor.ID != 0:
		say("The pair %s whole, as noted %s. Its last survivor was %s.", is, since(r.WholeAt, now), name)
	case whole:
		say("The pair %s whole, as noted %s. No member had to take over since this record was made.",
			is, since(r.WholeAt, now))
	default:
		say("The record is new: the pair has not been whole with it yet.")
	}
	switch why := failover.Suspended(r); {
	case why != failover.None:
		say("If the network partitioned now, nothing would write: the pair is %s.", why)
		if r.Note != "" {
			say("The record's note says: %s.", ui.Printable(r.Note))
		}
	case whole && quiet:
		say("No agent has written this record for %v. Either the agents are off or do not reach it, "+
			"and then no member could take over, or the pair has another record by now.",
			silent.Round(time.Second))
	case whole:
		say("If the network partitioned now, one of the two would take over, "+
			"as generation %d, if its agent runs and uses this record.", r.Generation+1)
	case ordered:
		say("Until then nothing writes, but for a survivor that was overridden and does not know yet.")
	case back:
		say("Either member may take over now, if its agent runs and reaches this record.")
	case lone:
		say("If the network partitioned now, only this member could take over; " +
			"the other one rejoins when it reaches it.")
	default:
		say("If the network partitioned now, nothing would write: neither member has the pair token yet.")
	}
	switch {
	case ordered || !r.Forced:
	case r.Fork.Index == 0:
		say("An operator had forced a claim (%s). "+
			"Nobody carried it out before the pair was whole: it is void.", ui.Printable(r.Reason))
	default:
		say("The last claim was forced by an operator: writes of the other side may have been given up.")
	}
	if quiet && !whole {
		say("Nothing was written to the record for %s: "+
			"does the agent of the member that leads run, and reach the arbiter?", silent.Round(time.Second))
		if lone {
			say("If that member is gone for good, " +
				"twok arbiter claim lets the other one take over, with what it has.")
		}
	}
	return ws
}

// since is an age for a sentence.
func since(ms int64, now time.Time) string {
	if ms == 0 {
		return "at an unknown time"
	}
	switch age := now.Sub(time.UnixMilli(ms)); {
	case age >= 48*time.Hour:
		return fmt.Sprintf("%d days ago", age/(24*time.Hour))
	case age >= 0:
		return fmt.Sprintf("%v ago", age.Round(time.Second))
	}
	at := time.UnixMilli(ms).UTC().Format("2006-01-02 15:04:05Z")
	return "at " + at + ", by a clock ahead of this one"
}
