package watch

import (
	"context"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"twok/internal/daemon/check"
	"twok/internal/ui"
)

const longestRound = 5 * time.Minute

// Watcher is `twok watch`.
type Watcher struct {
	*Core
	cfg      atomic.Pointer[Config]
	reloaded chan struct{} // of size one
	status   atomic.Pointer[Status]
}

// New does nothing before Run, except that it makes the run directory.
func New(cfg Config, log *zap.Logger) (*Watcher, error) {
	w := &Watcher{reloaded: make(chan struct{}, 1)}
	w.Core = NewCore(func() string { return w.cfg.Load().NotifyURLFile }, log)
	w.status.Store(&Status{Checks: []check.Result{}})
	w.Patience = func() time.Duration { return longestRound + w.cfg.Load().Interval }
	return w, w.configure(cfg)
}

func (w *Watcher) configure(cfg Config) error {
	if err := cfg.complete(); err != nil {
		return err
	}
	if err := os.MkdirAll(cfg.RunDir, 0o700); err != nil {
		return ui.Hint(err, "set --run-dir to a writable directory that a reboot empties")
	}
	w.cfg.Store(&cfg)
	return nil
}

// Run implements daemon.Daemon.
func (w *Watcher) Run(ctx context.Context) error {
	w.Repeat(ctx, w.round, w.guard)
	return nil
}

func (w *Watcher) guard(ctx context.Context) {
	for ctx.Err() == nil {
		var running sync.WaitGroup
		untilReload, stop := context.WithCancel(ctx)
		running.Go(func() { w.Guard(untilReload, w.cfg.Load().node()) })
		select {
		case <-w.reloaded:
		case <-ctx.Done():
		}
		stop()
		running.Wait()
	}
}

func (w *Watcher) round(ctx context.Context) time.Duration {
	before := w.Status()
	now := inspect(ctx, *w.cfg.Load(), w.Core, before.Account)
	if ctx.Err() != nil {
		return w.cfg.Load().Interval
	}
	w.status.Store(&now)
	for _, c := range now.Checks {
		isNews := !slices.Contains(check.Names(before.Checks, c.State), c.Name)
		if isNews && c.State != check.OK {
			w.log.Warn("a check does not pass", zap.String("check", c.Name),
				zap.String("detail", c.Detail), zap.String("remedy", c.Remedy))
		}
	}
	if now.OK && !before.OK {
		w.log.Info("no check of this node fails")
	}
	return w.cfg.Load().Interval
}

// Reload implements daemon.Daemon.
func (w *Watcher) Reload(_ context.Context, cfg Config) error {
	if err := w.configure(cfg); err != nil {
		return err
	}
	select {
	case w.reloaded <- struct{}{}:
	default:
	}
	return nil
}

// Status implements daemon.Daemon.
func (w *Watcher) Status() Status { return *w.status.Load() }
