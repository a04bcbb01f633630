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

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"twok/arbiter"
	"twok/internal/clock"
	"twok/internal/daemon"
	etcdprocess "twok/internal/etcd/process"
	"twok/internal/pair/agentreport"
	"twok/internal/pair/backup/keeper"
	"twok/internal/pair/observe"
	"twok/internal/pair/statefile"
	"twok/rejoin"
)

// Agent guards one member of a pair. It lives as long as the process: a reload replaces its Config
// and restarts its workers, and everything else here stays.
type Agent struct {
	executor
	poller    *observe.Poller
	inspector *observe.Inspector
	trace     *tracer
	// local is the client of the local etcd that the actions share with the observers. A reload
	// replaces it while neither runs.
	local *clientv3.Client

	starting startState
	fence    diskFence
	// dir is the data directory that Run has locked, so that another one at its path is noticed.
	dir fs.FileInfo

	reloads       chan *reloadRequest // from Reload to the loop
	statusChanged chan struct{}       // of size one; see requestReport

	// status is what the loop has published last. It is never nil, and a stored value never changes.
	status atomic.Pointer[Status]
	// lastIteration is when the loop last began to wait for an event, so that a loop that hangs can be
	// reported. It is nil while the loop does not run, or is stopping.
	lastIteration  atomic.Pointer[time.Time]
	restored       atomic.Bool // see detectRestore
	binaryReplaced atomic.Bool // see watchBinary

	// phaseSince is when the core entered its phase, for the metric of each step's duration.
	phaseSince time.Time
	// soundAt is when nothing last made this member slow. Only the loop uses it.
	soundAt time.Time
	// certificateLabels are the certificates with an expiry metric, so that the metric of one that is
	// gone can be deleted. Only publishExpiry uses it.
	certificateLabels map[string]bool

	// The next four belong to the site action that runs. There is one at a time, so they need no
	// lock.

	// stopCampaign ends the campaign of the last release, and waits for it. Nil: there was none.
	stopCampaign func()
	live         liveClaim // of the last live claim
	// hashMismatchID is the member ID under which etcd's own hashes have differed, so that the
	// survivor's writes are not blocked by a second hash with the same result.
	hashMismatchID uint64
	arrivals       arrivals // at this member as a learner; they outlast a comparison
	writeTimeouts  adaptiveTimeouts

	stopWorkers func() // ends what startWorkers has started, and waits for it

	lostWrites lostWrites
	news       newsDesk
	liveness   survivorLiveness
	handOver   handOverState
	search     survivorSearch
	kept       keptClient
	starts     announcedStarts

	stall    stallWatch
	failures failures
	// mayStray is Obs.MayStray.
	mayStray atomic.Bool

	offer atomic.Pointer[agentreport.Offer] // nil unless the member leads alone

	keeper   atomic.Pointer[keeper.Keeper] // nil: no backups are made
	activity activity
}

// New checks the configuration and prepares an agent; Run runs it.
func New(cfg Config) (*Agent, error) {
	connected, err := cfg.connect()
	if err != nil {
		return nil, err
	}
	a := &Agent{
		trace:         &tracer{w: cfg.Trace},
		search:        survivorSearch{requests: make(chan error, 1)},
		reloads:       make(chan *reloadRequest),
		statusChanged: make(chan struct{}, 1),
		fence:         diskFence{due: make(chan struct{}, 1)},
	}
	a.executor = newExecutor(*connected, a)
	first := startingStatus(connected.Mode)
	a.status.Store(&first)
	return a, nil
}

// Run runs the agent. It returns when ctx has ended, after an open critical section is complete and
// a supervised etcd has exited. It fails earlier if another agent has the data directory, or if the
// state file cannot be read.
func (a *Agent) Run(ctx context.Context) (err error) {
	defer func() { err = errors.Join(err, a.cfg().client.Close()) }()
	if err := a.ensureDataDir(ctx); err != nil || ctx.Err() != nil {
		return err
	}
	dir, err := a.lockDataDir()
	if err != nil {
		return a.withDiskRemedy(err)
	}
	defer func() { err = errors.Join(err, dir.lock.Close()) }()
	a.dir = dir.info
	replaced, err := rejoin.ReplacedDatabases(a.cfg().DataDir)
	a.mayStray.Store(len(replaced) > 0 || err != nil) // the action reports the error
	state, warning, err := statefile.Load(a.cfg().DataDir)
	if err != nil {
		return err
	}
	if warning != nil {
		a.log.Warn("state file set aside", zap.Error(warning))
	}
	a.stateFile = state
	state.SkipIfEmpty = true
	a.saveEtcdSettings()
	if err := a.newObservers(); err != nil {
		return err
	}
	arbiter.Remember(state.ArbiterAddresses())
	a.gateStart()

	// etcd and the poller outlive ctx until the loop has ended.
	lifetime, endLifetime := context.WithCancel(context.WithoutCancel(ctx))
	defer endLifetime()
	var g sync.WaitGroup
	etcdDone := make(chan error, 1)
	g.Go(func() { etcdDone <- a.cfg().Etcd.Run(lifetime) })
	running, stop := context.WithCancel(lifetime)
	var dirErr error
	g.Go(func() {
		defer stop()
		dirErr = a.followDataDir(lifetime, dir)
	})
	g.Go(func() {
		defer stop()
		a.awaitStop(ctx, lifetime)
	})
	a.syncLostWrites()
	g.Go(func() { a.followLostWrites(lifetime) })
	g.Go(func() { a.keepFence(lifetime) })
	g.Go(func() { a.keepArbiterAddresses(lifetime) })
	g.Go(func() { a.watchBinary(lifetime) })
	g.Go(func() { a.runNotifier(running) })
	a.startWorkers(running, lifetime)
	a.runLoop(running, lifetime)
	a.endCampaign()
	a.postmortem.Close()
	endLifetime()
	a.stopWorkers()
	g.Wait()
	if dirErr == nil { // otherwise the core knows nothing of the data that are there now
		a.leaveFence()
	}
	return errors.Join(dirErr, <-etcdDone, a.trace.err())
}

// startWorkers starts the goroutines that run beside the loop and depend on the settings. A reload
// restarts them. Their results are kept in the Agent, and so outlast that.
//
// running ends when the loop is to stop, and lifetime after it has stopped.
func (a *Agent) startWorkers(running, lifetime context.Context) {
	ctx, cancel := context.WithCancel(lifetime)
	reporting, endReports := context.WithCancel(running)
	var g sync.WaitGroup
	a.stopWorkers = func() {
		cancel()
		endReports()
		g.Wait()
	}
	cfg := a.cfg()
	g.Go(func() { a.runPoller(ctx) })
	g.Go(func() { a.runSearch(ctx) })
	g.Go(func() { a.runReport(reporting) })
	g.Go(func() { a.detectRestore(ctx) })
	if cfg.HeartbeatURLFile != "" {
		g.Go(func() { a.runHeartbeat(reporting) })
	}
	if cfg.Mode != daemon.Off {
		g.Go(func() { a.inspector.Run(ctx) })
		g.Go(func() { a.watchStall(ctx) })
	}
	if cfg.Mode == daemon.Enforce {
		g.Go(func() { a.serveDigests(ctx) })
		g.Go(func() { a.keepOffer(ctx) })
		g.Go(func() { a.renewCertificates(ctx) })
		g.Go(func() { a.answerInvitations(ctx) })
		g.Go(func() { a.provokeSnapshots(ctx) })
		g.Go(func() { a.keepNonce(ctx) })
	}
	if cfg.Mode == daemon.Enforce && cfg.Etcd.Process().Mode == etcdprocess.ModeSignal {
		g.Go(func() { a.watchFounding(ctx) })
	}
	a.keeper.Store(nil)
	if cfg.Mode == daemon.Enforce && cfg.Backup.Store != nil {
		a.startKeeper(ctx)
	}
	if cfg.Mode == daemon.Enforce && cfg.Former.URL != "" {
		g.Go(func() { a.retireFormer(ctx) })
	}
	if cfg.Scratch != nil && cfg.Mode != daemon.Off {
		a.poller.SetStoreState(a.storeAtStart())
		g.Go(func() { a.probeStore(ctx) })
	}
}

// ensureDataDir makes the data directory for a supervised etcd, as etcd would. In signal mode it
// waits for the directory instead, because the directory has to belong to etcd's user.
func (a *Agent) ensureDataDir(ctx context.Context) error {
	if a.cfg().Etcd.Process().Mode == etcdprocess.ModeSupervise {
		return os.MkdirAll(a.cfg().DataDir, 0o700)
	}
	for logged := false; ; logged = true {
		st, err := os.Stat(a.cfg().DataDir)
		switch {
		case err == nil && !st.IsDir():
			return fmt.Errorf("the data directory: %s is not a directory: set --data-dir to etcd's "+
				"data directory",
				a.cfg().DataDir)
		case err == nil:
			return nil
		case !errors.Is(err, fs.ErrNotExist):
			return fmt.Errorf("the data directory: %w", err)
		case !logged:
			a.log.Warn("waiting for etcd's data directory", zap.String("data-dir", a.cfg().DataDir))
		}
		if !clock.Sleep(ctx, a.cfg().Tick) {
			return nil
		}
	}
}
