package agent

import (
	"cmp"
	"context"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"twok/internal/clock"
	"twok/internal/daemon"
	etcdprocess "twok/internal/etcd/process"
	"twok/internal/pair/agentreport"
	"twok/internal/pair/failover"
	"twok/internal/pair/member"
	"twok/internal/pair/statefile"
)

// This file finds a step that should end by itself, and makes no progress. That decides nothing.

const (
	// patience is how long a step may make no progress before it is stuck.
	patience = 30 * time.Second
	// longPatience is for work that shows no progress until it is done: etcd loads a large database,
	// or applies one large request.
	longPatience = 10 * time.Minute
	// loadRate is less than the bytes of a new database that a learner loads in a second.
	loadRate = 10 << 20
	// stallInterval is how often etcd's files and its log are looked at while a step waits.
	stallInterval = 2 * time.Second
)

// patienceFor returns how long the member may wait with this verdict. Zero means that it waits for
// nothing that twok or etcd should bring about: it is settled, or the remedy names a cause.
func (f *statusFacts) patienceFor(v verdict, cfg *Config) time.Duration {
	if f.mode != daemon.Enforce || v.armed {
		return 0
	}
	if f.phase == failover.Leaderless && f.etcd.Exits >= crashLoopExits {
		return patience // whichever reason the core has while etcd is up for a moment
	}
	switch v.why {
	case failover.NoLeader:
		return patience + stopWindow + cfg.ClaimAfter + 2*cfg.HeadStart
	case failover.LogCompacted:
		return patience + cfg.TokenInterval
	case failover.ApplyingLog, failover.SnapshotDue:
		return longPatience
	case failover.EtcdDown, failover.EtcdNotStarted:
		return f.patienceWithEtcd()
	case failover.HandedOver:
		if !f.comingBack {
			return 0
		}
	case failover.None, failover.RecordUnread, failover.StoreNotTried, failover.RecordMissing,
		failover.TokenMissing, failover.TokenLate, failover.TokenPending, failover.ThirdVoterSince,
		failover.DataUnchecked, failover.NamedOther, failover.NotConfirmed, failover.SwapLost,
		failover.SwapUnknown, failover.CatchingUpLog, failover.StartFailed, failover.PeerServes,
		failover.LockFailed, failover.AppendFailed, failover.DataUnwritable:
	default:
		return 0
	}
	return patience
}

func (f *statusFacts) patienceWithEtcd() time.Duration {
	switch {
	case f.etcd.Exits >= crashLoopExits || f.lastWords.Fatal != "":
		return patience
	case f.etcd.Running:
		return longPatience
	}
	return 0 // somebody has stopped it
}

// stage is a point on the way of a member. Reaching one for the first time is progress. Going round
// in a circle is none.
type stage struct {
	phase failover.Phase
	why   failover.Reason
}

// stallClock measures the time without progress. Only the loop uses it.
type stallClock struct {
	reached    map[stage]bool // since the member was last settled
	progressAt time.Time
	// waited leaves out the time in which the remedy named a cause, such as a partition.
	waited time.Duration
	last   time.Time
}

// observe takes in the present stage, and returns how long the member has waited in vain.
func (c *stallClock) observe(now time.Time, at stage, settled, waits, worked bool) time.Duration {
	switch {
	case settled:
		clear(c.reached)
		fallthrough
	case worked || !c.reached[at]:
		c.progressAt = now
		c.waited = 0
	case waits:
		c.waited += now.Sub(c.last)
	}
	if c.reached == nil {
		c.reached = map[stage]bool{}
	}
	c.reached[at] = true
	c.last = now
	return c.waited
}

// stallWatch is the clock with what other goroutines find out for it.
type stallWatch struct {
	clock stallClock
	// comparing says that a learner has caught up, and the key spaces are being hashed.
	comparing atomic.Bool
	// grown says that etcd's files have grown since the loop last asked.
	grown atomic.Bool
	// stored are the bytes of the database, and of a snapshot that arrives.
	stored    atomic.Uint64
	lastWords atomic.Pointer[etcdprocess.LastWords] // nil: not asked in this outage
}

// markStuck changes a verdict whose step is stuck.
func (a *Agent) markStuck(v verdict, f *statusFacts, s *failover.State, now time.Time) verdict {
	w := &a.stall
	// An action fails a moment before the stage that its failure leads to.
	since := w.clock.progressAt.Add(-time.Second)
	catchesUp := s.Phase == failover.CatchingUp && s.Promotion == failover.NotCompared
	// A learner applies the writes of all clients. That is progress only while the rejoin waits for
	// nothing else, which it does not if the agent cannot see that learner, or cannot compare it.
	isSeen := s.Obs.Etcd != failover.EtcdUnobservable
	catchesUp = catchesUp && isSeen && !a.failures.failedAfter(failover.Compare, since)
	busy := w.grown.Swap(false) && (catchesUp || v.why == failover.ApplyingLog) || w.comparing.Load()
	limit := f.patienceFor(v, a.cfg())
	switch {
	case s.Phase != failover.CatchingUp || limit == 0:
	case s.Obs.Etcd == failover.EtcdUnreachable:
		limit = max(patience, f.patienceWithEtcd())
	case catchesUp:
		limit += time.Duration(w.stored.Load()/loadRate) * time.Second
	}
	settled := v.armed || v.why == failover.OnlyCopy || f.single || v.planned && !f.comingBack
	waited := w.clock.observe(now, stage{f.phase, v.why}, settled, limit != 0, busy)
	if limit == 0 || waited < limit {
		return v
	}
	v.stuck = agentreport.Stuck{Since: w.clock.progressAt.UTC().Truncate(time.Second),
		Error: a.failures.newest(since), EtcdFatal: f.lastWords.Fatal}
	v.remedy = f.stuckRemedy(v)
	v.planned = false
	return v
}

// stuckRemedy puts what is known of the cause in the place of the advice to wait.
func (f *statusFacts) stuckRemedy(v verdict) string {
	parts := []string{"stuck, with no progress since " + v.stuck.Since.Format(time.RFC3339)}
	advice := strings.TrimPrefix(v.remedy, f.failure+": ")
	if v.stuck.Error != "" {
		parts = append(parts, "the last error: "+v.stuck.Error)
	}
	switch fatal := v.stuck.EtcdFatal; {
	case fatal != "" && !strings.Contains(advice, fatal):
		parts = append(parts, "etcd's last fatal line: "+fatal)
	case fatal == "" && f.etcd.Exits >= crashLoopExits:
		parts = append(parts, "etcd keeps exiting: see "+f.lastWords.Command())
	}
	if advice != "" && !strings.HasPrefix(advice, "wait") {
		parts = append(parts, advice)
	}
	return strings.Join(append(parts, "see docs/operations.md#a-member-is-stuck"), "; ")
}

// watchStall looks at etcd's files and log while the member has no leader or is a learner.
func (a *Agent) watchStall(ctx context.Context) {
	var last extent
	var reader lastWordsReader
	for clock.Sleep(ctx, stallInterval) {
		f := &a.status.Load().facts
		a.saveOutage(f)
		if f.phase.HasLeader() {
			reader = lastWordsReader{}
			a.stall.lastWords.Store(nil)
			continue
		}
		if now := extentOf(a.cfg().DataDir); now != last {
			last = now
			a.stall.stored.Store(now.bytes)
			a.stall.grown.Store(true)
		}
		if reader.isDue(a.cfg().Etcd.Process(), time.Now()) {
			a.readLastWords(ctx)
		}
	}
}

// saveOutage keeps what an agent needs that starts while etcd does not: where etcd logs, and that
// this rejoin has begun from an empty log already (P13).
func (a *Agent) saveOutage(f *statusFacts) {
	var log etcdprocess.Log
	if witness, ok := a.cfg().Etcd.(etcdprocess.Witness); ok && f.phase.HasLeader() {
		log = witness.Served()
	}
	err := a.stateFile.UpdateSite(func(site *statefile.Site) bool {
		before, was := site.EtcdLog, site.SetAside
		site.EtcdLog = cmp.Or(log, before)
		site.SetAside = was && !f.phase.HasLeader()
		return site.EtcdLog != before || site.SetAside != was
	})
	if err != nil {
		a.log.Warn("the state of this member's etcd could not be stored", zap.Error(err))
	}
}

// lastWordsReader reads etcd's log ever less often, because etcd may be stopped for days.
type lastWordsReader struct {
	exits       int
	since, next time.Time
}

func (r *lastWordsReader) isDue(p etcdprocess.Process, now time.Time) bool {
	if r.since.IsZero() || p.Exits != r.exits {
		*r = lastWordsReader{exits: p.Exits, since: now}
	}
	if now.Before(r.next) && !p.Running {
		return false
	}
	r.next = now.Add(min(now.Sub(r.since)/10, patience))
	return true
}

// exitsOnData says whether etcd keeps exiting, and nothing shows another cause than its data (P13).
func exitsOnData(etcd etcdprocess.Process, log *etcdprocess.LastWords) bool {
	if etcd.Exits < crashLoopExits || etcd.Unopened || etcd.Killed {
		return false
	}
	return etcd.Mode == etcdprocess.ModeSupervise || log != nil && !log.ShowsKill()
}

// readLastWords keeps a fatal line until etcd has been stopped or has a leader, because each start
// of a crash loop hides the line for a moment.
func (a *Agent) readLastWords(ctx context.Context) {
	witness, ok := a.cfg().Etcd.(etcdprocess.Witness)
	p := a.cfg().Etcd.Process()
	if !ok || p.Running && p.Exits == 0 {
		a.stall.lastWords.Store(nil)
		return
	}
	words := witness.LastWords(ctx, a.stateFile.Site().EtcdLog)
	if before := a.stall.lastWords.Load(); words.Fatal == "" && before != nil {
		words.Fatal = before.Fatal
	}
	a.stall.lastWords.Store(&words)
}

// extent changes while etcd applies its log or receives a snapshot.
type extent struct{ applied, bytes uint64 }

// extentOf leaves out what cannot be read, which so shows no progress.
func extentOf(dataDir string) (e extent) {
	if db, err := member.StoredMembership(dataDir); err == nil {
		e.applied = db.Applied
	}
	files, _ := os.ReadDir(filepath.Join(dataDir, "member", "snap"))
	for _, file := range files {
		if info, err := file.Info(); err == nil {
			e.bytes += uint64(info.Size())
		}
	}
	return e
}
