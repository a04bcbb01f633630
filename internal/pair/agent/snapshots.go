package agent

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"go.uber.org/zap"

	"twok/internal/daemon"
	etcdapi "twok/internal/etcd/api"
	etcdprocess "twok/internal/etcd/process"
	"twok/internal/pair/member"
	"twok/internal/pair/preflight"
	"twok/internal/pair/snapfile"
	"twok/walsurgery"
)

const (
	staleEtcd = "etcd runs with other voters in Raft than its member list has"

	// snapshotInterval is how often the agent looks for a new snapshot file.
	snapshotInterval = 500 * time.Millisecond
	// findEtcdWindow is how long after a repair an etcd may turn up that was started before it.
	findEtcdWindow = 10 * time.Second
)

var errUnseenEtcd = errors.New("a snapshot has outdated voters, and etcd's files are locked " +
	"by a process that the agent cannot see: run the agent in etcd's PID namespace")

// snapshotWatch outlasts a reload. Only watchSnapshots uses it.
type snapshotWatch struct {
	checked []snapfile.File
	found   *staleSnapshots // nil: there is nothing to do
}

// staleSnapshots are the files as they were found, because after the repair nothing shows which
// etcd has loaded one.
type staleSnapshots struct {
	snapshots []snapfile.Snapshot
	repaired  time.Time // zero: not yet
	// lastChange is read from the WAL at most once, because that can take seconds.
	lastChange map[uint64]uint64
}

// snapshotFiles are none unless one of these minor versions of etcd can write a stale one.
func snapshotFiles(dataDir string, minors ...uint32) ([]snapfile.File, error) {
	if !slices.Contains(minors, etcdapi.Minor("3.6.0")) {
		return nil, nil
	}
	return snapfile.List(dataDir)
}

// inspectSnapshots finds what the agent has not repaired, in any mode and without an agent.
func inspectSnapshots(dataDir string, minors ...uint32) preflight.Snapshots {
	files, err := snapshotFiles(dataDir, minors...)
	if err != nil {
		return preflight.Snapshots{Err: err}
	}
	snapshots, err := snapfile.Read(files)
	if i := slices.IndexFunc(snapshots, snapfile.Snapshot.Stale); i >= 0 {
		return preflight.Snapshots{Stale: snapshots[i].Path}
	}
	return preflight.Snapshots{Err: err}
}

// repairBeforeStart keeps the etcd that starts next from loading a stale snapshot (P33). No etcd
// may be running on the data. After an error watchSnapshots tries again.
func (x *executor) repairBeforeStart() {
	files, err := snapshotFiles(x.cfg().DataDir, x.stateFile.site().Version)
	var snapshots []snapfile.Snapshot
	if err == nil {
		snapshots, err = snapfile.Read(files)
	}
	if err == nil {
		err = x.repairSnapshots(snapshots)
	}
	x.logSnapshotError(err)
}

// beforeSupervisedStart repairs the files if etcd may start, and returns may.
func (x *executor) beforeSupervisedStart(may bool) bool {
	if may && x.cfg().Mode == daemon.Enforce {
		x.repairBeforeStart()
	}
	return may
}

func (x *executor) repairSnapshots(snapshots []snapfile.Snapshot) error {
	x.snapshotMu.Lock()
	defer x.snapshotMu.Unlock()
	for _, s := range snapshots {
		if !s.Stale() {
			continue
		}
		if err := snapfile.Repair(s); err != nil {
			return err
		}
		x.log.Warn("repaired a snapshot in which Raft's configuration lagged behind the member list",
			zap.String("path", s.Path), zap.String("old-voters", fmt.Sprintf("%x", s.Raft.Voters)),
			zap.String("new-voters", fmt.Sprintf("%x", s.List.Voters)))
	}
	return nil
}

func (x *executor) logSnapshotError(err error) {
	if err == nil {
		return
	}
	if repeated, ok := x.logLimit.allow("snapshots "+err.Error(), time.Now()); ok {
		x.log.Warn("etcd's snapshots", zap.Error(err), zap.Int("repeated", repeated))
	}
}

// watchSnapshots repairs each stale snapshot, and restarts an etcd that has loaded one (P33).
func (a *Agent) watchSnapshots(ctx context.Context) {
	for daemon.Sleep(ctx, snapshotInterval) {
		// Before the first checks it is not known whether one bars the member.
		if !a.outsideCriticalSection() || a.checks.snapshot.Load() == nil {
			continue
		}
		err := a.findStaleSnapshots()
		if err == nil && a.snapshots.found != nil {
			err = a.handleStaleSnapshots(ctx, a.snapshots.found)
		}
		a.logSnapshotError(err)
	}
}

func (a *Agent) findStaleSnapshots() error {
	w := &a.snapshots
	// A supervised etcd may be older than the program that the next start runs.
	files, err := snapshotFiles(a.cfg().DataDir,
		a.stateFile.site().Version, a.poller.runningVersion.Load())
	if err != nil || slices.Equal(files, w.checked) {
		return err
	}
	snapshots, err := snapfile.Read(files)
	if err != nil {
		return err
	}
	w.checked = files
	if slices.ContainsFunc(snapshots, snapfile.Snapshot.Stale) {
		w.found = &staleSnapshots{snapshots: snapshots}
	} else if w.found != nil && w.found.repaired.IsZero() { // by repairBeforeStart
		w.found = nil
	}
	return nil
}

func (a *Agent) handleStaleSnapshots(ctx context.Context, found *staleSnapshots) error {
	// This can take seconds, and comes before the repair, so that an agent which ends meanwhile leaves
	// the files for the next one to see. So does each return below that leaves a stale etcd running.
	etcd := a.cfg().Etcd.Process()
	stale, undecided := a.etcdIsStale(etcd, found)

	a.stopMu.Lock()
	defer a.stopMu.Unlock()
	now := a.cfg().Etcd.Process()
	switch {
	case now.Running != etcd.Running || ProcessID(now) != ProcessID(etcd),
		!a.outsideCriticalSection(), ctx.Err() != nil:
		return nil
	case undecided != nil:
		return undecided
	case stale && a.checks.bars(): // it is not certain that etcd would come back
		return errors.New(staleEtcd + ", so it may lead alone; the agent repairs that when no check " +
			"bars this member: see twok agent --check")
	case stale && a.handOver.stopPlanned(etcd): // the restart would undo that stop
		return nil
	}
	if found.repaired.IsZero() {
		if err := a.repairSnapshots(found.snapshots); err != nil {
			return err
		}
		found.repaired = time.Now()
	}
	if !stale {
		if time.Since(found.repaired) > findEtcdWindow {
			a.snapshots.found = nil
		}
		return nil
	}
	a.log.Warn("restarting etcd: " + staleEtcd)
	// A reload must not come between the stop and the start.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), stopTimeout)
	defer cancel()
	return a.cfg().Etcd.Restart(ctx)
}

// etcdIsStale says whether this etcd has taken its configuration from a stale snapshot. An error
// means that the agent cannot tell.
func (a *Agent) etcdIsStale(etcd etcdprocess.Process, found *staleSnapshots) (bool, error) {
	if !etcd.Running {
		if etcd.Err != nil || !found.repaired.IsZero() {
			return false, etcd.Err
		}
		return false, unseenEtcd(a.cfg())
	}
	started, err := etcd.StartedBefore()
	if err != nil || !found.repaired.IsZero() && started.After(found.repaired) {
		return false, err
	}
	if snapfile.Loaded(found.snapshots, started) {
		return true, nil
	}
	if found.lastChange == nil {
		found.lastChange, err = lastChanges(a.log, a.cfg().walDir())
		if err != nil {
			return false, err
		}
	}
	return snapfile.Inherited(found.snapshots, found.lastChange), nil
}

// unseenEtcd looks for an etcd in another PID namespace, which shows only by its locks.
func unseenEtcd(cfg *Config) error {
	held, err := walsurgery.Locked(cfg.walDir())
	if errors.Is(err, walsurgery.ErrNoWAL) {
		// etcd has --wal-dir, or the WAL is lost. Held disturbs no claim, because a claim needs the WAL.
		held, err = member.Held(cfg.DataDir)
	}
	if held {
		return errUnseenEtcd
	}
	return err
}

// lastChanges has the index of each member's last change in the log.
func lastChanges(lg *zap.Logger, walDir string) (map[uint64]uint64, error) {
	log, err := walsurgery.Inspect(lg, walDir)
	if err != nil {
		return nil, err
	}
	last := map[uint64]uint64{}
	for e := range log.Changes() {
		last[e.Change.NodeID] = e.Index
	}
	return last, log.Close()
}
