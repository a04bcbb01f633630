package agent

import (
	"strings"
	"testing"
	"time"

	"twok/internal/pair/failover"
)

// A tick follows each poll by a quarter of a tick, and a late tick is not followed by another at
// once.
func TestUntilTick(t *testing.T) {
	for now, want := range map[int64]int64{1000: 1125, 1024: 1125, 1025: 1125, 1075: 1125, 1076: 1225, 1099: 1225} {
		if got := now + untilTick(time.UnixMilli(now), 100*time.Millisecond).Milliseconds(); got != want {
			t.Errorf("at %d ms the next tick is at %d ms, want %d", now, got, want)
		}
	}
}

// The log that was read for a stop is kept until etcd has a leader again. A fenced member keeps it,
// although its etcd names a leader.
func TestNoStopFollows(t *testing.T) {
	for _, c := range []struct {
		phase failover.Phase
		etcd  failover.EtcdState
		site  failover.ActionKind
		want  bool
	}{
		{failover.Following, failover.EtcdHasLeader, failover.NoAction, true},
		{failover.Following, failover.EtcdHasLeader, failover.PrereadWAL, false},
		{failover.Lost, failover.EtcdNoLeader, failover.NoAction, false},
		{failover.Fenced, failover.EtcdHasLeader, failover.NoAction, false},
	} {
		var s failover.State
		s.Phase, s.Obs.Etcd, s.SiteAction = c.phase, c.etcd, c.site
		if canClosePrereadLog(&s) != c.want {
			t.Errorf("%+v", c)
		}
	}
}

// TestCallCanceler: when a member begins to lead alone, its read of the other member's list is
// cancelled, and the record is read once, as soon as the confirmation could follow. Other members
// keep their call.
func TestCallCanceler(t *testing.T) {
	const list, none = failover.ListMembers, failover.NoAction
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
		after.Phase, after.SiteAction = step.phase, step.site
		h.cancelObsolete(&before, &after, failover.Event{})
		read := needsRecordRead(&before, &after)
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

// The first tick with another etcd counts for no outage, and the next ones do (P26).
func TestNewEtcdIsTracedAlone(t *testing.T) {
	var b strings.Builder
	tr := &tracer{w: &b}
	var s failover.State
	e := failover.Event{Kind: failover.Tick, Ticks: 1, Obs: failover.Obs{StartID: 7}}
	for range 3 {
		tr.step(lineOf(s, e, s, nil))
		s.Obs = e.Obs
	}
	tr.flush()
	if first, rest, _ := strings.Cut(b.String(), "\n"); !strings.Contains(first, `"ticks":1,`) ||
		!strings.Contains(rest, `"ticks":2,`) {
		t.Errorf("the trace is\n%s", &b)
	}
}
