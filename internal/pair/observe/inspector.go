package observe

import (
	"context"
	"sync"
	"sync/atomic"

	"go.uber.org/zap"

	"twok/arbiter"
	"twok/internal/daemon"
	etcdapi "twok/internal/etcd/api"
	etcdprocess "twok/internal/etcd/process"
	"twok/internal/pair/failover"
	"twok/internal/pair/preflight"
	"twok/walsurgery"
)

// Inspector looks at what takes too long for a poll: the preflight checks, Raft's voters, and the
// data as a claim would read them. Its results outlast a reload.
type Inspector struct {
	Checks Checks

	// config is atomic because etcd's supervisor calls AwaitsRepair during a reload too.
	config    atomic.Pointer[Config]
	agent     Agent
	poller    *Poller
	stateFile SiteStore
	log       *zap.Logger

	raft      raftWatch
	rehearsal rehearsal
}

// Agent is all that an Inspector may ask of its agent, or tell it.
type Agent struct {
	View func() View
	// Record is the valid record that was read last, or nil.
	Record func() *arbiter.Record
	// Raft returns the executor's reader, so that a start of etcd waits for the reads of both.
	Raft func() RaftReader
	// SharedHost names the member on whose host the arbiter's store runs, or is empty.
	SharedHost func(context.Context) string

	// These two trials change nothing, but need connections that could.

	// TryMessages says whether the local etcd would take the messages of a live append.
	TryMessages func(ctx context.Context, owner walsurgery.Metadata) error
	// TryRejoin says whether the other member would answer the calls of a rejoin.
	TryRejoin func(ctx context.Context, self, cluster uint64, other etcdapi.Member) error

	OnFacts     func(*preflight.Facts) // after each pass of the checks that counts
	OnRehearsal func(error)            // after each read of the data
}

// View is what the agent has published last of the core's state.
type View struct {
	Phase      failover.Phase
	Whole      bool
	Generation uint64
	Record     RecordSummary
	Standing   Standing
	// Locked says that the agent holds etcd's locks right now.
	Locked bool
}

// RecordSummary is what the checks and the metrics need of the core's view of the record.
type RecordSummary struct {
	Status  failover.RecordStatus
	ID      string
	Cluster uint64
	Written int64
	Armed   bool
	Why     failover.Reason
}

// NewInspector returns an Inspector with the configuration and the state file of its Poller.
func NewInspector(p *Poller, agent Agent) *Inspector {
	ins := &Inspector{agent: agent, poller: p, stateFile: p.stateFile, log: p.log,
		Checks:    Checks{phaseChanged: make(chan struct{}, 1)},
		rehearsal: rehearsal{wanted: make(chan struct{}, 1), why: failover.DataUnchecked}}
	cfg := p.cfg
	ins.config.Store(&cfg)
	return ins
}

func (ins *Inspector) cfg() *Config { return ins.config.Load() }

// Reconfigure replaces the configuration. Run must not be running.
func (ins *Inspector) Reconfigure(cfg Config) {
	old := ins.config.Swap(&cfg)
	if cfg.ArbiterName != old.ArbiterName {
		ins.Checks.forgetArbiter()
	}
	if old.Mode == daemon.Off {
		ins.Checks.snapshot.Store(nil) // no check has run since then
		ins.Checks.complete.Store(false)
	}
}

// Run keeps the results up to date until ctx ends.
func (ins *Inspector) Run(ctx context.Context) {
	var g sync.WaitGroup
	g.Go(func() { ins.runChecks(ctx) })
	g.Go(func() { ins.watchRaft(ctx) })
	g.Go(func() { ins.runRehearsals(ctx) })
	g.Wait()
}

// Complete adds the latest results to an observation of the Poller. etcd is the process as it is
// now.
func (ins *Inspector) Complete(o *failover.Obs, etcd etcdprocess.Process) {
	o.BarringCheck = ins.Checks.barringCheck(o.Etcd)
	o.NextStartUntested = ins.Checks.nextStartUntried()
	o.Unsafe = o.Unsafe || ins.Checks.nextStartUnsafe.Load()
	o.ChecksPending = !ins.Checks.complete.Load()
	o.Ineligible = ins.rehearsal.result(o)
	o.Rehearsed = ins.rehearsal.lastRemovals()
	o.RunningVersion = ins.poller.RunningVersion(etcd)
	o.Raft = ins.raftCheck(*o, etcd)
}
