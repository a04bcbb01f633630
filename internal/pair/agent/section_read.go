package agent

import (
	"errors"
	"fmt"
	"io/fs"

	"go.uber.org/zap"

	"twok/internal/pair/failover"
	"twok/internal/pair/member"
	"twok/walsurgery"
)

// preflight reads the WAL beside the running etcd, before it is stopped for it (P7).
func (x *executor) preflight(e *failover.Event) error {
	x.closePreflightLog()
	l, err := walsurgery.Inspect(x.log, x.cfg().walDir())
	if err != nil {
		e.Outcome = failover.Failed
		e.Why = walReason(err)
		return err
	}
	if err := walsurgery.CheckSpace(x.cfg().walDir()); err != nil {
		e.Outcome = failover.Failed
		e.Why = failover.DiskFull
		return errors.Join(err, l.Close())
	}
	x.preflightLog = l // so that only newer entries have to be read while etcd is stopped
	e.Outcome = failover.Done
	return nil
}

// closePreflightLog closes what preflight has read.
func (x *executor) closePreflightLog() {
	if x.preflightLog != nil {
		_ = x.preflightLog.Close() // read only
	}
	x.preflightLog = nil
}

func walReason(err error) failover.Reason {
	switch {
	case errors.Is(err, walsurgery.ErrTooOld):
		return failover.WALOld
	case errors.Is(err, walsurgery.ErrNoSpace):
		return failover.DiskFull
	case errors.Is(err, walsurgery.ErrLocked):
		return failover.WALInUse
	case errors.Is(err, walsurgery.ErrNoWAL):
		return failover.DiskBlank
	}
	return failover.WALUnreadable
}

// openLog checks the free space and opens the WAL, or notes in the critical section why it cannot.
// locked says that an etcd holds the WAL.
func (x *executor) openLog() (locked bool, err error) {
	if x.section.log != nil {
		if err := x.section.log.Close(); err != nil {
			x.log.Warn("closing the log", zap.Error(err))
		}
		x.section.log = nil
	}
	// A forced claim that was killed leaves a copy of the WAL behind, which takes space.
	_, serr := walsurgery.Settle(x.log, x.cfg().walDir())
	if serr != nil && !errors.Is(serr, fs.ErrNotExist) {
		x.log.Warn("what an interrupted append left beside the WAL stays there", zap.Error(serr))
	}
	x.section.spaceErr = walsurgery.CheckSpace(x.cfg().walDir())
	if errors.Is(x.section.spaceErr, fs.ErrNotExist) {
		x.section.spaceErr = nil // there is no WAL to copy, and making a new WAL has its own space check
	}
	if x.section.spaceErr == nil {
		x.section.log, x.section.walErr = walsurgery.Reopen(x.log, x.cfg().walDir(), x.preflightLog)
		x.preflightLog = nil
	} else {
		x.section.log, x.section.walErr = walsurgery.Inspect(x.log, x.cfg().walDir())
	}
	locked = errors.Is(x.section.walErr, walsurgery.ErrLocked)
	if !locked && (x.section.walErr != nil || x.section.spaceErr != nil) {
		// Nothing of ours holds the WAL: prove at least that nobody else does.
		locked, err = walsurgery.Locked(x.cfg().walDir())
		if errors.Is(err, walsurgery.ErrNoWAL) {
			err = nil
		}
	}
	return locked, err
}

// readData reads what the locked data directory says, and puts it into e.
func (x *executor) readData(act failover.Action, e *failover.Event) error {
	if x.section.lock == nil {
		e.Outcome = failover.Failed
		return errors.New("the locks are not held")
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
	d := failover.Data{Problem: walReason(x.section.walErr)}
	var err error
	if x.section.log != nil {
		ownURLs := x.stateFile.site().allPeerURLs()
		d, err = member.Read(x.section.lock, x.section.log, act.Index, ownURLs...)
	}
	if errors.Is(err, member.ErrLockLost) {
		e.Outcome = failover.Failed
		return err
	}
	if d.Name == "" {
		d.Name = x.stateFile.site().Name
	}
	d.NoSpace = x.section.spaceErr != nil
	e.Outcome = failover.Done
	e.Data = d
	x.postmortem.OnDataRead(d)
	if err != nil {
		x.log.Warn("the data", zap.Error(err))
	}
	return nil
}
