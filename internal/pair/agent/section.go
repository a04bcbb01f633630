package agent

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.uber.org/zap"

	"twok/internal/daemon"
	"twok/internal/pair/member"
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
		lock, err := member.Acquire(ctx, x.cfg().DataDir, x.cfg().Etcd.Stop)
		if err != nil {
			return err
		}
		x.section = criticalSection{lock: lock}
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
		if !daemon.Sleep(ctx, 20*time.Millisecond) {
			return fmt.Errorf("stop etcd: %w", walsurgery.ErrLocked)
		}
	}
}

func (x *executor) unlock() error {
	x.closePreflightLog()
	var errs []error
	if x.section.log != nil {
		errs = append(errs, x.section.log.Close())
	}
	if x.section.lock != nil {
		errs = append(errs, x.section.lock.Release())
	}
	x.section = criticalSection{}
	return errors.Join(errs...)
}

// release gives the locks back and lets etcd run. The locks are gone in any case.
func (x *executor) release(ctx context.Context) error {
	pending := x.section.campaign
	if err := x.unlock(); err != nil {
		x.log.Warn("releasing the locks", zap.Error(err))
	}
	err := x.cfg().Etcd.Start(ctx)
	if pending != nil {
		x.hooks.beginCampaign(*pending)
	}
	x.postmortem.Flush()
	if err != nil {
		// The core asks again at once, so this limits the rate.
		time.Sleep(200 * time.Millisecond)
	}
	return err
}
