package agent

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"twok/internal/clock"
	"twok/internal/daemon"
	etcdprocess "twok/internal/etcd/process"
	"twok/internal/pair/failover"
	"twok/internal/pair/member"
)

// diskFence keeps the core's answer to "may etcd start" in the data directory (P38).
type diskFence struct {
	syncing sync.Mutex    // so that an older answer never overwrites a newer one
	why     atomic.Uint32 // the failover.Reason on the disk, as last read or written
	due     chan struct{} // of size one
}

func (f *diskFence) reason() failover.Reason { return failover.Reason(f.why.Load()) }

// readFence reads the fence from the disk.
func (a *Agent) readFence() failover.Reason {
	why := member.Fenced(a.cfg().DataDir)
	a.fence.why.Store(uint32(why))
	return why
}

// requestFenceSync has keepFence bring the disk up to date, because the loop must not wait for it.
func (a *Agent) requestFenceSync() {
	select {
	case a.fence.due <- struct{}{}:
	default:
	}
}

// keepFence serves requestFenceSync until ctx ends.
func (a *Agent) keepFence(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-a.fence.due:
		}
		if !a.trySyncFence(nil) {
			clock.Sleep(ctx, time.Second)
		}
	}
}

// trySyncFence is syncFence for a caller that goes on after an error.
func (a *Agent) trySyncFence(edit func(*failover.Start)) bool {
	err := a.syncFence(edit)
	if err == nil {
		return true
	}
	if repeated, ok := a.logLimit.allow("fence", time.Now()); ok {
		a.log.Error("failed to update the fence in the data directory", zap.Error(err),
			zap.Int("repeated", repeated))
	}
	return false
}

// syncFence puts the fence on the disk or removes it, by the core's latest state. edit may change
// that first.
func (a *Agent) syncFence(edit func(*failover.Start)) error {
	a.fence.syncing.Lock()
	defer a.fence.syncing.Unlock()
	start := *a.starting.latest.Load()
	start.OnDisk = a.readFence()
	if edit != nil {
		edit(&start)
	}
	onDisk, why := a.fence.reason(), start.WhyNot()
	if a.cfg().Mode != daemon.Enforce { // such an agent fences nothing, and waits for no record
		if onDisk != failover.StartWaits {
			return nil
		}
		why = failover.None
	}
	if why == onDisk || why == failover.DiskBlank || why != failover.None && a.lockIsLost() {
		return nil
	}
	defer a.readFence()
	if why == failover.None {
		return member.Unfence(a.cfg().DataDir)
	}
	return member.Fence(a.cfg().DataDir, why)
}

// leaveFence sets the fence for the time after the agent's exit, which may be part of a shutdown. A
// permit stays only for an etcd that is already starting.
func (a *Agent) leaveFence() {
	etcd := a.cfg().Etcd.Process()
	a.trySyncFence(func(start *failover.Start) {
		start.Permit = start.Permit && etcd.Running && etcd.Mode == etcdprocess.ModeSignal
	})
}
