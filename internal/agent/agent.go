package agent

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"twok/internal/daemon"
	"twok/internal/etcdapi"
	"twok/internal/etcdproc"
	"twok/internal/failover"
)

// Agent is one member's agent.
type Agent struct {
	executor

	dialer *etcdapi.Dialer
	watch  *watcher
	trace  *tracer
	checks checks
	dir    fs.FileInfo      // the data directory that is locked
	served *clientv3.Client // asks whether this member serves clients

	yield chan struct{} // of size one: another agent of this process is to take over

	statusChanged chan struct{} // of size one; see reportSoon

	status   atomic.Pointer[Status]
	alive    atomic.Pointer[time.Time] // the loop's last turn; nil: the loop does not run
	settings atomic.Pointer[string]    // what is wrong with changed settings
	restored atomic.Bool               // see detectRestore

	health       daemon.Health
	since        time.Time       // when the core entered its phase
	certificates map[string]bool // those with an expiry metric; only runChecks uses this

	// These belong to the site action that runs; there is one at a time.
	campaigns func() // ends the last release's campaign; nil: there was none
	differs   uint64 // the member ID under which etcd's own hashes have differed
	pace      pace   // of the writes to etcd

	signs    survivorSigns
	handOver handOver
	search   search
	launch   launch
}

// New checks the configuration and prepares an agent; Run runs it.
func New(cfg Config) (*Agent, error) {
	cfg = cfg.Default()
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	a := &Agent{
		dialer: &etcdapi.Dialer{ClientTLS: cfg.ClientTLS, PeerTLS: cfg.PeerTLS,
			ClientRoots: cfg.ClientRoots, PeerRoots: cfg.PeerRoots},
		trace:  &tracer{w: cfg.Trace},
		checks: checks{phase: make(chan struct{}, 1)}, yield: make(chan struct{}, 1),
		search: search{wanted: make(chan error, 1)},
	}
	a.statusChanged = make(chan struct{}, 1)
	a.executor = newExecutor(cfg, a)
	var err error
	if a.served, err = a.dialer.Client(cfg.ClientURL); err != nil {
		return nil, err
	}
	first := Status{Role: failover.Starting.String(), Unprotected: true, Reason: "starting"}
	cfg.Mode.onto(&first)
	a.status.Store(&first)
	a.health = daemon.Health{Live: a.live, Ready: a.ready, Metrics: a.metricsHandler(),
		Status: http.HandlerFunc(a.serveStatus)}
	return a, nil
}

// Run runs the agent. It returns when ctx ends, after an open section and, in supervise mode, etcd
// have ended. It fails earlier if another agent has the data directory or the memory is unreadable.
func (a *Agent) Run(ctx context.Context) (err error) {
	defer func() { err = errors.Join(err, a.served.Close()) }()
	if err := a.ensureDataDir(ctx); err != nil || ctx.Err() != nil {
		return err
	}
	dir, err := a.lockDataDir()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, dir.lock.Close()) }()
	a.dir = dir.info
	if err := evictStrays(ctx, a.cfg.DataDir); err != nil {
		a.log.Warn("an etcd on replaced data", zap.Error(err))
	}
	mem, warn, err := loadMemory(a.cfg.DataDir)
	if err != nil {
		return err
	}
	if warn != nil {
		a.log.Warn("state file set aside", zap.Error(warn))
	}
	a.mem, mem.spareEmpty = mem, true
	a.rememberEtcd()
	if a.watch, err = newWatcher(a.cfg, a.dialer, mem); err != nil {
		return err
	}
	a.holdBlank()

	// etcd and the watcher outlive ctx until the loop has ended.
	life, end := context.WithCancel(context.WithoutCancel(ctx))
	defer end()
	var g sync.WaitGroup
	etcdEnd := make(chan error, 1)
	g.Go(func() { etcdEnd <- a.cfg.RunEtcd(life) })
	g.Go(func() { a.watch.run(life) })
	g.Go(func() { a.runSearch(life) })
	if a.cfg.Mode != Off {
		g.Go(func() { a.runChecks(life) })
	}
	if a.cfg.Mode == Enforce {
		g.Go(func() { a.serveDigests(life) })
	}
	if a.cfg.Scratch != nil && a.cfg.Mode != Off {
		a.watch.trust(a.storeAtStart())
		g.Go(func() { a.probeStore(life) })
	}
	running, stop := context.WithCancel(life)
	var dirErr error
	g.Go(func() {
		defer stop()
		dirErr = a.keepDataDir(life, dir)
	})
	g.Go(func() {
		defer stop()
		a.awaitStop(ctx, life)
	})
	g.Go(func() { a.runReport(running) })
	g.Go(func() { a.detectRestore(life) })
	a.runLoop(running, life)
	a.endCampaign()
	a.post.Close()
	end()
	g.Wait()
	return errors.Join(dirErr, <-etcdEnd, a.trace.err())
}

// ensureDataDir makes the data directory for a supervised etcd, as etcd would. In signal mode it
// waits for the directory instead, because the directory has to belong to etcd's user.
func (a *Agent) ensureDataDir(ctx context.Context) error {
	if a.cfg.Etcd.Process().Mode == etcdproc.ModeSupervise {
		return os.MkdirAll(a.cfg.DataDir, 0o700)
	}
	for told := false; ; told = true {
		st, err := os.Stat(a.cfg.DataDir)
		switch {
		case err == nil && !st.IsDir():
			return fmt.Errorf("the data directory: %s is not a directory: give etcd's own --data-dir",
				a.cfg.DataDir)
		case err == nil:
			return nil
		case !errors.Is(err, fs.ErrNotExist):
			return fmt.Errorf("the data directory: %w", err)
		case !told:
			a.log.Warn("waiting for etcd's data directory", zap.String("data-dir", a.cfg.DataDir))
		}
		if !sleep(ctx, a.cfg.Tick) {
			return nil
		}
	}
}
