package agent

import (
	"errors"
	"os"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"twok/internal/daemon"
	etcdprocess "twok/internal/etcd/process"
	"twok/internal/pair/control"
	"twok/internal/pair/failover"
	"twok/internal/pair/statefile"
	"twok/walsurgery"
)

// This file gathers the values by which failover.Start decides whether etcd may start (P38). The
// answer is enforced on the disk (fence.go), by the supervisor, and by the hook (announce.go).

// startState is what the agent keeps for that.
type startState struct {
	latest atomic.Pointer[failover.Start] // as of the core's last step; never nil while it runs

	// A supervised etcd is kept from starting on a data directory without a WAL, where it would be a
	// known voter that has lost all it once acknowledged (P12).
	dirEmpty      atomic.Bool
	mayStartEmpty atomic.Bool // the core has allowed that, and no record was seen since

	allowed atomic.Bool // by twok allow-start, until etcd serves
	// waitsSince is when etcd began to wait for the record, or zero. Only the loop uses it.
	waitsSince time.Time
}

// startingFor is how long after its start a process may not have reached Raft yet.
const startingFor = 10 * time.Second

// gateStart reads the data directory, and has a supervisor ask before each start of etcd.
func (a *Agent) gateStart() {
	a.poller.ReadDataDir(a.stateFile.OwnClaim().Generation)
	a.starting.latest.CompareAndSwap(nil, &failover.Start{})
	if a.cfg().Mode != daemon.Enforce {
		a.trySyncFence(nil)
	}
	a.starting.dirEmpty.Store(false) // a hold of an earlier mode may never end in this one
	if g, ok := a.cfg().Etcd.(etcdprocess.Gated); ok {
		if a.isBlank() {
			a.log.Info("the data directory holds no data: etcd starts when it is known "+
				"whether this pair has a record", zap.String("data-dir", a.cfg().DataDir))
		}
		g.MayStart(a.mayStart)
	}
}

// mayStart is asked before each start of a supervised etcd, and again for as long as it says no.
func (a *Agent) mayStart() bool {
	start := a.startNow(a.cfg().Etcd.(etcdprocess.Commander).Command)
	wasBlank := a.starting.dirEmpty.Load()
	start.Blank = a.isBlank()
	if start.Blank && !wasBlank {
		a.log.Warn("the data directory holds no data any more: etcd stays down, "+
			"and rejoins as a new member once the other one leads alone",
			zap.String("data-dir", a.cfg().DataDir))
	}
	return start.WhyNot() == failover.None && !a.inspector.AwaitsRepair()
}

// startNow returns the core's values with the data and the flags as they are at this moment. The
// next tick shows the core the same.
func (a *Agent) startNow(flags func() (etcdprocess.Flags, error)) failover.Start {
	if a.cfg().Mode != daemon.Enforce {
		return failover.Start{}
	}
	a.followData()
	if f, err := flags(); err == nil { // otherwise the check etcd-flags bars the member
		a.poller.SetFlags(f)
	}
	start := *a.starting.latest.Load()
	start.Serves = false
	start.Lone = a.poller.IsLone()
	start.OnDisk = a.readFence()
	return start
}

// followData notices other data in the data directory, unless the agent itself may be changing it.
func (a *Agent) followData() {
	if !a.locked.Load() {
		a.poller.FollowDataDir(a.stateFile.OwnClaim().Generation)
	}
}

// isBlank says whether a supervised etcd has to wait for data. The WAL can vanish while the agent
// runs, deleted by a person or lost with its volume.
func (a *Agent) isBlank() bool {
	s := &a.starting
	if a.cfg().Mode == daemon.Off || a.hasSeparateWALDir() {
		return false
	}
	if _, err := walsurgery.ReadMetadata(a.cfg().walDir()); errors.Is(err, walsurgery.ErrNoWAL) {
		s.dirEmpty.Store(!s.mayStartEmpty.Load())
		return s.dirEmpty.Load()
	}
	s.mayStartEmpty.Store(false)
	// The WAL may have been mounted late, or put back. If the data directory is not the one that the
	// agent started with, it has another lock and another state file (P16, P20).
	now, err := os.Stat(a.cfg().DataDir)
	if s.dirEmpty.Load() && (err != nil || !os.SameFile(a.dir, now)) {
		if repeated, ok := a.logLimit.allow("another data directory", time.Now()); ok {
			a.log.Error("another data directory was mounted since the agent's start: "+
				"etcd stays down until the agent is restarted",
				zap.String("data-dir", a.cfg().DataDir), zap.Int("repeated", repeated), zap.Error(err))
		}
		return true
	}
	s.dirEmpty.Store(false)
	return false
}

// hasSeparateWALDir says whether etcd keeps its WAL elsewhere (--wal-dir). The data directory then
// does not show whether a WAL exists. A check bars such a member from every claim.
func (a *Agent) hasSeparateWALDir() bool {
	c, ok := a.cfg().Etcd.(etcdprocess.Commander)
	if !ok {
		return false
	}
	f, err := c.Command()
	return err == nil && f.WALDir != "" && !etcdprocess.SamePath(f.WALDir, a.cfg().walDir())
}

// endBlankHold is called before a release. The hold on a blank directory ends only if there is a
// WAL by now, or if the core allows an empty start because there is no record.
func (a *Agent) endBlankHold(emptyAllowed bool) {
	if !a.starting.dirEmpty.Load() {
		return
	}
	_, err := walsurgery.ReadMetadata(a.cfg().walDir())
	noWAL := errors.Is(err, walsurgery.ErrNoWAL)
	if noWAL && !emptyAllowed {
		return
	}
	a.starting.mayStartEmpty.Store(noWAL)
	a.starting.dirEmpty.Store(false)
}

// completeStart adds to an observation what concerns etcd's start. s is the state before the tick.
func (a *Agent) completeStart(o *failover.Obs, s *failover.State, etcd etcdprocess.Process) {
	if a.cfg().Mode != daemon.Enforce {
		o.Lone = false
		return
	}
	if s.Phase == failover.Starting && etcd.Running {
		started, err := etcd.StartID.StartedBefore()
		o.Aged = err == nil && time.Since(started) > startingFor
	}
	// The flag concerns the next read of the WAL. What it has done to an etcd that is past that
	// shows in the member list.
	isPastWAL := etcd.Running && !a.locked.Load() && a.earlyLock.Load() == nil
	o.Lone = o.Lone || o.ForcesNewCluster && (!isPastWAL || s.Start().Serves)
	o.FenceOnDisk = a.fence.reason()
	o.LockLost = s.Phase == failover.Fenced && a.lockIsLost()
	since, timeout := a.starting.waitsSince, a.cfg().AllowStartAfter
	switch {
	case a.starting.allowed.Load():
		o.Waiver = failover.WaivedByCommand
	case timeout > 0 && !since.IsZero() && time.Since(since) >= timeout:
		o.Waiver = failover.WaivedByTimeout
	}
}

// publishStart is called after each step, before its actions begin.
func (a *Agent) publishStart(before, s *failover.State) {
	st, start := &a.starting, s.Start()
	st.latest.Store(&start)
	why := start.WhyNot()
	if why != a.fence.reason() {
		a.requestFenceSync()
	}
	waits, waited := s.Fence.Why == failover.StartWaits, before.Fence.Why == failover.StartWaits
	switch {
	case waits && !waited:
		st.waitsSince = time.Now()
		a.log.Warn("etcd waits for its start", zap.Stringer("reason", why),
			zap.String("remedy", a.Status().Remedy))
	case waited && !waits && s.Permit && s.Obs.Waiver != failover.NoWaiver:
		a.log.Warn("etcd starts without the record's consent, as an administrator has allowed")
	case start.Serves && !waits, s.Fence.Held() && !waits:
		st.waitsSince = time.Time{}
		st.allowed.Store(false)
	}
	if waits && (s.RecStatus == failover.Readable || s.RecStatus == failover.Absent) {
		st.waitsSince = time.Now() // --allow-start-after counts only the arbiter's silence
	}
	a.saveSingle(s)
}

// saveSingle keeps statefile.Site.Single. A write that fails is not repeated, and only makes etcd's
// next start wait for the arbiter.
func (a *Agent) saveSingle(s *failover.State) {
	single := s.IsSingle() && s.RecStatus == failover.Absent
	mayBeOfPair := s.RecStatus == failover.Readable && !s.RecordIsForeign() || s.Phase.InPair()
	if !single && !mayBeOfPair {
		return
	}
	err := a.stateFile.UpdateSite(func(site *statefile.Site) bool {
		changed := site.Single != single
		site.Single = single
		return changed
	})
	if err != nil {
		a.log.Warn("failed to record whether this member is of a pair", zap.Error(err))
	}
}

// allowStart is twok allow-start.
func (a *Agent) allowStart() control.AllowStartAnswer {
	start := a.starting.latest.Load()
	switch why := start.WhyNot(); {
	case why == failover.None, start.Serves && !start.Fence.Held():
		return control.AllowStartAnswer{}
	case why != failover.StartWaits:
		return control.AllowStartAnswer{Fenced: why.String(), Remedy: why.Remedy()}
	}
	a.starting.allowed.Store(true)
	return control.AllowStartAnswer{Allowed: true}
}
