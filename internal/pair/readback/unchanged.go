package readback

import (
	"context"
	"errors"
	"time"

	"twok/arbiter"
)

// ErrChanged says that somebody uses a record.
var ErrChanged = errors.New("the record changed while it was being watched")

// readTimeout bounds one read of Unchanged.
const readTimeout = 10 * time.Second

// Unchanged reads a register until it has kept its version for the time window, by the local clock
// (P20). onRead is called after each read with the time that is left. Time during which the store
// does not answer is not counted.
//
// Errors: ErrChanged, ctx's.
func Unchanged(ctx context.Context, r arbiter.Register, version arbiter.Version,
	window time.Duration, onRead func(left time.Duration)) error {
	const pollInterval = time.Second
	left := window
	last := time.Now()
	t := time.NewTicker(pollInterval)
	defer t.Stop()
	for {
		readCtx, cancel := context.WithTimeout(ctx, readTimeout)
		_, v, err := r.Read(readCtx)
		cancel()
		now := time.Now()
		if err == nil {
			if v != version {
				return ErrChanged
			}
			left -= now.Sub(last)
		}
		last = now
		onRead(max(left, 0))
		if left <= 0 {
			return nil
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-t.C:
		}
	}
}
