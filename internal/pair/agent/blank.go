package agent

import (
	"errors"
	"os"
	"time"

	"go.uber.org/zap"

	"twok/internal/daemon"
	etcdprocess "twok/internal/etcd/process"
	"twok/walsurgery"
)

// gateStart keeps a supervised etcd from starting on a data directory without a WAL until the core
// knows that there is no record (a new pair). On a replaced disk etcd would start as a known voter
// that has lost all it once acknowledged. It rejoins as a learner instead (P12, P13). In signal
// mode somebody else has started etcd already.
func (a *Agent) gateStart() {
	g, ok := a.cfg().Etcd.(etcdprocess.Gated)
	if !ok {
		return
	}
	if a.cfg().Mode == daemon.Off || a.hasSeparateWALDir() {
		g.MayStart(func() bool { return true }) // as without an agent
		return
	}
	g.MayStart(a.mayStart)
	// A member that is alone by its data would serve at once, whatever has become of the pair (P16).
	a.poller.awaitsRecord.Store(
		a.cfg().Mode == daemon.Enforce && a.poller.onlyVoter && !a.cfg().Etcd.Process().Running)
	if _, err := walsurgery.ReadMetadata(a.cfg().walDir()); !errors.Is(err, walsurgery.ErrNoWAL) {
		return // there is a WAL, readable or not
	}
	a.log.Info("the data directory holds no data: etcd starts when it is known "+
		"whether this pair has a record", zap.String("data-dir", a.cfg().DataDir))
	a.poller.dirEmpty.Store(true)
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

// mayStart is asked before each start of a supervised etcd, and again for as long as it says no.
// The WAL can vanish while the agent runs, deleted by a person or lost with its volume. Such a
// directory is treated like one that is blank when the agent starts (see gateStart).
func (a *Agent) mayStart() bool {
	if a.poller.awaitsRecord.Load() {
		return false
	}
	if _, err := walsurgery.ReadMetadata(a.cfg().walDir()); !errors.Is(err, walsurgery.ErrNoWAL) {
		a.poller.mayStartEmpty.Store(false)
		if !a.poller.dirEmpty.Load() {
			return true
		}
		// The WAL was mounted late, or put back. If the data directory is not the one that the agent
		// started with, it has another lock and another state file (P16, P20).
		if now, err := os.Stat(a.cfg().DataDir); err != nil || !os.SameFile(a.dir, now) {
			if repeated, ok := a.logLimit.allow("another data directory", time.Now()); ok {
				a.log.Error("another data directory was mounted since the agent's start: "+
					"etcd stays down until the agent is restarted",
					zap.String("data-dir", a.cfg().DataDir), zap.Int("repeated", repeated), zap.Error(err))
			}
			return false
		}
		a.poller.dirEmpty.Store(false)
		return true
	}
	if a.poller.mayStartEmpty.Load() {
		return true
	}
	if !a.poller.dirEmpty.Swap(true) {
		a.log.Warn("the data directory holds no data any more: etcd stays down, "+
			"and rejoins as a new member once the other one leads alone",
			zap.String("data-dir", a.cfg().DataDir))
	}
	return false
}

// allowStart lifts the agent's holds, before etcd is started. The hold on a blank directory is
// lifted only if there is a WAL by now, or if the core allows an empty start because there is no
// record.
func (a *Agent) allowStart(emptyAllowed bool) {
	a.poller.awaitsRecord.Store(false)
	if !a.poller.dirEmpty.Load() {
		return
	}
	_, err := walsurgery.ReadMetadata(a.cfg().walDir())
	noWAL := errors.Is(err, walsurgery.ErrNoWAL)
	if noWAL && !emptyAllowed {
		return
	}
	a.poller.mayStartEmpty.Store(noWAL)
	a.poller.dirEmpty.Store(false)
}
