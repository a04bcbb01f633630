package daemon

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"twok/internal/clock"
	"twok/internal/daemon/setting"
	"twok/internal/redact"
	"twok/internal/ui"
)

// reloadInterval is the time between two reads of --config-dir, and between two offers.
const reloadInterval = time.Second

// ReloadState says whether a daemon runs with the settings that its files hold.
type ReloadState string

// The states of a reload.
const (
	InForce ReloadState = "in-force"
	Pending ReloadState = "pending" // the daemon takes them as soon as it safely can
	Refused ReloadState = "refused" // they are wrong, and the old ones stay
)

// Reload is what /health says of the settings.
type Reload struct {
	State ReloadState `json:"state"`
	Cause string      `json:"cause,omitempty"` // why they are not in force
}

// Refusal is the cause of a refused reload, and empty otherwise.
func (r Reload) Refusal() string {
	if r.State != Refused {
		return ""
	}
	return r.Cause
}

func reloadAfter(err error) Reload {
	if err == nil {
		return Reload{State: InForce}
	}
	r := Reload{State: Refused, Cause: ui.OneLine(redact.URLs(err.Error()))}
	if errors.Is(err, ErrBusy) {
		r.State = Pending
	}
	return r
}

// reloader offers a daemon its changed settings.
type reloader[C any, S Status[S]] struct {
	daemon Daemon[C, S]
	load   func() (*loaded[C], error)
	log    *zap.Logger
	level  zap.AtomicLevel

	// inForce is what the daemon has last accepted. Changes are found by comparing values with it,
	// so a file that a flag overrides, or that only says "60s" for "1m", changes nothing.
	inForce *loaded[C]
	// overridden holds the files without effect that were logged, so that each is logged once.
	overridden map[string]string
	// last is the outcome of the last offer, or nil before the first. The routes read it.
	last atomic.Pointer[Reload]
}

func (r *reloader[C, S]) state() Reload {
	if last := r.last.Load(); last != nil {
		return *last
	}
	return Reload{State: InForce}
}

// run offers changes until ctx ends.
func (r *reloader[C, S]) run(ctx context.Context) {
	r.logOverridden(r.inForce)
	for ctx.Err() == nil {
		r.awaitAndOffer(ctx)
	}
}

// awaitAndOffer returns after the daemon's own source has changed and was offered. Follower has to
// be asked anew after that.
func (r *reloader[C, S]) awaitAndOffer(ctx context.Context) {
	outdated := make(chan struct{})
	if f, ok := r.daemon.(Follower); ok {
		go func() {
			f.AwaitChange(ctx)
			close(outdated)
		}()
	}
	for {
		var poll <-chan time.Time
		if r.inForce.configDir != "" || r.state().State != InForce {
			poll = time.After(reloadInterval)
		}
		select {
		case <-ctx.Done():
			return
		case <-poll:
			r.publish(ctx, r.offer(ctx, r.state().State != InForce))
		case <-outdated:
			r.publish(ctx, r.offer(ctx, true))
			if r.state().State != InForce {
				clock.Sleep(ctx, reloadInterval) // a source that cannot be used may count as changed at once
			}
			return
		}
	}
}

// offer loads the settings, and offers them if they have changed or if always is set.
func (r *reloader[C, S]) offer(ctx context.Context, always bool) error {
	next, err := r.load()
	if err != nil || ctx.Err() != nil {
		return err
	}
	r.logOverridden(next)
	changes := next.settings.Changes(r.inForce.settings)
	for _, c := range changes {
		if c.AtStart {
			return fmt.Errorf("the setting %s can only be changed with a restart", c.Name)
		}
	}
	if len(changes) == 0 && !always {
		return nil
	}
	if err := r.daemon.Reload(ctx, next.config); err != nil {
		return err
	}
	r.inForce = next
	r.level.SetLevel(next.logLevel)
	for _, c := range changes {
		r.log.Info("a setting changed", zap.String("name", c.Name),
			zap.String("from", setting.Abbreviate(redact.URLs(c.From))),
			zap.String("to", setting.Abbreviate(redact.URLs(c.To))))
	}
	return nil
}

// publish shows the outcome of an offer in /health, and logs it if it is news.
func (r *reloader[C, S]) publish(ctx context.Context, err error) {
	now := reloadAfter(err)
	if now == r.state() || ctx.Err() != nil {
		return
	}
	r.last.Store(&now)
	switch now.State {
	case Refused:
		r.log.Error("the new settings are not used", zap.String("error", now.Cause))
	case Pending:
		r.log.Warn("the new settings are pending", zap.String("cause", now.Cause))
	case InForce:
		r.log.Info("the settings are in force")
	}
}

func (r *reloader[C, S]) logOverridden(l *loaded[C]) {
	for file, origin := range l.overridden {
		if r.overridden[file] == "" {
			r.log.Warn("a file in --config-dir has no effect",
				zap.String("name", file), zap.String("overridden_by", origin))
		}
	}
	r.overridden = l.overridden
}
