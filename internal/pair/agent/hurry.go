package agent

import (
	"context"

	"twok/internal/connect"
	"twok/internal/pair/failover"
)

// callCanceler cancels calls that are in the way, so that the long timeouts which a distant site
// needs do not delay a failover. It affects only the timing, and no decision (P20). Only the loop
// uses it.
type callCanceler struct {
	cancelMemberCall  context.CancelFunc // of the last site action that may wait for the other member
	cancelArbiterCall context.CancelFunc // of the last call to the arbiter
}

// recheckTimeout is for the read after the append. etcd starts whether that is answered or not.
const recheckTimeout = arbiterTimeout / 3

// contextFor returns the context for an action that begins in a phase.
func (c *callCanceler) contextFor(ctx context.Context, act failover.Action,
	p failover.Phase) context.Context {
	switch {
	case waitsForOther(act.Kind):
		cancelIfSet(c.cancelMemberCall) // the last call is answered; this frees its context
		ctx, c.cancelMemberCall = context.WithCancel(ctx)
	case act.Kind == failover.ReadRecord, act.Kind == failover.Swap:
		cancelIfSet(c.cancelArbiterCall)
		timeout := arbiterTimeout
		switch p {
		case failover.Rechecking:
			timeout = recheckTimeout
			fallthrough
		case failover.Leaderless, failover.Deciding, failover.Claiming:
			ctx = connect.Ahead(ctx) // the connections of a claim are opened while claim-after runs
		}
		ctx, c.cancelArbiterCall = context.WithTimeout(ctx, timeout)
	}
	return ctx
}

// cancelAll cancels the calls to the other member and to the arbiter.
func (c *callCanceler) cancelAll() {
	cancelIfSet(c.cancelMemberCall)
	cancelIfSet(c.cancelArbiterCall)
}

func waitsForOther(k failover.ActionKind) bool {
	switch k {
	case failover.LookAtList, failover.Compare, failover.WriteToken, failover.Sample,
		failover.TakeLead, failover.RemoveVoter, failover.UpdateURLs:
		return true
	}
	return false
}

func cancelIfSet(cancel context.CancelFunc) {
	if cancel != nil {
		cancel()
	}
}

// afterStep is called after each step. It ends a call that is in the way of a claim, and one of a
// rejoin once this member is a voter with a leader. It says whether to read the record at the next
// tick: a survivor confirms its claim (P10) after a read, and the other member waits for that.
func (c *callCanceler) afterStep(before, after *failover.State, e failover.Event) (read bool) {
	alone := after.Phase == failover.Alone
	led := alone || after.Phase == failover.Leading || after.Phase == failover.Following
	if led && (after.Site == failover.LookAtList || after.Site == failover.Compare) ||
		e.Kind == failover.Tick && waitsForOther(before.Site) && before.SiteBlocks(e) {
		cancelIfSet(c.cancelMemberCall)
	}
	if after.KeepsPairDown() {
		cancelIfSet(c.cancelArbiterCall)
	}
	waited := before.Phase != failover.Alone || before.Site == failover.LookAtList
	return alone && waited && after.Site == failover.NoAction
}
