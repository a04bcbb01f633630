package agent

import (
	"context"
	"time"

	"go.uber.org/zap"

	"twok/internal/daemon"
	"twok/internal/pair/failover"
	"twok/internal/pair/member"
	"twok/internal/pair/observe"
)

// watchFounding stops an etcd that founds a cluster without a permit (P38). An empty directory must
// stay empty, so it has no fence, and a kubelet or a container engine asks nobody. etcd waits at
// least a heartbeat between writing its first entry and electing itself. The loop's ticks and its
// search for processes take longer than that.
func (a *Agent) watchFounding(ctx context.Context) {
	wal := member.IdentifyWAL(a.cfg().DataDir)
	var newUntil time.Time
	for {
		interval := flagsInterval
		if a.starting.latest.Load().Serves {
			interval = observe.IdleTicks * a.cfg().Tick
		}
		if !daemon.Sleep(ctx, interval) {
			return
		}
		if now := member.IdentifyWAL(a.cfg().DataDir); now != wal {
			wal, newUntil = now, time.Now().Add(observe.FirstEntryTimeout)
		}
		if wal == (member.WALIdentity{}) || time.Now().After(newUntil) || !a.isLoneWithoutPermit() {
			continue
		}
		newUntil = time.Time{}
		if err := a.cfg().Etcd.Stop(ctx); err != nil {
			a.log.Warn("failed to stop an etcd that founds a cluster", zap.Error(err))
		}
		a.poller.TickNow() // the core puts the fence beside the new WAL, and reads the record
	}
}

func (a *Agent) isLoneWithoutPermit() bool {
	if a.Status().Phase().WorksOnData() { // a rejoin makes a WAL too
		return false
	}
	a.poller.FollowDataDir(a.stateFile.OwnClaim().Generation)
	start := *a.starting.latest.Load()
	start.Lone = a.poller.IsLone()
	return start.Lone && !start.Serves && start.WhyNot() != failover.None
}
