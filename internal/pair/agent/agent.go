package agent

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"twok/internal/daemon"
	etcdprocess "twok/internal/etcd/process"
	"twok/internal/pair/failover"
)

// Agent is one member's agent.
type Agent struct {
	executor

	poller *poller
	trace  *tracer
	checks checkState
	dir    fs.FileInfo // the data directory that is locked

	reloads chan *reloadRequest // to the loop

	statusChanged chan struct{} // of size one; see reportSoon

	status        atomic.Pointer[Status]
	lastIteration atomic.Pointer[time.Time] // the loop's last turn; nil: the loop does not run
	restored      atomic.Bool               // see detectRestore

	phaseSince        time.Time       // when the core entered its phase
	certificateLabels map[string]bool // those with an expiry metric; only runChecks uses this

	// These belong to the site action that runs; there is one at a time.
	stopCampaign   func()           // ends the last release's campaign; nil: there was none
	hashMismatchID uint64           // the member ID under which etcd's own hashes have differed
	writeTimeouts  adaptiveTimeouts // of the writes to etcd

	stopWorkers func() // ends what startWorkers has started, and waits for it

	liveness survivorLiveness
	handOver handOverState
	search   survivorSearch
	starts   announcedStarts
}

// New checks the configuration and prepares an agent; Run runs it.
func New(cfg Config) (*Agent, error) {
	connected, err := cfg.connect()
	if err != nil {
		return nil, err
	}
	a := &Agent{
		trace:         &tracer{w: cfg.Trace},
		checks:        checkState{phaseChanged: make(chan struct{}, 1)},
		search:        survivorSearch{requests: make(chan error, 1)},
		reloads:       make(chan *reloadRequest),
		statusChanged: make(chan struct{}, 1),
	}
	a.executor = newExecutor(*connected, a)
	first := startingStatus(connected.Mode)
	a.status.Store(&first)
	return a, nil
}

// startingStatus is that of an agent whose core has seen nothing.
func startingStatus(mode daemon.Mode) Status {
	st := Status{Role: failover.Starting.String(), Unprotected: true, Reason: "starting"}
	st.addMode(mode)
	return st
}

// Run runs the agent. It returns when ctx ends, after an open section and, in supervise mode, etcd
// have ended. It fails earlier if another agent has the data directory or the memory is unreadable.
func (a *Agent) Run(ctx context.Context) (err error) {
	defer func() { err = errors.Join(err, a.cfg().client.Close()) }()
	if err := a.ensureDataDir(ctx); err != nil || ctx.Err() != nil {
		return err
	}
	dir, err := a.lockDataDir()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, dir.lock.Close()) }()
	a.dir = dir.info
	if err := evictStrays(ctx, a.cfg().DataDir); err != nil {
		a.log.Warn("an etcd on replaced data", zap.Error(err))
	}
	mem, warn, err := loadStateFile(a.cfg().DataDir)
	if err != nil {
		return err
	}
	if warn != nil {
		a.log.Warn("state file set aside", zap.Error(warn))
	}
	a.stateFile = mem
	mem.skipIfEmpty = true
	a.saveEtcdSettings()
	a.poller, err = newPoller(*a.cfg(), mem)
	if err != nil {
		return err
	}
	a.gateStart()

	// etcd and the watcher outlive ctx until the loop has ended.
	life, end := context.WithCancel(context.WithoutCancel(ctx))
	defer end()
	var g sync.WaitGroup
	etcdEnd := make(chan error, 1)
	g.Go(func() { etcdEnd <- a.cfg().Etcd.Run(life) })
	running, stop := context.WithCancel(life)
	var dirErr error
	g.Go(func() {
		defer stop()
		dirErr = a.followDataDir(life, dir)
	})
	g.Go(func() {
		defer stop()
		a.awaitStop(ctx, life)
	})
	a.startWorkers(running, life)
	a.runLoop(running, life)
	a.endCampaign()
	a.postmortem.Close()
	end()
	a.stopWorkers()
	g.Wait()
	return errors.Join(dirErr, <-etcdEnd, a.trace.err())
}

// startWorkers starts what runs beside the loop and depends on the settings. A reload starts them
// anew. What they have found out is kept in the agent, and so stays.
func (a *Agent) startWorkers(running, life context.Context) {
	ctx, cancel := context.WithCancel(life)
	reporting, endReports := context.WithCancel(running)
	var g sync.WaitGroup
	a.stopWorkers = func() {
		cancel()
		endReports()
		g.Wait()
	}
	cfg := a.cfg()
	g.Go(func() { a.poller.run(ctx) })
	g.Go(func() { a.runSearch(ctx) })
	g.Go(func() { a.runReport(reporting) })
	g.Go(func() { a.detectRestore(ctx) })
	if cfg.Mode != daemon.Off {
		g.Go(func() { a.runChecks(ctx) })
	}
	if cfg.Mode == daemon.Enforce {
		g.Go(func() { a.serveDigests(ctx) })
	}
	if cfg.Scratch != nil && cfg.Mode != daemon.Off {
		a.poller.setStoreState(a.storeAtStart())
		g.Go(func() { a.probeStore(ctx) })
	}
}

// ensureDataDir makes the data directory for a supervised etcd, as etcd would. In signal mode it
// waits for the directory instead, because the directory has to belong to etcd's user.
func (a *Agent) ensureDataDir(ctx context.Context) error {
	if a.cfg().Etcd.Process().Mode == etcdprocess.ModeSupervise {
		return os.MkdirAll(a.cfg().DataDir, 0o700)
	}
	for told := false; ; told = true {
		st, err := os.Stat(a.cfg().DataDir)
		switch {
		case err == nil && !st.IsDir():
			return fmt.Errorf("the data directory: %s is not a directory: give etcd's own --data-dir",
				a.cfg().DataDir)
		case err == nil:
			return nil
		case !errors.Is(err, fs.ErrNotExist):
			return fmt.Errorf("the data directory: %w", err)
		case !told:
			a.log.Warn("waiting for etcd's data directory", zap.String("data-dir", a.cfg().DataDir))
		}
		if !daemon.Sleep(ctx, a.cfg().Tick) {
			return nil
		}
	}
}
