package maintain

import (
	"context"
	"errors"
	"time"

	"twok/arbiter"
	"twok/internal/pair/failover"
)

// Edit makes the next record. It returns its argument if there is nothing to do.
type Edit func(arbiter.Record, failover.Stamp) (arbiter.Record, error)

// Change swaps the record for what edit makes of it, and returns the record as it is then. The
// agents write the record, too, so edit may be called several times. After a lost reply the record
// is read again (P1).
//
// Errors: edit's, or of the arbiter's and the codec's classes.
func Change(ctx context.Context, r arbiter.Register, edit Edit) (arbiter.Record, error) {
	sent := ""
	for {
		b, v, err := r.Read(ctx)
		if err != nil {
			return arbiter.Record{}, err
		}
		rec, err := arbiter.Decode(b)
		if err != nil || rec.Nonce == sent {
			return rec, err
		}
		st := failover.Stamp{Nonce: arbiter.NewNonce(), Now: time.Now().UnixMilli()}
		next, err := edit(rec, st)
		if err != nil || next == rec {
			return rec, err
		}
		b, err = arbiter.Encode(next)
		if err != nil {
			return rec, err
		}
		err = r.CompareAndSwap(ctx, v, b)
		switch arbiter.Class(err) {
		case nil:
			return next, nil
		case arbiter.ErrConflict, arbiter.ErrUnknown:
			sent = next.Nonce
		default:
			return rec, err
		}
		select {
		case <-ctx.Done():
			return rec, errors.Join(err, ctx.Err())
		case <-time.After(50 * time.Millisecond):
		}
	}
}
