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
	x.forget()
	l, err := walsurgery.Inspect(x.log, x.cfg().walDir())
	if err != nil {
		e.Outcome, e.Why = failover.Failed, walReason(err)
		return err
	}
	if err := walsurgery.CheckSpace(x.cfg().walDir()); err != nil {
		e.Outcome, e.Why = failover.Failed, failover.DiskFull
		return errors.Join(err, l.Close())
	}
	x.seen = l // so that only newer entries have to be read while etcd is stopped
	e.Outcome = failover.Done
	return nil
}

// forget closes what preflight has read.
func (x *executor) forget() {
	if x.seen != nil {
		_ = x.seen.Close() // read only
	}
	x.seen = nil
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

// openLog checks the free space and opens the WAL, or notes in the section why it cannot. locked
// says that an etcd holds the WAL.
func (x *executor) openLog() (locked bool, err error) {
	if x.sec.log != nil {
		if err := x.sec.log.Close(); err != nil {
			x.log.Warn("closing the log", zap.Error(err))
		}
		x.sec.log = nil
	}
	// A forced claim that was killed leaves a copy of the WAL behind, which takes space.
	_, serr := walsurgery.Settle(x.log, x.cfg().walDir())
	if serr != nil && !errors.Is(serr, fs.ErrNotExist) {
		x.log.Warn("what an interrupted append left beside the WAL stays there", zap.Error(serr))
	}
	if x.sec.space = walsurgery.CheckSpace(x.cfg().walDir()); errors.Is(x.sec.space, fs.ErrNotExist) {
		x.sec.space = nil // there is no WAL to copy, and making a new WAL has its own space check
	}
	if x.sec.space == nil {
		x.sec.log, x.sec.walErr = walsurgery.Reopen(x.log, x.cfg().walDir(), x.seen)
		x.seen = nil
	} else {
		x.sec.log, x.sec.walErr = walsurgery.Inspect(x.log, x.cfg().walDir())
	}
	locked = errors.Is(x.sec.walErr, walsurgery.ErrLocked)
	if !locked && (x.sec.walErr != nil || x.sec.space != nil) {
		// Nothing of ours holds the WAL: prove at least that nobody else does.
		if locked, err = walsurgery.Locked(x.cfg().walDir()); errors.Is(err, walsurgery.ErrNoWAL) {
			err = nil
		}
	}
	return locked, err
}

func (x *executor) readData(act failover.Action, e *failover.Event) error {
	if x.sec.lock == nil {
		e.Outcome = failover.Failed
		return errors.New("the locks are not held")
	}
	if x.sec.log == nil || x.sec.space != nil {
		// A member that is kept down stays in its section (P16). Open the log again, because the obstacle
		// may be gone by now, or an earlier action has closed the log.
		err := x.sec.lock.Verify()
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
	d, err := failover.Data{Problem: walReason(x.sec.walErr)}, error(nil)
	if x.sec.log != nil {
		d, err = member.Read(x.sec.lock, x.sec.log, act.Index, x.mem.site().everyURL()...)
	}
	if errors.Is(err, member.ErrLockLost) {
		e.Outcome = failover.Failed
		return err
	}
	if d.Name == "" {
		d.Name = x.mem.site().Name
	}
	d.NoSpace = x.sec.space != nil
	e.Outcome, e.Data = failover.Done, d
	x.post.NoteData(d)
	if err != nil {
		x.log.Warn("the data", zap.Error(err))
	}
	return nil
}
