package agent

import (
	"context"
	"errors"
	"fmt"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"twok/internal/daemon"
	"twok/internal/pair/failover"
)

const (
	// reloadGap is how long a reload waits for a moment in which no call is in flight, before it
	// cancels the calls. In a partition there nearly always is one.
	reloadGap = time.Second
	// reloadTimeout is how long a reload waits in all before it counts as pending.
	reloadTimeout = 3 * time.Second
)

// reloadRequest is a configuration on its way to the loop.
type reloadRequest struct {
	cfg   *Config
	local *clientv3.Client // becomes Agent.local
	began time.Time
	done  chan error // of size one; the loop answers once, unless the agent is stopping
}

func busy(why string) error { return fmt.Errorf("%w: %s", daemon.ErrBusy, why) }

// Reload puts a configuration in force, between two operations (P29). The data directory, the etcd
// and the trace must be the same as before.
func (a *Agent) Reload(ctx context.Context, cfg Config) error {
	next, err := cfg.connect()
	if err != nil {
		return err
	}
	local, err := next.Dialer.Client(next.ClientURL)
	if err != nil {
		return errors.Join(err, next.client.Close())
	}
	req := &reloadRequest{cfg: next, local: local, began: time.Now(), done: make(chan error, 1)}
	select {
	case a.reloads <- req:
		select {
		case err = <-req.done:
		case <-ctx.Done():
			return ctx.Err() // the loop may still take the clients, and the process is ending
		}
	case <-time.After(reloadTimeout):
		err = busy("the agent is waiting for its data directory")
	case <-ctx.Done():
		err = ctx.Err()
	}
	if err != nil {
		return errors.Join(err, next.client.Close(), local.Close())
	}
	return nil
}

// tryReload applies the waiting configuration, gives it back, or lets it wait for the next
// iteration.
func (l *loop) tryReload(running, lifetime context.Context) {
	req := l.reload
	old := l.agent.cfg()
	change := failover.Reload{
		Params: req.cfg.Params(), OldTick: uint64(old.Tick), NewTick: uint64(req.cfg.Tick),
		NewArbiter: req.cfg.ArbiterName != old.ArbiterName, NewMode: req.cfg.Mode != old.Mode,
		Enforced: old.Mode == daemon.Enforce,
	}
	waited := time.Since(req.began)
	var err error
	switch {
	case l.state.MustEnforce(change):
		err = busy("this member's etcd could lead alone, so the agent keeps it stopped " +
			"until it has rejoined")
	case l.state.MayReload(change):
		l.agent.stopWorkers()
		l.agent.reconfigure(req, change)
		actions := l.reloadCore(change)
		l.agent.startWorkers(running, lifetime) // only now, because they publish the status
		l.dispatch(actions)
	case waited > reloadTimeout:
		err = busy("a claim or a rejoin is in progress")
	default:
		cancellable := l.state.SiteAction == failover.NoAction || waitsForOther(l.state.SiteAction)
		if waited > reloadGap && l.state.Settled() && cancellable {
			l.calls.cancelAll()
		}
		return
	}
	req.done <- err
	l.reload = nil
}

// reconfigure gives the new configuration to everything but the core. No worker runs, and no
// action is in flight.
func (a *Agent) reconfigure(req *reloadRequest, c failover.Reload) {
	old := a.config.Swap(req.cfg)
	time.AfterFunc(time.Second, func() { // a request to /readyz may still use it
		if err := old.client.Close(); err != nil {
			a.log.Debug("failed to close the previous client", zap.Error(err))
		}
	})
	a.local = req.local
	cfg := a.observerConfig()
	a.poller.Reconfigure(cfg)
	a.inspector.Reconfigure(cfg)
	if c.NewMode {
		a.gateStart()
	}
	a.saveEtcdSettings()
}

// reloadCore gives the core its new settings, and returns what it asks for.
func (l *loop) reloadCore(change failover.Reload) []failover.Action {
	a := l.agent
	if change.NewMode && l.modeOff {
		// There were no ticks in the mode off, so what the core knows may be of any age.
		l.state = failover.New(l.state.P, a.stateFile.OwnClaim())
		a.trace.step(startLine(l.state, a.stateFile.GenerationsSeen(), false))
	}
	l.modeOff = a.cfg().Mode == daemon.Off
	next, actions := l.state.Reloaded(change)
	line := lineOf(l.state, failover.Event{}, next, actions)
	line.Event = reloadEvent
	line.Reload = &change
	a.publishStep(l.state, failover.Event{}, next, line, a.cfg().Etcd.Process())
	a.publishStart(&l.state, &next)
	l.state = next
	l.setIdle(false)
	return actions
}
