package agent

import (
	"context"
	"errors"
	"time"

	"twok/arbiter"
	"twok/internal/connect"
)

// readAttempts is how many requests one read of the record may make.
const readAttempts = 3

// readResult is what one request for the record brought.
type readResult struct {
	value   []byte
	version arbiter.Version
	err     error
	took    time.Duration
}

// transient says whether the next request may well succeed.
func (r readResult) transient() bool {
	_, throttled := errors.AsType[*arbiter.Throttled](r.err)
	return arbiter.Class(r.err) == arbiter.ErrUnavailable && !throttled
}

// readHedged reads the register, and asks again when a request fails or is overdue. The earlier
// requests go on, and the first answer counts. So a slow or a lost call costs little more than an
// ordinary one. Each request lies within the call, which therefore stays linearizable (A1).
func readHedged(ctx context.Context, r arbiter.Register, overdue time.Duration) readResult {
	ctx, cancel := context.WithCancel(ctx)
	answers := make(chan readResult)
	begun := 0
	out := 0
	defer func() {
		for cancel(); out > 0; out-- {
			<-answers
		}
	}()
	ask := func(ctx context.Context) {
		begun++
		out++
		go func() {
			at := time.Now()
			value, version, err := r.Read(ctx)
			answers <- readResult{value, version, err, time.Since(at)}
		}()
	}
	ask(ctx)
	var failed *readResult // the first failure, because the others may only have met the deadline
	for out > 0 {
		select {
		case <-time.After(overdue):
		case got := <-answers:
			out--
			if !got.transient() {
				return got
			}
			if failed == nil {
				failed = &got
			}
		}
		if begun < readAttempts && ctx.Err() == nil {
			ask(connect.Fresh(ctx))
		}
	}
	return *failed
}

// hedgeDelay follows from the last read that was answered. A new connection takes three times as
// long as one that was opened ahead.
func (x *executor) hedgeDelay() time.Duration {
	last := time.Duration(x.readLatency.Load())
	return min(max(4*last, 500*time.Millisecond), arbiterTimeout/readAttempts)
}
