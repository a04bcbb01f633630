package watch

import (
	"context"
	"fmt"
	"sync"
	"time"

	"twok/internal/clock"
)

// Repeat runs a watcher until ctx ends. round returns the time until the next one. guard runs
// beside the rounds, and calls [Core.Guard] anew for each change of the settings.
func (c *Core) Repeat(ctx context.Context, round func(context.Context) time.Duration,
	guard func(context.Context)) {
	var beside sync.WaitGroup
	defer beside.Wait()
	beside.Go(func() { c.outbox.Run(ctx) })
	beside.Go(func() { guard(ctx) })
	for wait := time.Duration(0); clock.Sleep(ctx, wait); {
		c.roundAt.Store(new(time.Now()))
		wait = round(ctx)
	}
}

// Live implements daemon.Daemon. Without the API, each request of a round takes its whole time.
func (c *Core) Live() error {
	if age := time.Since(*c.roundAt.Load()); age > c.Patience() {
		return fmt.Errorf("no round has started for %v", age.Round(time.Second))
	}
	return nil
}

// Ready implements daemon.Daemon. It does not depend on the checks, which a restart cannot mend.
func (c *Core) Ready(context.Context) error { return c.Live() }
