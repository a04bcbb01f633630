package agent

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"twok/arbiter"
	"twok/internal/daemon"
	"twok/internal/daemon/check"
	etcdapi "twok/internal/etcd/api"
	etcdprocess "twok/internal/etcd/process"
	etcdsettings "twok/internal/etcd/settings"
	"twok/internal/pair/backup/objects"
	"twok/internal/pair/failover"
	"twok/internal/pair/preflight"
	"twok/internal/pair/stores"
	pairtoken "twok/internal/pair/token"
	"twok/internal/release"
	"twok/internal/ui"
)

// Daemon is `twok agent`. It finds the local etcd, completes the settings from those of that etcd,
// and runs one [Agent].
type Daemon struct {
	process  daemon.Process
	etcd     *etcdsettings.Follower
	warnings []etcdsettings.Problem // about the environment, which no reload changes
	// startsEtcd says that a supervised etcd waits for this configuration, so that a refusal would
	// keep it down. It holds for the first one alone.
	startsEtcd bool
	isStarting bool     // the configuration is the first one, which no earlier one could stand in for
	trace      *os.File // nil without --trace

	// agent is nil while no etcd has run on this machine and no data directory was given, because an
	// agent needs that directory. found is closed when it is set, and waiting is the status until
	// then.
	agent   atomic.Pointer[Agent]
	found   chan struct{}
	waiting atomic.Pointer[Status]
}

func newDaemon(cfg Config, p daemon.Process) *Daemon {
	private := ""
	if cfg.PrivateVariables != nil {
		private = *cfg.PrivateVariables
	}
	// With arguments the agent supervises etcd. Otherwise somebody else runs it.
	etcd := &etcdsettings.Follower{LoadSaved: SavedEtcdSettings, Config: etcdprocess.Config{
		DataDir: cfg.Given.DataDir, Argv: p.Args, Logger: p.Log, Runtime: cfg.ContainerRuntime,
		Env: etcdsettings.Without(os.Environ(), private),
		// Not SIGHUP: it would end etcd, as a hang-up ends the agent.
		Forward: []os.Signal{syscall.SIGUSR1, syscall.SIGUSR2},
	}}
	return &Daemon{process: p, warnings: cfg.Warnings, etcd: etcd, found: make(chan struct{})}
}

// NewDaemon checks the settings. Run closes the trace.
func NewDaemon(ctx context.Context, cfg Config, p daemon.Process) (*Daemon, error) {
	d := newDaemon(cfg, p)
	if cfg.TraceFile != "" {
		trace, err := OpenTrace(cfg.TraceFile)
		if err != nil {
			return nil, err
		}
		d.trace = trace
	}
	for _, warning := range cfg.Warnings {
		p.Log.Warn(warning.What, zap.String("remedy", warning.Remedy))
	}
	d.startsEtcd = len(p.Args) > 0
	d.isStarting = true
	err := d.Reload(ctx, cfg)
	d.isStarting = false
	d.startsEtcd = false
	if err != nil {
		return nil, errors.Join(permissionHint(err), d.closeTrace())
	}
	return d, nil
}

func (d *Daemon) closeTrace() error {
	if d.trace == nil {
		return nil
	}
	return d.trace.Close()
}

// Run waits for an etcd if need be, and then is Agent.Run.
func (d *Daemon) Run(ctx context.Context) (err error) {
	defer func() { err = errors.Join(permissionHint(err), d.closeTrace()) }()
	if d.agent.Load() == nil {
		d.process.Log.Warn("waiting for an etcd to start on this machine, to read its settings")
	}
	select {
	case <-ctx.Done():
		return nil
	case <-d.found:
		return d.agent.Load().Run(ctx)
	}
}

func permissionHint(err error) error {
	if errors.Is(err, fs.ErrPermission) && ui.HintOf(err) == "" {
		return ui.Hint(err,
			"run the agent as the data directory's owner, which is etcd's user, or as root")
	}
	return err
}

// AwaitChange returns when etcd has appeared, or has started with other settings.
func (d *Daemon) AwaitChange(ctx context.Context) { d.etcd.Await(ctx) }

// Reload completes the settings and gives them to the agent, which it makes if there is none yet.
func (d *Daemon) Reload(ctx context.Context, given Config) error {
	given.Warnings = d.warnings
	cfg, err := d.complete(ctx, given)
	if errors.Is(err, etcdsettings.ErrNoEtcd) {
		d.waiting.Store(waitingStatus(given))
		return nil
	}
	if err != nil {
		return err
	}
	if err := sameDirectory(cfg); err != nil {
		return err
	}
	cfg.OnIdle = daemon.TuneRuntime
	if d.trace != nil {
		cfg.Trace = d.trace
	}
	if a := d.agent.Load(); a != nil {
		err = a.Reload(ctx, cfg)
	} else {
		err = d.makeAgent(cfg)
	}
	if err == nil {
		cfg.Inherited.Log(d.process.Log)
		for _, p := range cfg.urlProblems() {
			d.process.Log.Warn(p.What, zap.String("remedy", p.Remedy))
		}
	}
	return err
}

func (d *Daemon) makeAgent(cfg Config) error {
	a, err := New(cfg)
	if err != nil {
		return err
	}
	d.agent.Store(a)
	close(d.found)
	return nil
}

// complete opens the arbiter, and takes from etcd what was not given.
func (d *Daemon) complete(ctx context.Context, cfg Config) (Config, error) {
	log := d.process.Log
	onError := func(err error) { log.Warn("failed to reload the certificates", zap.Error(err)) }
	if cfg.Insecure { // the stores take all that concerns credentials from the environment
		if err := os.Setenv(stores.EnvInsecure, "true"); err != nil {
			return cfg, err
		}
	}
	store, err := stores.OpenFlag(cfg.ArbiterName, onError) // first, for it needs no etcd
	if d.startsEtcd && (errors.Is(err, fs.ErrNotExist) || errors.Is(err, stores.ErrPlainText)) {
		log.Error("etcd runs without protection until this is corrected", zap.Error(err))
		store = stores.OpenLater(cfg.ArbiterName, onError)
		err = nil
	}
	if err != nil {
		return cfg, err
	}
	cfg.Arbiter = arbiter.Current(store)
	cfg.Scratch = func(suffix string) (arbiter.Register, error) {
		return stores.OpenFlag(stores.BesideRecord(cfg.ArbiterName, suffix), nil)
	}
	cfg.Circular = stores.Circular
	cfg.ArbiterHost = stores.Host(cfg.ArbiterName)

	cfg.Backup.Store, err = d.openBackup(cfg)
	if err != nil {
		return cfg, err
	}

	found, err := d.etcd.Resolve(ctx, cfg.Given)
	if err != nil {
		return cfg, etcdsettings.Explain(err)
	}
	access := found.Complete(cfg.Given)
	cfg.DataDir = access.DataDir
	cfg.ClientURL = access.Client.URL
	cfg.PeerURL = access.Peer.URL
	cfg.Election = access.Election
	cfg.Etcd = found.Etcd
	cfg.Inherited = found.Inherited
	cfg.EtcdToSave = found.ToSave
	cfg.AnnouncedStarts = cfg.AnnouncedStarts && found.Etcd.Process().Mode == etcdprocess.ModeSignal
	if cfg.PrivateVariables == nil {
		cfg.SharedVariables = etcdsettings.Harmful(os.Environ())
	}
	cfg.HealthListen = d.process.HealthListen
	cfg.Logger = log
	cfg.Dialer, err = access.Dialer(onError)
	if d.startsEtcd && errors.Is(err, etcdapi.ErrPasswordFile) {
		log.Error("etcd runs without protection until this file exists", zap.Error(err))
		err = nil
	}
	return cfg, err
}

// openBackup fails only where no etcd depends on it, because no member may lose its agent or its
// start over a backup. Otherwise each use of the store returns the error, and the status shows it.
func (d *Daemon) openBackup(cfg Config) (objects.Store, error) {
	if cfg.Backup.URL == "" {
		return nil, nil
	}
	store, err := stores.OpenBackup(cfg.Backup.URL, cfg.ArbiterName)
	if err != nil && d.isStarting {
		return objects.Failing{Err: err}, nil
	}
	return store, err
}

// sameDirectory refuses to supervise an etcd whose data directory is not the agent's. That etcd
// would start as the voter that the pair knows, but with other data or none, and the agent would
// guard data that nobody uses.
func sameDirectory(cfg Config) error {
	other, err := etcdprocess.OtherDirectory(cfg.Etcd, cfg.DataDir)
	if err != nil || other == "" {
		return err
	}
	err = ui.UsageError("etcd's command has --data-dir %s, but the agent has %s", other, cfg.DataDir)
	return ui.Hint(err, "use the same --data-dir for etcd and the agent: with a different "+
		"directory, etcd would be a different member")
}

func waitingStatus(cfg Config) *Status {
	settings := preflight.AgentSettings{Warnings: cfg.Warnings}
	return &Status{Role: failover.Starting.String(), Unprotected: true, Version: release.Version,
		Reason: failover.EtcdDown.String(), Remedy: "start etcd, or set --data-dir",
		WaitingFor: "an etcd to start on this machine", Mode: string(cfg.Mode),
		Arbiter: failover.RecordUnread.String(), ArbiterName: cfg.ArbiterName,
		Etcd:     EtcdStatus{State: etcdStates[failover.EtcdUnreachable], Mode: "signal"},
		Checks:   []check.Result{preflight.SettingsResult(settings)},
		Warnings: []string{}, Others: []Other{}}
}

// Status implements daemon.Daemon.
func (d *Daemon) Status() Status {
	if a := d.agent.Load(); a != nil {
		return a.Status()
	}
	return *d.waiting.Load()
}

// Live says whether the loop still runs. Like Ready, it says nothing about protection.
func (d *Daemon) Live() error {
	a := d.agent.Load()
	if a == nil {
		return nil
	}
	if at := a.lastIteration.Load(); at != nil && time.Since(*at) > hangsAfter {
		return fmt.Errorf("the agent has been blocked for %v on the data directory or on the process "+
			"that reads its log",
			time.Since(*at).Round(time.Second))
	}
	return nil
}

// Ready says whether this member can serve a linearizable request now, by making one. The member
// that lost cannot, nor a learner, nor anybody without a leader.
func (d *Daemon) Ready(ctx context.Context) error {
	a := d.agent.Load()
	if a == nil {
		return errors.New("no etcd runs on this machine")
	}
	if _, err := a.cfg().client.Get(ctx, pairtoken.Key, clientv3.WithCountOnly()); err != nil {
		return fmt.Errorf("etcd does not serve linearizable requests: %w", err)
	}
	return nil
}

// Collectors implements daemon.Daemon.
func (*Daemon) Collectors() []prometheus.Collector { return eventMetrics }
