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
	"twok/internal/pair/snapfile"
	"twok/walsurgery"
)

// snapshotInterval is how often the agent looks for a new snapshot file.
const snapshotInterval = 500 * time.Millisecond

// snapshotWatch outlasts a reload. Only watchSnapshots uses it.
type snapshotWatch struct {
	checked []snapfile.File
	// stale is the etcd that runs with a stale configuration. After the repair no file shows that.
	stale etcdprocess.StartID
}

// snapshotFiles are none if etcd is not of the line that can write a stale one.
func (x *executor) snapshotFiles() ([]snapfile.File, error) {
	if x.stateFile.site().Version != etcdapi.Minor("3.6.0") {
		return nil, nil
	}
	return snapfile.List(x.cfg().DataDir)
}

// repairSnapshotsUnderLocks keeps the etcd that starts next from loading a stale snapshot (P33).
func (x *executor) repairSnapshotsUnderLocks() error {
	x.snapshotMu.Lock()
	defer x.snapshotMu.Unlock()
	files, err := x.snapshotFiles()
	if err != nil {
		return err
	}
	snapshots, err := snapfile.Read(files)
	if err != nil {
		return err
	}
	return x.repairSnapshots(snapshots)
}

func (x *executor) repairSnapshots(snapshots []snapfile.Snapshot) error {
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

// watchSnapshots repairs each stale snapshot, and restarts an etcd that has loaded one (P33).
func (a *Agent) watchSnapshots(ctx context.Context) {
	for daemon.Sleep(ctx, snapshotInterval) {
		if !a.outsideCriticalSection() {
			continue
		}
		err := a.checkSnapshots()
		if err == nil { // otherwise etcd would load the same file again
			err = a.restartStaleEtcd(ctx)
		}
		if err == nil || ctx.Err() != nil {
			continue
		}
		if repeated, ok := a.logLimit.allow("snapshots "+err.Error(), time.Now()); ok {
			a.log.Warn("etcd's snapshots", zap.Error(err), zap.Int("repeated", repeated))
		}
	}
}

func (a *Agent) checkSnapshots() error {
	a.snapshotMu.Lock()
	defer a.snapshotMu.Unlock()
	files, err := a.snapshotFiles()
	if err != nil || slices.Equal(files, a.snapshots.checked) {
		return err
	}
	snapshots, err := snapfile.Read(files)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(snapshots, snapfile.Snapshot.Stale) {
		if err := a.noteStaleEtcd(snapshots); err != nil {
			return err
		}
		if err := a.repairSnapshots(snapshots); err != nil {
			return err
		}
	}
	a.snapshots.checked = files
	return nil
}

// noteStaleEtcd remembers the running etcd if it has taken its configuration from a stale snapshot.
func (a *Agent) noteStaleEtcd(snapshots []snapfile.Snapshot) error {
	lastChange, err := lastChanges(a.log, a.cfg().walDir())
	if err != nil {
		return err
	}
	etcd := a.cfg().Etcd.Process()
	if !etcd.Running {
		return nil
	}
	started, err := etcd.StartedBefore()
	if err != nil {
		return err
	}
	if snapfile.InUse(snapshots, started, lastChange) {
		a.snapshots.stale = etcd.StartID
	}
	return nil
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

func (a *Agent) restartStaleEtcd(ctx context.Context) error {
	if a.snapshots.stale == (etcdprocess.StartID{}) {
		return nil
	}
	if etcd := a.cfg().Etcd.Process(); !etcd.Running || etcd.StartID != a.snapshots.stale {
		return nil
	}
	const cause = "etcd runs with other voters in Raft than its member list has"
	if a.checks.bars() { // it is not certain then that etcd would come back
		return errors.New(cause + ", and a check bars this member: restart etcd now")
	}
	if !a.outsideCriticalSection() {
		return nil
	}
	a.log.Warn("restarting etcd: " + cause)
	ctx, cancel := context.WithTimeout(ctx, stopTimeout)
	defer cancel()
	return a.cfg().Etcd.Restart(ctx)
}
