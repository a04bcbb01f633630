package watch

import (
	"context"
	"fmt"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"twok/internal/clock"
	"twok/internal/daemon/check"
	"twok/internal/ui"
)

// Watcher is `twok watch`.
type Watcher struct {
	core     *Core
	log      *zap.Logger
	cfg      atomic.Pointer[Config]
	reloaded chan struct{} // of size one
	status   atomic.Pointer[Status]
	roundAt  atomic.Pointer[time.Time]
}

// New does nothing before Run, except that it makes the run directory.
func New(cfg Config, log *zap.Logger) (*Watcher, error) {
	w := &Watcher{log: log, reloaded: make(chan struct{}, 1)}
	w.core = NewCore(func() string { return w.cfg.Load().NotifyURLFile }, log)
	w.status.Store(&Status{Checks: []check.Result{}})
	w.roundAt.Store(new(time.Now()))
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
	var beside sync.WaitGroup
	defer beside.Wait()
	beside.Go(func() { w.core.SendNotifications(ctx) })
	beside.Go(func() { w.keepChecking(ctx) })
	for ctx.Err() == nil {
		untilReload, stop := context.WithCancel(ctx)
		beside.Go(func() {
			defer stop()
			select {
			case <-w.reloaded:
			case <-ctx.Done():
			}
		})
		w.core.Run(untilReload, w.cfg.Load().node())
	}
	return nil
}

func (w *Watcher) keepChecking(ctx context.Context) {
	for wait := time.Duration(0); clock.Sleep(ctx, wait); wait = w.cfg.Load().Interval {
		w.roundAt.Store(new(time.Now()))
		before := w.Status()
		now := inspect(ctx, *w.cfg.Load(), w.core, before.Account)
		if ctx.Err() != nil {
			return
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
	}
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

// Live implements daemon.Daemon. Without the API, each request of a round takes its whole time.
func (w *Watcher) Live() error {
	const longestRound = 5 * time.Minute
	if age := time.Since(*w.roundAt.Load()); age > longestRound+w.cfg.Load().Interval {
		return fmt.Errorf("no round has started for %v", age.Round(time.Second))
	}
	return nil
}

// Ready implements daemon.Daemon.
func (w *Watcher) Ready(context.Context) error { return w.Live() }

// Collectors implements daemon.Daemon.
func (w *Watcher) Collectors() []prometheus.Collector { return w.core.Collectors() }
