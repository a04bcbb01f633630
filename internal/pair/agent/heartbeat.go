package agent

import (
	"context"
	"os"
	"time"

	"twok/internal/clock"
	"twok/internal/notify"
)

// heartbeatRetry keeps one failed call from looking like a lost pair.
const heartbeatRetry = 10 * time.Second

// runHeartbeat calls the heartbeat URL while the pair is protected, until ctx ends. Each call has
// its own view, so that no retry speaks of a pair that has lost its protection since.
func (a *Agent) runHeartbeat(ctx context.Context) {
	cfg := a.cfg()
	hook := notify.NewHook(cfg.HeartbeatURLFile, os.Getenv)
	for wait := newsInterval; clock.Sleep(ctx, wait); {
		wait = newsInterval
		if !a.newsView(ctx).Protected() {
			continue
		}
		wait = cfg.HeartbeatURLInterval
		if _, err := hook.Get(ctx); err != nil && ctx.Err() == nil {
			a.warnAtTimes("the heartbeat failed and will be retried", err)
			wait = min(wait, heartbeatRetry)
		}
	}
}
