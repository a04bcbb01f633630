package agent

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"

	"twok/internal/clock"
	"twok/internal/daemon"
	etcdprocess "twok/internal/etcd/process"
	"twok/internal/pair/failover"
	"twok/internal/pair/news"
	"twok/internal/pair/statefile"
	pairtoken "twok/internal/pair/token"
	"twok/walsurgery"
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
	if next.Fallback != s.Fallback && next.Fallback != failover.NoFallback {
		a.log.Warn("a takeover will restart etcd", zap.Stringer("reason", next.Fallback),
			zap.String("detail", next.Fallback.Meaning()))
	}
	if s.Live() && !next.Live() {
		a.endLiveClaim(&s, &next)
	}
	a.saveFencedAsNew(&next)
	a.noteLostWrites(s.Phase, &next)
	st := a.nextStatus(&next, p, time.Now())
	old := a.status.Swap(&st)
	a.updateMetrics(s, e, next, old, &st)
	a.noteRole(&next, &st)
	if s.Phase != next.Phase {
		if inCriticalSection(next) {
			a.inspector.Checks.DiscardPass()
		}
		a.inspector.Checks.Wake()
	}
	if old.differs(st) || old.checksDiffer(st) {
		a.requestReport()
	}
	if old.differs(st) {
		a.logStatus(old, &st)
	}
}

// nextStatus puts a status together. Only the loop calls it.
func (a *Agent) nextStatus(s *failover.State, p etcdprocess.Process, now time.Time) Status {
	cfg := a.cfg()
	st := startingStatus(daemon.Off) // in that mode, what the core knows gets stale
	if cfg.Mode != daemon.Off {
		if a.stateFile.Hangs(now, slowWrite) != nil {
			s = withNewerRecord(s, a.stateFile.GenerationsSeen())
		}
		st = statusOf(s, p)
		st.Mode = string(cfg.Mode)
		st.ArbiterName = cfg.ArbiterName
		st.Impaired = s.Obs.Impaired
		st.ClaimWaitMS = (time.Duration(s.ClaimWait()) * cfg.Tick).Milliseconds()
		st.Name = a.stateFile.Site().Name
		st.Etcd.Error = a.poller.EtcdError()
		st.Others = othersOf(a.stateFile.Site())
		st.facts = a.statusFacts(s, p, now)
		st.standing = a.status.Load().standing.Next(s)
		st.Checks, st.Warnings = st.facts.checks.Shown(st.standing)
		a.showSlow(&st, s.Phase, now)
		if st.facts.survivor != nil {
			st.SurvivorError = st.facts.survivor.text
		}
		st.show(a.markStuck(st.facts.verdict(), &st.facts, s, now))
	}
	st.Weight = cfg.Weight
	st.ClaimAfterMS = cfg.ClaimAfter.Milliseconds()
	st.Takeover = failover.Takeover{Live: cfg.Live}.Way()
	return st
}

// slowWrite is longer than a sound disk needs to write the state file.
const slowWrite = time.Second

// withNewerRecord returns the state to show while a write of the state file is slow. A read of the
// record reaches the core only after that write has returned. Until then, the core may report a
// whole pair although the generations that were seen show that the other member has taken over.
func withNewerRecord(s *failover.State, seen map[string]uint64) *failover.State {
	if !s.Whole() || seen[s.Rec.ID] <= max(s.Rec.Generation, s.HighestGeneration) {
		return s
	}
	behind := *s
	behind.Lacks = failover.RecordUnread
	return &behind
}

// slowAfter keeps a moment of load out of the status of a pair.
const slowAfter = 10 * time.Second

// showSlow names what makes a voter slow, or keeps a learner from its promotion.
func (a *Agent) showSlow(st *Status, phase failover.Phase, now time.Time) {
	slow := a.poller.Slow(now)
	switch {
	case slow.Cause == "" || phase == failover.Alone:
		a.soundAt = now
	case st.facts.why == failover.NotKeepingUp:
		st.Slow = slow
		st.facts.failure = slow.Detail
	case phase.InPair() && now.Sub(a.soundAt) >= slowAfter:
		st.Slow = slow
		st.Checks = append(slices.Clip(st.Checks), slow.Warning(st.Name))
	}
}

func (a *Agent) statusFacts(s *failover.State, p etcdprocess.Process, now time.Time) statusFacts {
	f := factsOf(s, p, now)
	f.mode = a.cfg().Mode
	f.name = a.stateFile.Site().Name
	f.checks = a.inspector.Checks.Latest()
	f.diskFailure = a.stateFile.Hangs(now, hangsAfter)
	if f.checks != nil && f.diskFailure == nil {
		f.diskFailure = f.checks.DiskFailure
	}
	f.failure = a.failures.behind(f.why)
	f.hasLogin = a.cfg().Dialer.Login != nil
	f.survivor = a.search.failureIn(s.Phase)
	f.survivorLost = a.liveness.isLost(&f, s, now, a.cfg().ClaimAfter)
	if words := a.stall.lastWords.Load(); words != nil {
		f.lastWords = *words
	}
	return f
}

func (a *Agent) logStatus(old, st *Status) {
	log := a.log.Info
	becomesUnprotected := st.Unprotected && !old.Unprotected && old.Phase() != failover.Starting
	if becomesUnprotected || st.Stuck.Is() && !old.Stuck.Is() {
		log = a.log.Warn
	}
	log("status", zap.String("role", st.Role), zap.Bool("armed", st.Armed),
		zap.Bool("unprotected", st.Unprotected), zap.Bool("stuck", st.Stuck.Is()),
		zap.String("reason", st.Reason), zap.String("remedy", st.Remedy),
		zap.Uint64("generation", st.Generation), zap.String("etcd_error", st.Etcd.Error))
}

// saveFencedAsNew keeps statefile.Site.FencedAsNew, until the member has rejoined or the record has
// ended.
func (a *Agent) saveFencedAsNew(s *failover.State) {
	fenced := s.Fence.Why == failover.Founded
	if !fenced && !s.Whole() && s.RecStatus != failover.Absent {
		return
	}
	err := a.stateFile.UpdateSite(func(site *statefile.Site) bool {
		changed := site.FencedAsNew != fenced
		site.FencedAsNew = fenced
		return changed
	})
	if err != nil {
		a.log.Warn("failed to record that this cluster is new", zap.Error(err))
	}
}

// survivorLiveness is what a drained member's agent has last seen of the member that stays. It
// changes only what the status says. Only the loop uses it.
type survivorLiveness struct {
	// listed is when the survivor last gave its member list, or when this member was last not drained.
	// The survivor's silence counts from then.
	listed time.Time
	// confirmed is when the survivor last confirmed in the record although it did not answer, which
	// shows that only the link is down. It is zero while the survivor answers.
	confirmed time.Time
	// index is that of its last confirmation, so that a new one is recognised.
	index uint64
}

// isLost says whether this etcd is stopped on purpose and the survivor may be lost, so that nothing
// can write. A link that is down is no loss while the survivor confirms.
func (v *survivorLiveness) isLost(f *statusFacts, s *failover.State, now time.Time,
	timeout time.Duration) bool {
	keptDown := s.Phase == failover.Fenced &&
		(s.Why == failover.Drained || s.Why == failover.StoppedOnLoss)
	stopped := keptDown || f.isHaltedByPlan()
	if !stopped || s.List.OK {
		v.listed = now
	}
	switch {
	case s.List.OK:
		v.confirmed = time.Time{}
	case s.Rec.Confirmed.Index != v.index:
		v.confirmed = now
	}
	v.index = s.Rec.Confirmed.Index
	return now.Sub(v.listed) > timeout && now.Sub(v.confirmed) > news.ConfirmationTimeout
}

// detectRestore keeps Status.Restored. That decides nothing: it lets `twok status` explain why the
// record does not fit the data. It returns when the pair has got over the restore.
func (a *Agent) detectRestore(ctx context.Context) {
	defer a.restored.Store(false)
	var cluster uint64 // of the restored log; 0: it was not restored
	for role := failover.Starting; clock.Sleep(ctx, time.Second); {
		st := a.Status()
		if st.Armed || st.Phase() == failover.Alone || a.cfg().Mode == daemon.Off {
			return
		}
		if st.Phase() != role { // a WAL takes too long to read it at each poll
			role = st.Phase()
			var err error
			cluster, err = restoredCluster(a.cfg().DataDir)
			if err != nil {
				a.log.Debug("cannot determine whether the data was restored", zap.Error(err))
			}
		}
		// A restore with a new cluster token has another ID than the record of the former pair.
		newToken := st.record.Cluster != 0 && st.record.Cluster != cluster
		a.restored.Store(cluster != 0 && !newToken)
	}
}

// restoredCluster returns the cluster ID of a log that began with `etcdutl snapshot restore` and
// holds no write of the pair token, or else 0. Only a restore makes a snapshot of term 1, because
// the first leader is elected in term 2. The log stays in term 1 if a member is fenced before that.
func restoredCluster(dataDir string) (uint64, error) {
	names, err := os.ReadDir(filepath.Join(dataDir, "member", "snap"))
	ofTermOne := func(e os.DirEntry) bool { return strings.HasPrefix(e.Name(), "0000000000000001-") }
	if !slices.ContainsFunc(names, ofTermOne) {
		return 0, err // so an ordinary member's WAL is not read at all
	}
	wal := filepath.Join(dataDir, "member", "wal")
	// The first segment of a log is small enough to be read beside a failover.
	if newest, err := walsurgery.NewestSegment(wal); err != nil || newest > 0 {
		return 0, err
	}
	log, err := walsurgery.Inspect(zap.NewNop(), wal)
	if err != nil {
		return 0, err
	}
	sum := log.Summary()
	if sum.Snapshot.Term != 1 {
		return 0, log.Close()
	}
	for e := range log.Entries() {
		if bytes.Contains(e.Data, []byte(pairtoken.Key)) {
			return 0, log.Close()
		}
	}
	return sum.ClusterID, log.Close()
}
