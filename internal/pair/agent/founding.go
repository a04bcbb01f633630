package agent

import (
	"context"
	"time"

	"twok/internal/clock"
	"twok/internal/pair/failover"
	"twok/internal/pair/member"
	"twok/internal/pair/observe"
)

// ticksToStop is how many ticks the core may need to stop etcd: one may end a call or release a
// lost lock first.
const ticksToStop = 4

// watchFounding shows the core at once an etcd that founds a cluster without a permit (P38). An
// empty directory must stay empty, so it has no fence, and a kubelet or a container engine asks
// nobody. etcd waits at least a heartbeat between writing its first entry and electing itself. The
// loop's own ticks and its search for processes take longer than that.
func (a *Agent) watchFounding(ctx context.Context) {
	wal := member.IdentifyWAL(a.cfg().DataDir)
	var newUntil time.Time
	ticks := 0
	for {
		interval := flagsInterval
		if a.starting.latest.Load().Serves {
			interval = observe.IdleTicks * a.cfg().Tick
		}
		if !clock.Sleep(ctx, interval) {
			return
		}
		if now := member.IdentifyWAL(a.cfg().DataDir); now != wal {
			wal, newUntil, ticks = now, time.Now().Add(observe.FirstEntryTimeout), 0
		}
		isNew := wal != member.WALIdentity{} && time.Now().Before(newUntil)
		if isNew && ticks < ticksToStop && a.runsLoneWithoutPermit(ctx) {
			ticks++
			a.poller.TickNow()
		}
	}
}

func (a *Agent) runsLoneWithoutPermit(ctx context.Context) bool {
	if a.Status().Phase().WorksOnData() { // a rejoin makes a WAL too
		return false
	}
	a.poller.FollowDataDir(a.stateFile.OwnClaim().Generation)
	start := *a.starting.latest.Load()
	start.Lone = a.poller.IsLone()
	if !start.Lone || start.Serves || start.WhyNot() == failover.None {
		return false
	}
	_, err := a.cfg().Etcd.Flags(ctx) // searches for the process now
	return err == nil
}
