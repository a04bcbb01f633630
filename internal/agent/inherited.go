package agent

import (
	"context"
	"errors"
	"net/http"
	"reflect"

	"go.uber.org/zap"

	"twok/internal/daemon"
	"twok/internal/failover"
	"twok/internal/inherit"
	"twok/internal/preflight"
)

// Remembered returns the settings that the etcd of a data directory had when its agent last took
// any, or nil. The check data-dir reports a state file that cannot be read.
func Remembered(dataDir string) *inherit.Etcd {
	d, _ := readMemory(dataDir)
	return d.Etcd
}

// rememberEtcd keeps etcd's settings for a start of the agent while etcd is down.
func (a *Agent) rememberEtcd() {
	err := a.mem.change(func(d *memoryFile) bool {
		changed := a.cfg.Remember != nil && !reflect.DeepEqual(d.Etcd, a.cfg.Remember)
		if changed {
			d.Etcd = a.cfg.Remember
		}
		return changed
	})
	if err != nil {
		a.log.Warn("etcd's settings could not be stored", zap.Error(err))
	}
}

// Waiting stands in for an agent that has found no etcd yet, and so has no data directory. It only
// answers at the health listener.
type Waiting struct{ a *Agent }

// NewWaiting needs Mode, ArbiterName, Doubts and Logger of cfg.
func NewWaiting(cfg Config) Waiting {
	a := &Agent{yield: make(chan struct{}, 1)}
	a.log = cfg.Logger
	a.status.Store(&Status{Role: failover.Starting.String(), Unprotected: true,
		Reason: failover.EtcdDown.String(), Remedy: "start etcd, or give its --data-dir",
		WaitingFor: "an etcd to start on this machine", Mode: string(cfg.Mode),
		Arbiter: failover.RecordUnread.String(), ArbiterName: cfg.ArbiterName,
		Etcd:     EtcdStatus{State: etcdStates[failover.EtcdAway], Mode: "signal"},
		Checks:   []preflight.Result{preflight.OfSettings(preflight.Settings{Doubts: cfg.Doubts})},
		Warnings: []string{}, Others: []Other{}})
	a.health = daemon.Health{Metrics: a.metricsHandler(), Status: http.HandlerFunc(a.serveStatus),
		Live:  func() error { return nil },
		Ready: func(context.Context) error { return errors.New("no etcd runs on this machine") }}
	return Waiting{a}
}

// Run returns when ctx ends or Yield was called.
func (w Waiting) Run(ctx context.Context) error {
	w.a.log.Warn("waiting for an etcd to start on this machine, to take its settings")
	select {
	case <-ctx.Done():
	case <-w.a.yield:
	}
	return nil
}

func (w Waiting) ServeHTTP(rw http.ResponseWriter, r *http.Request) { w.a.ServeHTTP(rw, r) }

// Yield ends Run.
func (w Waiting) Yield() { w.a.Yield() }

// Refused says in the status why the etcd that was found cannot be used.
func (w Waiting) Refused(why string) { w.a.Refused(why) }
