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

// section is what is held between Stop and Release.
type section struct {
	lock   *member.Lock
	log    *walsurgery.Log
	walErr error     // why log is nil although the locks are held
	space  error     // not enough room to operate
	alone  *campaign // after an append that removed the others
}

// stop ends etcd and takes the locks. Held locks are verified instead.
func (x *executor) stop(ctx context.Context) error {
	if x.sec.lock != nil {
		if err := x.sec.lock.Verify(); err == nil {
			return nil
		}
		if err := x.unlock(); err != nil {
			x.log.Warn("stale locks", zap.Error(err))
		}
	}
	if x.beside.dataIsBlank() {
		if err := member.Touch(x.cfg().DataDir); err != nil {
			return err
		}
	}
	for {
		lock, err := member.Acquire(ctx, x.cfg().DataDir, x.cfg().Etcd.Stop)
		if err != nil {
			return err
		}
		x.sec = section{lock: lock}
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
	x.forget()
	var errs []error
	if x.sec.log != nil {
		errs = append(errs, x.sec.log.Close())
	}
	if x.sec.lock != nil {
		errs = append(errs, x.sec.lock.Release())
	}
	x.sec = section{}
	return errors.Join(errs...)
}

// release gives the locks back and lets etcd run. The locks are gone in any case.
func (x *executor) release(ctx context.Context) error {
	alone := x.sec.alone
	if err := x.unlock(); err != nil {
		x.log.Warn("releasing the locks", zap.Error(err))
	}
	err := x.cfg().Etcd.Start(ctx)
	if alone != nil {
		x.beside.beginCampaign(*alone)
	}
	x.post.Flush()
	if err != nil {
		// The core asks again at once, so this limits the rate.
		time.Sleep(200 * time.Millisecond)
	}
	return err
}
