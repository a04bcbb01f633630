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

// readResult is the result of one request for the record.
type readResult struct {
	value   []byte
	version arbiter.Version
	err     error
	took    time.Duration
}

// transient says whether this is a failure that the next request may well not have.
func (r readResult) transient() bool {
	_, throttled := errors.AsType[*arbiter.Throttled](r.err)
	return arbiter.Class(r.err) == arbiter.ErrUnavailable && !throttled
}

// readHedged reads the register, and asks again when a request fails or takes longer than delay.
// The earlier requests go on, and the first answer counts. So a slow or a lost call costs little
// more than an ordinary one. Each request lies within the call, which therefore stays linearizable
// (A1).
func readHedged(ctx context.Context, r arbiter.Register, delay time.Duration) readResult {
	ctx, cancel := context.WithCancel(ctx)
	answers := make(chan readResult)
	begun := 0
	inFlight := 0
	defer func() {
		for cancel(); inFlight > 0; inFlight-- {
			<-answers
		}
	}()
	send := func(ctx context.Context) {
		begun++
		inFlight++
		go func() {
			at := time.Now()
			value, version, err := r.Read(ctx)
			answers <- readResult{value, version, err, time.Since(at)}
		}()
	}
	send(ctx)
	var failed *readResult // the first failure, because the others may only have met the deadline
	for inFlight > 0 {
		select {
		case <-time.After(delay):
		case got := <-answers:
			inFlight--
			if !got.transient() {
				return got
			}
			if failed == nil {
				failed = &got
			}
		}
		if begun < readAttempts && ctx.Err() == nil {
			send(connect.Fresh(ctx))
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
