package agent

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"sync"
	"time"

	"go.uber.org/zap"
	"golang.org/x/sys/unix"

	"twok/internal/clock"
	etcdprocess "twok/internal/etcd/process"
	"twok/internal/pair/failover"
	"twok/internal/pair/member"
	"twok/internal/pair/preflight"
	"twok/internal/ui"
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
		for clock.Sleep(ctx, dataDirInterval) && !a.replaced(d) {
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
// etcd is kept from starting on that: see isBlank.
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
		if !clock.Sleep(ctx, a.cfg().Tick) {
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

// withDiskRemedy adds the remedy to an error that a failed disk has caused.
func (a *Agent) withDiskRemedy(err error) error {
	f := preflight.Facts{Dir: preflight.InspectDir(a.cfg().DataDir, StateFileName)}
	if f.DiskFailure() == nil {
		return err
	}
	return ui.Hint(err, failover.DiskFailing.Remedy())
}
