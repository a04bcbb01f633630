package agent

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"time"

	"go.uber.org/zap"

	"twok/internal/clock"
	"twok/internal/pair/failover"
	"twok/internal/pair/member"
	"twok/internal/pair/observe"
	"twok/walsurgery"
)

// criticalSection is what the agent holds between the actions Stop and Release, while etcd is kept
// out of the data directory.
type criticalSection struct {
	// lock is the flock of the database, which a restarted etcd waits for.
	lock *member.Lock
	// log is the open WAL. It is nil if it could not be opened, and after an action has closed it.
	log *walsurgery.Log
	// walErr is why openLog could not open the WAL, although the locks are held.
	walErr error
	// spaceErr says that there is too little space to change the WAL. log is then read-only.
	spaceErr error
	// campaign is set by an append that removed the other members, and begun by the release.
	campaign *campaign
}

// stop ends etcd and takes the locks. Held locks are verified instead.
func (x *executor) stop(ctx context.Context) error {
	if x.section.lock != nil {
		if err := x.section.lock.Verify(); err == nil {
			return nil
		}
		if err := x.unlock(); err != nil {
			x.log.Warn("stale locks", zap.Error(err))
		}
	}
	if x.hooks.dataIsBlank() {
		if err := member.Touch(x.cfg().DataDir); err != nil {
			return err
		}
	}
	for {
		lock, err := x.acquire(ctx)
		if err != nil {
			return err
		}
		x.section = criticalSection{lock: lock}
		x.locked.Store(true)
		x.lockedDB.Store(lock)
		locked, err := x.openLog()
		if err != nil {
			return errors.Join(err, x.unlock())
		}
		if !locked {
			return nil
		}
		// An etcd holds the WAL although the database's lock was free: start over.
		if err := x.unlock(); err != nil {
			return err
		}
		if !clock.Sleep(ctx, 20*time.Millisecond) {
			return fmt.Errorf("stop etcd: %w", walsurgery.ErrLocked)
		}
	}
}

func (x *executor) unlock() error {
	x.closePrereadLog()
	var errs []error
	if x.section.log != nil {
		errs = append(errs, x.section.log.Close())
	}
	if x.section.lock != nil {
		errs = append(errs, x.section.lock.Release())
	}
	x.section = criticalSection{}
	x.locked.Store(false)
	x.lockedDB.Store(nil)
	return errors.Join(errs...)
}

// acquire takes the database's lock. An etcd that already waits for it is left to wait, so that its
// unit's start does not fail.
func (x *executor) acquire(ctx context.Context) (*member.Lock, error) {
	if early := x.earlyLock.Swap(nil); early != nil {
		return early, nil
	}
	return member.Acquire(ctx, x.cfg().DataDir, x.cfg().Etcd.Stop)
}

// lockIsLost says whether the locks are held on data that are not in the data directory any more.
func (x *executor) lockIsLost() bool {
	lock := x.lockedDB.Load()
	return lock != nil && lock.IsReplaced()
}

// releaseRetry limits the rate of releases that fail, because the core asks again at once.
const releaseRetry = 200 * time.Millisecond

// release gives the locks back and lets etcd run. The locks are gone in any case.
func (x *executor) release(ctx context.Context, act failover.Action) error {
	pending := x.section.campaign
	if act.Repair && x.section.lock != nil {
		if err := x.repairRaft(ctx); err != nil {
			x.log.Warn("etcd starts although Raft's voters could not be repaired", zap.Error(err))
		}
	}
	if err := x.unlock(); err != nil {
		x.log.Warn("failed to release the locks", zap.Error(err))
	}
	err := x.cfg().Etcd.Start(ctx)
	if act.Campaign && pending != nil {
		x.hooks.beginCampaign(*pending)
	}
	x.postmortem.Flush()
	if err != nil {
		time.Sleep(releaseRetry)
	}
	return err
}

// prereadWAL reads the WAL beside the running etcd, before it is stopped for it (P7).
func (x *executor) prereadWAL(e *failover.Event) error {
	x.closePrereadLog()
	members, dbErr := member.StoredMembership(x.cfg().DataDir)
	l, err := walsurgery.Inspect(x.log, x.cfg().walDir())
	if err != nil {
		e.Outcome = failover.Failed
		e.Why = observe.WALReason(err)
		return err
	}
	if dbErr == nil {
		e.Data, dbErr = members.Survey(l)
	}
	if dbErr != nil { // a claim reads the members again, and is refused if that fails too
		x.log.Info("failed to read the member list while etcd is running", zap.Error(dbErr))
	}
	if err := walsurgery.CheckSpace(x.cfg().walDir()); err != nil {
		e.Outcome = failover.Failed
		e.Why = failover.DiskFull
		return errors.Join(err, l.Close())
	}
	x.prereadLog = l // so that only newer entries have to be read while etcd is stopped
	e.Outcome = failover.Done
	return nil
}

// closePrereadLog closes what prereadWAL has read.
func (x *executor) closePrereadLog() {
	if x.prereadLog != nil {
		_ = x.prereadLog.Close() // read only
	}
	x.prereadLog = nil
}

// openLog checks the free space and opens the WAL, or notes in the critical section why it cannot.
// locked says that an etcd holds the WAL.
func (x *executor) openLog() (locked bool, err error) {
	if x.section.log != nil {
		if err := x.section.log.Close(); err != nil {
			x.log.Warn("failed to close the WAL", zap.Error(err))
		}
		x.section.log = nil
	}
	if !x.dryRun { // a forced claim that was killed leaves a copy of the WAL behind, which takes space
		_, serr := walsurgery.Settle(x.log, x.cfg().walDir())
		if serr != nil && !errors.Is(serr, fs.ErrNotExist) {
			x.log.Warn("failed to remove the files that an interrupted append left next to the WAL",
				zap.Error(serr))
		}
	}
	x.section.spaceErr = walsurgery.CheckSpace(x.cfg().walDir())
	if errors.Is(x.section.spaceErr, fs.ErrNotExist) {
		x.section.spaceErr = nil // there is no WAL to copy, and making a new WAL has its own space check
	}
	if x.section.spaceErr == nil && !x.dryRun {
		x.section.log, x.section.walErr = walsurgery.Reopen(x.log, x.cfg().walDir(), x.prereadLog)
		x.prereadLog = nil
	} else {
		x.section.log, x.section.walErr = walsurgery.Inspect(x.log, x.cfg().walDir())
	}
	locked = errors.Is(x.section.walErr, walsurgery.ErrLocked)
	if !locked && (x.section.walErr != nil || x.section.spaceErr != nil || x.dryRun) {
		// Nothing of ours holds the WAL: prove at least that nobody else does.
		locked, err = walsurgery.Locked(x.cfg().walDir())
		if errors.Is(err, walsurgery.ErrNoWAL) {
			err = nil
		}
	}
	if !locked && err == nil && x.section.log != nil {
		x.settleBump()
	}
	return locked, err
}

// readData reads what the locked data directory says, and puts it into e.
func (x *executor) readData(ctx context.Context, act failover.Action, e *failover.Event) error {
	if x.section.lock == nil {
		e.Outcome = failover.Failed
		return errors.New("the locks are not held")
	}
	if errors.Is(x.section.lock.Verify(), member.ErrReplaced) {
		// A rewrite of a fenced member has failed after its exchange.
		if err := x.stop(ctx); err != nil {
			return setOutcome(e, err)
		}
	}
	if x.section.log == nil || x.section.spaceErr != nil {
		// A member that is kept down stays in its critical section (P16). Open the log again, because the
		// obstacle may be gone by now, or an earlier action has closed the log.
		err := x.section.lock.Verify()
		locked := false
		if err == nil {
			locked, err = x.openLog()
		}
		if locked {
			err = errors.Join(err, walsurgery.ErrLocked)
		}
		if err != nil {
			e.Outcome = failover.Failed
			return fmt.Errorf("open the log again: %w", err)
		}
	}
	d := failover.Data{Problem: observe.WALReason(x.section.walErr)}
	var err error
	if x.section.log != nil {
		ownURLs := x.stateFile.Site().AllPeerURLs()
		d, err = member.Read(x.section.lock, x.section.log, act.Index, ownURLs...)
	}
	if errors.Is(err, member.ErrLockLost) {
		e.Outcome = failover.Failed
		return err
	}
	if d.Name == "" {
		d.Name = x.stateFile.Site().Name
	}
	d.BetterAside = x.betterAside() != ""
	d.NoSpace = x.section.spaceErr != nil
	e.Outcome = failover.Done
	e.Data = d
	x.postmortem.OnDataRead(d)
	if err != nil {
		x.log.Warn("failed to read etcd's data", zap.Error(err))
	}
	return nil
}
