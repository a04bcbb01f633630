package force

import (
	"context"
	"errors"
	"fmt"
	"time"

	"twok/arbiter"
	"twok/internal/clock"
)

// Progress is how far an order has come.
type Progress struct {
	Record  arbiter.Record
	Taken   bool // the agent has claimed, and appends to its WAL
	Leads   bool // the member confirmed that it leads
	Another bool // somebody else was named since
	Void    bool // nobody carried it out, and the pair became whole under it: nothing was given up
}

// ReadProgress reads how far an order of this generation has come.
func ReadProgress(ctx context.Context, r arbiter.Register, order arbiter.Record) (Progress, error) {
	b, _, err := r.Read(ctx)
	if err != nil {
		return Progress{}, err
	}
	rec, err := arbiter.Decode(b)
	if err != nil {
		return Progress{}, err
	}
	p := Progress{Record: rec}
	switch {
	case rec.ClaimNonce == order.ClaimNonce:
		p.Void = rec.WholeGeneration == rec.Generation
	case !carriesOut(rec, order):
		p.Another = true
	default:
		p.Taken = true
		p.Leads = rec.Confirmed.Index != 0 || rec.WholeGeneration == rec.Generation
	}
	return p, nil
}

// progressInterval is the time between two reads of the record in Await.
const progressInterval = 500 * time.Millisecond

// Await polls the record until the ordered member leads, another one is named, or the order is
// void. timeout bounds each read. onTaken is called once if the agent is seen to have claimed while
// its member does not lead yet.
//
// An error says why the order is still pending after wait, or that ctx has ended.
func Await(ctx context.Context, r arbiter.Register, order arbiter.Record,
	wait, timeout time.Duration, onTaken func()) (Progress, error) {
	deadline := time.Now().Add(wait)
	pending := errors.New("the member's agent did not pick it up")
	taken := false
	for {
		callCtx, cancel := context.WithTimeout(ctx, timeout)
		p, err := ReadProgress(callCtx, r, order)
		cancel()
		switch {
		case err != nil:
			pending = fmt.Errorf("the arbiter does not respond: %w", err)
		case p.Another, p.Void, p.Leads:
			return p, nil
		case p.Taken && !taken:
			taken = true
			pending = errors.New("it claimed, and does not lead yet")
			onTaken()
		}
		if time.Now().After(deadline) {
			return p, pending
		}
		if !clock.Sleep(ctx, progressInterval) {
			return p, errors.New("interrupted")
		}
	}
}

// carriesOut says whether the claims in rec carry this order out. Either the newest entry of the
// history is the order's own and has grown. Or a removed member claimed under a new ID; then the
// newest entry follows the order's entry and names no operator.
func carriesOut(rec, order arbiter.Record) bool {
	n := rec.HistoryCount()
	if n == 0 || rec.Generation <= order.Generation || rec.Fork.Index == 0 {
		return false
	}
	is := func(h arbiter.HistoryEntry) bool {
		covers := h.First <= order.Generation && order.Generation <= h.Last
		return h.Forced && covers && h.Survivor == order.Survivor.ID
	}
	last := rec.History[n-1]
	if is(last) {
		return last.Last > order.Generation
	}
	return n > 1 && is(rec.History[n-2]) && last.Forced &&
		last.By == "" && last.First == order.Generation+1
}
