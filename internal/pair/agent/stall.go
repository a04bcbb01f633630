package agent

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"twok/internal/daemon"
	etcdprocess "twok/internal/etcd/process"
	"twok/internal/pair/agentreport"
	"twok/internal/pair/failover"
	"twok/internal/pair/member"
)

// This file finds a step that should end by itself, and makes no progress. That decides nothing.

const (
	// patience is how long a step may make no progress before it is stuck.
	patience = 30 * time.Second
	// longPatience is for work that shows no progress until it is done: etcd loads a large database,
	// or applies one large request.
	longPatience = 10 * time.Minute
	// stallInterval is how often etcd's files and its log are looked at while a step waits.
	stallInterval = 2 * time.Second
)

// patienceFor returns how long the member may wait with this verdict. Zero means that it waits for
// nothing that twok or etcd should bring about: it is settled, or the remedy names a cause.
func (f *statusFacts) patienceFor(v verdict, cfg *Config) time.Duration {
	if f.mode != daemon.Enforce || v.armed {
		return 0
	}
	switch v.why {
	case failover.NoLeader:
		return patience + stopWindow + cfg.ClaimAfter + 2*cfg.HeadStart
	case failover.LogCompacted:
		return patience + cfg.TokenInterval
	case failover.ApplyingLog:
		return longPatience
	case failover.EtcdDown, failover.EtcdNotStarted:
		return f.patienceWithEtcd()
	case failover.HandedOver:
		if !f.comingBack {
			return 0
		}
	case failover.None, failover.AgentStarting, failover.RecordUnread, failover.StoreNotTried,
		failover.RecordMissing, failover.TokenMissing, failover.TokenBad, failover.TokenMisnamed,
		failover.TokenLate, failover.TokenPending, failover.ThirdVoterSince, failover.DataUnchecked,
		failover.NamedOther, failover.NotConfirmed, failover.SwapLost, failover.SwapUnknown,
		failover.CatchingUpLog, failover.StartFailed, failover.PeerServes, failover.OwnRemoval,
		failover.LockFailed, failover.AppendFailed, failover.RewriteFailed:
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
	grown     atomic.Bool
	lastWords atomic.Pointer[etcdprocess.LastWords] // nil: not asked in this outage
}

// markStuck changes a verdict whose step is stuck.
func (a *Agent) markStuck(v verdict, f *statusFacts, s *failover.State, now time.Time) verdict {
	w := &a.stall
	// An action fails a moment before the stage that its failure leads to.
	failed := a.failures.newest(w.clock.progressAt.Add(-time.Second))
	catchesUp := s.Phase == failover.CatchingUp && s.Promotion == failover.NotCompared
	busy := w.grown.Swap(false) && (catchesUp || v.why == failover.ApplyingLog) || w.comparing.Load()
	limit := f.patienceFor(v, a.cfg())
	if s.Phase == failover.CatchingUp && s.Obs.Etcd == failover.EtcdUnreachable && limit != 0 {
		limit = max(patience, f.patienceWithEtcd())
	}
	settled := v.armed || v.why == failover.OnlyCopy || v.planned && !f.comingBack
	waited := w.clock.observe(now, stage{f.phase, v.why}, settled, limit != 0, busy && failed == "")
	if limit == 0 || waited < limit {
		return v
	}
	v.stuck = agentreport.Stuck{Since: w.clock.progressAt.UTC().Truncate(time.Second), Error: failed,
		EtcdFatal: f.lastWords.Fatal}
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
	var last uint64
	for daemon.Sleep(ctx, stallInterval) {
		if a.status.Load().facts.phase.HasLeader() {
			a.stall.lastWords.Store(nil)
			continue
		}
		if now := extent(a.cfg().DataDir); now != last {
			last = now
			a.stall.grown.Store(true)
		}
		a.readLastWords(ctx)
	}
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
	words := witness.LastWords(ctx)
	if before := a.stall.lastWords.Load(); words.Fatal == "" && before != nil {
		words.Fatal = before.Fatal
	}
	a.stall.lastWords.Store(&words)
}

// extent changes while etcd applies its log or receives a snapshot. A file that cannot be read
// shows no progress.
func extent(dataDir string) (sum uint64) {
	if db, err := member.StoredMembership(dataDir); err == nil {
		sum = db.Applied
	}
	files, _ := os.ReadDir(filepath.Join(dataDir, "member", "snap"))
	for _, file := range files {
		if info, err := file.Info(); err == nil {
			sum += uint64(info.Size())
		}
	}
	return sum
}
