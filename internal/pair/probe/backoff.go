package probe

import (
	"context"
	"errors"
	"time"

	"twok/arbiter"
	"twok/internal/clock"
)

const (
	// firstBackoff is the first pause where the store names none. It doubles up to maxBackoff.
	firstBackoff, maxBackoff = time.Second, 8 * time.Second
	// maxRetryAfter is the longest pause that a store may ask for. A longer one ends the probe.
	maxRetryAfter = time.Minute
	// maxBackoffs is how many pauses in a row, with nothing gained, end the probe.
	maxBackoffs = 6
)

// backoffFor says how long to wait after err, when n pauses in a row have gone before. It returns
// false if waiting does not help with err, or has gone on for too long. Waiting helps with a store
// that limits the rate of requests, and with a client that has no addresses or credentials yet.
func backoffFor(err error, n int) (time.Duration, bool) {
	t, throttled := errors.AsType[*arbiter.Throttled](err)
	if n >= maxBackoffs || !throttled && !errors.Is(err, arbiter.ErrPending) {
		return 0, false
	}
	if throttled && t.After > 0 {
		return t.After, t.After <= maxRetryAfter
	}
	return min(firstBackoff<<n, maxBackoff), true
}

// slowest returns the error that asks for the longest pause, or nil if waiting helps with none.
func slowest(errs []error) (worst error) {
	var longest time.Duration
	for _, err := range errs {
		if d, _ := backoffFor(err, 0); d > longest {
			worst = err
			longest = d
		}
	}
	return worst
}

// backOff makes the pause after err, and says whether to try again.
func backOff(ctx context.Context, err error, n int) bool {
	d, ok := backoffFor(err, n)
	return ok && clock.Sleep(ctx, d)
}

// maxUnanswered is how often in a row a call without an answer is repeated. On a lossy link some
// of a probe's hundreds of calls always fail.
const maxUnanswered = 2

// unanswered says whether to repeat a call at once, which has failed n times before.
func unanswered(err error, n int) bool {
	_, throttled := errors.AsType[*arbiter.Throttled](err)
	return n < maxUnanswered && !throttled && arbiter.Class(err) == arbiter.ErrUnavailable
}

// withRetries makes a call, which must be safe to repeat, again after a pause or a lost answer.
func withRetries(ctx context.Context, call func() error) error {
	for n := 0; ; n++ {
		if err := call(); !backOff(ctx, err, n) && !unanswered(err, n) {
			return err
		}
	}
}

// countThrottled notes a call that the store has throttled.
func (p *prober) countThrottled(err error) {
	if _, ok := errors.AsType[*arbiter.Throttled](err); ok {
		p.throttled.Add(1)
	}
}
