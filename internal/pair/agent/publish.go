package agent

import (
	"time"

	"go.uber.org/zap"

	"twok/internal/daemon"
	etcdprocess "twok/internal/etcd/process"
	"twok/internal/pair/failover"
)

// publishStep logs, traces and publishes a step.
func (a *Agent) publishStep(s failover.State, e failover.Event, next failover.State, line Line,
	p etcdprocess.Process) {
	a.trace.step(line)
	if s.Phase != next.Phase ||
		(s.Why != next.Why && next.Phase != failover.Lost && next.Phase != failover.CatchingUp) {
		a.log.Info("decision", zap.Stringer("from", s.Phase), zap.Stringer("event", e.Kind),
			zap.Stringer("to", next.Phase), zap.String("reason", reasonIn(a.cfg().Mode, &next)),
			zap.Strings("actions", line.Actions), zap.Uint64("generation", line.Generation))
	}
	a.saveFencedAsNew(&next)
	st := statusOf(next, a.cfg().ArbiterName, p)
	st.Name = a.stateFile.site().Name
	st.Etcd.Error = a.poller.etcdError()
	st.Others = othersOf(a.stateFile.site())
	a.liveness.applyTo(&st, &next, time.Now(), a.cfg().ClaimAfter)
	a.search.applyTo(&st, &next)
	a.checks.applyTo(&st)
	st.addMode(a.cfg().Mode)
	if a.cfg().Mode == daemon.Off { // what the core knows gets stale from now on
		st = startingStatus(daemon.Off)
	}
	old := a.status.Swap(&st)
	a.updateMetrics(s, e, next, old, &st)
	if s.Phase != next.Phase {
		if inCriticalSection(next) {
			a.checks.criticalSections.Add(1)
		}
		a.checks.wake()
	}
	if old.differs(st) {
		a.requestReport()
		log := a.log.Info
		if st.Unprotected && !old.Unprotected && s.Phase != failover.Starting {
			log = a.log.Warn
		}
		log("status", zap.String("role", st.Role), zap.Bool("armed", st.Armed),
			zap.Bool("unprotected", st.Unprotected), zap.String("reason", st.Reason),
			zap.String("remedy", st.Remedy), zap.Uint64("generation", st.Generation),
			zap.String("etcd_error", st.Etcd.Error))
	}
}

// saveFencedAsNew keeps siteInfo.FencedAsNew, until the member has rejoined or the record has
// ended.
func (a *Agent) saveFencedAsNew(s *failover.State) {
	fenced := s.KeepDown && s.KeepDownFor == failover.Founded
	if !fenced && !s.Whole() && s.RecStatus != failover.Absent {
		return
	}
	err := a.stateFile.updateSite(func(site *siteInfo) bool {
		changed := site.FencedAsNew != fenced
		site.FencedAsNew = fenced
		return changed
	})
	if err != nil {
		a.log.Warn("that this cluster is new could not be stored", zap.Error(err))
	}
}
