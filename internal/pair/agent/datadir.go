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
	"golang.org/x/sys/unix"

	"twok/internal/daemon"
	etcdprocess "twok/internal/etcd/process"
	"twok/internal/pair/failover"
	"twok/internal/pair/member"
	"twok/internal/pair/preflight"
	"twok/internal/ui"
	"twok/walsurgery"
)

// dataDirInterval is the time between two checks that the data directory is still the same one.
const dataDirInterval = 500 * time.Millisecond

// lockedDir is a data directory with the agent's lock.
type lockedDir struct {
	lock        *member.DirectoryLock
	info        fs.FileInfo
	hasLockFile bool // false in a directory that was empty; see writeFilesLater
}

// lockDataDir takes the agent's lock. An empty directory stays empty (member.Empty).
func (a *Agent) lockDataDir() (*lockedDir, error) {
	lock, err := member.LockDirectory(a.cfg().DataDir)
	if err != nil {
		return nil, err
	}
	d := &lockedDir{lock: lock, hasLockFile: !member.Empty(a.cfg().DataDir)}
	d.info, err = os.Stat(a.cfg().DataDir)
	if err == nil && d.hasLockFile {
		err = lock.WriteLockFile()
	}
	if err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	return d, nil
}

// followDataDir serves the directory's control socket until ctx ends. If a person puts another
// directory in its place, the agent moves there, and d is changed.
func (a *Agent) followDataDir(ctx context.Context, d *lockedDir) error {
	for {
		same, end := context.WithCancel(ctx)
		var g sync.WaitGroup
		g.Go(func() { a.serveControl(same, d.info) })
		g.Go(func() { a.writeFilesLater(same, d) })
		for daemon.Sleep(ctx, dataDirInterval) && !a.replaced(d) {
		}
		end()
		g.Wait()
		if ctx.Err() != nil {
			return nil
		}
		if errors.Is(unix.Access(a.cfg().DataDir, unix.W_OK), unix.EROFS) {
			return fmt.Errorf("%s was replaced, and the sandbox of this process lets it write only to the "+
				"old directory: the agent exits, so that its service manager restarts it", a.cfg().DataDir)
		}
		next, err := a.lockDataDir()
		if err != nil {
			return err
		}
		a.log.Warn("the data directory was replaced", zap.NamedError("unlock", d.lock.Close()))
		*d = *next
	}
}

// replaced says whether the data directory's path leads to another directory by now. A supervised
// etcd is kept from starting on that: see mayStart.
func (a *Agent) replaced(d *lockedDir) bool {
	now, err := os.Stat(a.cfg().DataDir)
	return err == nil && !os.SameFile(now, d.info) &&
		a.cfg().Etcd.Process().Mode == etcdprocess.ModeSignal
}

// writeFilesLater waits for etcd's files in a directory that was empty, and adds the agent's own.
func (a *Agent) writeFilesLater(ctx context.Context, d *lockedDir) {
	if d.hasLockFile {
		return
	}
	for member.Empty(a.cfg().DataDir) {
		if !daemon.Sleep(ctx, a.cfg().Tick) {
			return
		}
	}
	if a.replaced(d) {
		return
	}
	if err := errors.Join(d.lock.WriteLockFile(), a.stateFile.Save()); err != nil {
		a.log.Warn("failed to set up the agent's files in the data directory", zap.Error(err))
	}
}

// startHolds keep a supervised etcd from serving a wrong history; see gateStart.
type startHolds struct {
	dirEmpty      atomic.Bool // etcd is kept from starting on an empty data directory
	mayStartEmpty atomic.Bool // etcd may start on an empty one, because no record was seen yet
	awaitsRecord  atomic.Bool // etcd is kept from starting until the core has read the record
}

// gateStart keeps a supervised etcd from starting on a data directory without a WAL until the core
// knows that there is no record (a new pair). On a replaced disk etcd would start as a known voter
// that has lost all it once acknowledged. It rejoins as a learner instead (P12, P13). In signal
// mode somebody else has started etcd already.
func (a *Agent) gateStart() {
	g, ok := a.cfg().Etcd.(etcdprocess.Gated)
	if !ok {
		return
	}
	if a.cfg().Mode == daemon.Off || a.hasSeparateWALDir() {
		g.MayStart(func() bool { return !a.inspector.AwaitsRepair() })
		// etcd starts without the agent's consent now, so a hold of an earlier mode would never end.
		a.holds.awaitsRecord.Store(false)
		a.holds.dirEmpty.Store(false)
		return
	}
	g.MayStart(func() bool { return a.mayStart() && !a.inspector.AwaitsRepair() })
	// A member that is alone by its data would serve at once, whatever has become of the pair (P16).
	a.holds.awaitsRecord.Store(
		a.cfg().Mode == daemon.Enforce && a.poller.OnlyVoter() && !a.cfg().Etcd.Process().Running)
	if _, err := walsurgery.ReadMetadata(a.cfg().walDir()); !errors.Is(err, walsurgery.ErrNoWAL) {
		return // there is a WAL, readable or not
	}
	a.log.Info("the data directory holds no data: etcd starts when it is known "+
		"whether this pair has a record", zap.String("data-dir", a.cfg().DataDir))
	a.holds.dirEmpty.Store(true)
}

// hasSeparateWALDir says whether etcd keeps its WAL elsewhere (--wal-dir). The data directory then
// does not show whether a WAL exists. A check bars such a member from every claim.
func (a *Agent) hasSeparateWALDir() bool {
	c, ok := a.cfg().Etcd.(etcdprocess.Commander)
	if !ok {
		return false
	}
	f, err := c.Command()
	return err == nil && f.WALDir != "" && !etcdprocess.SamePath(f.WALDir, a.cfg().walDir())
}

// mayStart is asked before each start of a supervised etcd, and again for as long as it says no.
// The WAL can vanish while the agent runs, deleted by a person or lost with its volume. Such a
// directory is treated like one that is blank when the agent starts (see gateStart).
func (a *Agent) mayStart() bool {
	if a.holds.awaitsRecord.Load() {
		return false
	}
	if _, err := walsurgery.ReadMetadata(a.cfg().walDir()); !errors.Is(err, walsurgery.ErrNoWAL) {
		a.holds.mayStartEmpty.Store(false)
		if !a.holds.dirEmpty.Load() {
			return true
		}
		// The WAL was mounted late, or put back. If the data directory is not the one that the agent
		// started with, it has another lock and another state file (P16, P20).
		if now, err := os.Stat(a.cfg().DataDir); err != nil || !os.SameFile(a.dir, now) {
			if repeated, ok := a.logLimit.allow("another data directory", time.Now()); ok {
				a.log.Error("another data directory was mounted since the agent's start: "+
					"etcd stays down until the agent is restarted",
					zap.String("data-dir", a.cfg().DataDir), zap.Int("repeated", repeated), zap.Error(err))
			}
			return false
		}
		a.holds.dirEmpty.Store(false)
		return true
	}
	if a.holds.mayStartEmpty.Load() {
		return true
	}
	if !a.holds.dirEmpty.Swap(true) {
		a.log.Warn("the data directory holds no data any more: etcd stays down, "+
			"and rejoins as a new member once the other one leads alone",
			zap.String("data-dir", a.cfg().DataDir))
	}
	return false
}

// allowStart lifts the agent's holds, before etcd is started. The hold on a blank directory is
// lifted only if there is a WAL by now, or if the core allows an empty start because there is no
// record.
func (a *Agent) allowStart(emptyAllowed bool) {
	a.holds.awaitsRecord.Store(false)
	if !a.holds.dirEmpty.Load() {
		return
	}
	_, err := walsurgery.ReadMetadata(a.cfg().walDir())
	noWAL := errors.Is(err, walsurgery.ErrNoWAL)
	if noWAL && !emptyAllowed {
		return
	}
	a.holds.mayStartEmpty.Store(noWAL)
	a.holds.dirEmpty.Store(false)
}

// withDiskRemedy adds the remedy to an error that a failed disk has caused.
func (a *Agent) withDiskRemedy(err error) error {
	f := preflight.Facts{Dir: preflight.InspectDir(a.cfg().DataDir, StateFileName)}
	if f.DiskFailure() == nil {
		return err
	}
	return ui.Hint(err, failover.DiskFailing.Remedy())
}
