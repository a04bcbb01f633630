package agent

import (
	"strings"
	"testing"

	"twok/internal/pair/failover"
)

// TestCallCanceler: when a member begins to lead alone, its read of the other member's list is cancelled, and the
// record is read once, as soon as the confirmation could follow. Other members keep their call.
func TestCallCanceler(t *testing.T) {
	const list, none = failover.LookAtList, failover.NoAction
	var h callCanceler
	ctx := h.contextFor(t.Context(), failover.Action{Kind: list}, failover.Lost)
	swap := h.contextFor(t.Context(), failover.Action{Kind: failover.Swap}, failover.Lost)
	before := failover.State{}
	for i, step := range []struct {
		phase       failover.Phase
		site        failover.ActionKind
		ended, read bool
	}{
		{failover.Lost, list, false, false},
		{failover.Leaderless, list, false, false},
		{failover.Alone, list, true, false},
		{failover.Alone, none, true, true},
		{failover.Alone, none, true, false},
		{failover.Alone, failover.Sample, true, false},
		{failover.Alone, none, true, false},
		{failover.Leaderless, none, true, false},
		{failover.Alone, none, true, true}, // without a read of the list
	} {
		var after failover.State
		after.Phase, after.Site = step.phase, step.site
		read := h.afterStep(&before, &after, failover.Event{})
		if ended := ctx.Err() != nil; ended != step.ended || read != step.read {
			t.Errorf("step %d, %+v: the call ended: %t, the record is read: %t", i, step, ended, read)
		}
		before = after
	}
	if swap.Err() != nil {
		t.Error("another action was cancelled with that call")
	}
}

// TestReadNowIsTraced: a tick that asks for the record keeps its own line, also when it changes
// nothing because a read is in flight.
func TestReadNowIsTraced(t *testing.T) {
	var b strings.Builder
	tr := &tracer{w: &b}
	var s failover.State
	for _, now := range []bool{false, true, false} {
		tr.step(lineOf(s, failover.Event{Kind: failover.Tick, Ticks: 1, ReadNow: now}, s, nil))
	}
	tr.flush()
	if !strings.Contains(b.String(), "ReadNow") {
		t.Errorf("the trace lacks ReadNow:\n%s", &b)
	}
}
