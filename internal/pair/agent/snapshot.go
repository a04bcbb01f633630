package agent

import (
	"cmp"
	"context"
	"sync"
	"time"

	"go.uber.org/zap"

	"twok/internal/clock"
	"twok/internal/daemon"
	"twok/internal/pair/failover"
	"twok/internal/pair/maintain"
	"twok/internal/pair/observe"
)

// This file ends the exposure of a log to etcd 3.6's replay (P33). etcd has no call for a snapshot,
// but takes one after --snapshot-count entries. The delete of a key that does not exist is an entry
// that changes no revision and reaches no watcher, and etcd takes it under a NOSPACE alarm too.

const (
	absentKey = "/twok/absent"
	// fillBatch entries are sent at once, so that they share few syncs. etcd refuses its clients'
	// writes when 5,000 entries are not applied yet.
	fillBatch = 250
	// maxFill entries take minutes. Beyond that, a restart beside the agent is the cheaper remedy.
	maxFill = 1_000_000
)

// provokeSnapshots fills the log whenever it is exposed, until ctx ends.
func (a *Agent) provokeSnapshots(ctx context.Context) {
	a.poller.Every(ctx, observe.RaftInterval, func(ctx context.Context, _ int) {
		due := a.inspector.EntriesToSnapshot()
		if due == 0 || due > maxFill || !a.mayFill() {
			return
		}
		a.log.Info("writing empty entries, so that etcd takes a snapshot", zap.Uint64("entries", due))
		// The next finding needs a moment. If none ends the exposure, the wait limits the load.
		wait := time.Minute
		if err := a.fill(ctx, due); err != nil && ctx.Err() == nil {
			a.log.Warn("failed to write the empty entries", zap.Error(err))
			wait = memberTimeout
		}
		for begun := time.Now(); time.Since(begun) < wait && a.inspector.EntriesToSnapshot() == due; {
			if !clock.Sleep(ctx, observe.RaftInterval) {
				return
			}
		}
	})
}

// mayFill says whether this member is a voter with a leader, in the cluster that the record is
// about.
func (a *Agent) mayFill() bool {
	st := a.status.Load()
	return st.Phase().InPair() || st.Phase() == failover.Alone && st.Survivor == st.MemberID
}

// fill writes so many entries, or fewer if the log is no longer exposed.
func (a *Agent) fill(ctx context.Context, entries uint64) error {
	for ; entries > 0 && a.inspector.EntriesToSnapshot() > 0; entries -= min(entries, fillBatch) {
		batch, cancel := context.WithTimeout(ctx, memberTimeout)
		errs := make([]error, min(entries, fillBatch))
		var g sync.WaitGroup
		for i := range errs {
			g.Go(func() { _, errs[i] = a.local.Delete(batch, absentKey) })
		}
		g.Wait()
		cancel()
		if err := cmp.Or(errs...); err != nil {
			return err
		}
	}
	return nil
}

// awaitSnapshot gives the filling some time before a hand-over, and says whether the log is still
// exposed. An upgrade installs etcd 3.6 just before the stop, so the last finding may be outdated.
func (a *Agent) awaitSnapshot(ctx context.Context) (exposed bool) {
	end := time.Now().Add(maintain.SnapshotTimeout)
	for a.inspector.IsExposed(ctx) {
		fills := a.cfg().Mode == daemon.Enforce && a.mayFill() &&
			a.inspector.EntriesToSnapshot() <= maxFill
		if !fills || time.Now().After(end) || !clock.Sleep(ctx, 5*observe.RaftInterval) {
			return true
		}
	}
	return false
}
