package agent

import (
	"context"

	"twok/internal/failover"
)

// hurry lets a survivor confirm its claim (P10) as soon as it leads, because the other member
// cannot return before that. The core confirms after a read of the record, if no other site action
// is out. hurry changes only when that happens (P20). Only the loop uses it.
type hurry struct {
	endLook context.CancelFunc // of the last look at the other member's list
}

// within returns the context for an action.
func (h *hurry) within(ctx context.Context, act failover.Action) context.Context {
	if act.Kind == failover.LookAtList {
		h.end() // the last look is answered; this frees its context
		ctx, h.endLook = context.WithCancel(ctx)
	}
	return ctx
}

func (h *hurry) end() {
	if h.endLook != nil {
		h.endLook()
	}
}

// stepped is called after each step, and says whether to read the record at the next tick. When the
// member leads alone, stepped ends the look at the lost member's list, because that look would
// wait for its deadline.
func (h *hurry) stepped(before, after *failover.State) (read bool) {
	alone := after.Phase == failover.Alone
	if alone || after.Phase == failover.Fenced && !after.Locked { // a stop waits for that look, too
		h.end()
	}
	waited := before.Phase != failover.Alone || before.Site == failover.LookAtList
	return alone && waited && after.Site == failover.NoAction
}
