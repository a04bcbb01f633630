package agent

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"twok/internal/daemon"
	etcdprocess "twok/internal/etcd/process"
	"twok/internal/pair/failover"
)

const (
	// startGrace is how long etcd still counts as wanted after an announcement or its exit. It covers
	// the time until it has opened its database, and the RestartSec of the shipped drop-in.
	startGrace = 2500 * time.Millisecond
	// HookTimeout bounds how long the agent keeps a hook of etcd's unit waiting.
	HookTimeout = 10 * time.Second
)

// announcedStarts follows the announcements of etcd's service manager (P27).
type announcedStarts struct {
	mu       sync.Mutex
	waiting  []*announcement
	answered time.Time // the last announcement was answered
	locked   bool      // under the agent's locks, and the etcd that will wait for them is not seen yet

	rejoinDone atomic.Bool // the member is known not to be on its way back
}

// announcement is a start of etcd that waits for the agent.
type announcement struct {
	recordRead bool // the record was read since it came
	seenByCore bool // the core has been told of it
	done       chan struct{}
}

// state is what the core is told. read says that the flags of the running etcd are known.
func (l *announcedStarts) state(p etcdprocess.Process, read bool, now time.Time) failover.Launch {
	l.mu.Lock()
	defer l.mu.Unlock()
	recent := now.Sub(l.answered) < startGrace
	switch {
	case p.Running && read:
		l.locked = false
		return failover.LaunchFree
	case p.Running, len(l.waiting) > 0, recent && l.locked:
		return failover.LaunchAnnounced
	case recent, now.Sub(p.Ended) < startGrace: // an etcd that exits at once may never be seen
		return failover.LaunchFree
	}
	return failover.LaunchHalted
}

// afterStep lets the waiting starts go on, unless the core is about to take the locks or may be.
func (l *announcedStarts) afterStep(e failover.Event, s *failover.State, now time.Time) {
	l.rejoinDone.Store(!rejoining(s))
	l.mu.Lock()
	defer l.mu.Unlock()
	// A claimer's etcd must start at once, and an arbiter that is away must not delay a restart.
	claimed := s.LastClaim.RecordID == s.Rec.ID && s.LastClaim.Generation > s.Tok.Generation
	away := s.RecStatus != failover.Readable && s.RecStatus != failover.Unread
	var still []*announcement
	for _, w := range l.waiting {
		w.recordRead = w.recordRead || w.seenByCore && e.Kind == failover.RecordRead
		w.seenByCore = w.seenByCore || e.Kind == failover.Tick && e.Obs.Launch == failover.LaunchAnnounced
		informed := w.recordRead || claimed || away || s.Locked || s.Obs.Blank || s.Obs.Runs
		if !informed || s.AwaitsLock() {
			still = append(still, w)
			continue
		}
		l.answered = now
		l.locked = s.Locked
		close(w.done)
	}
	l.waiting = still
}

// holdStart returns when etcd may be started. If this member was removed, the agent then has the
// locks, so that etcd waits for them and comes up as a learner. Otherwise it would run under its
// removed ID and exit, and systemctl start would fail.
func (a *Agent) holdStart(ctx context.Context) {
	if !a.cfg().AnnouncedStarts || a.cfg().Mode != daemon.Enforce {
		return
	}
	l := &a.starts
	w := &announcement{done: make(chan struct{})}
	l.mu.Lock()
	l.waiting = append(l.waiting, w)
	l.mu.Unlock()
	a.poller.requestRecordRead()
	a.poller.idle.requestTick()
	ctx, cancel := context.WithTimeout(ctx, HookTimeout)
	defer cancel()
	select {
	case <-w.done:
	case <-ctx.Done():
		l.abandon(w, time.Now())
	}
}

func (l *announcedStarts) abandon(w *announcement, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.waiting = slices.DeleteFunc(l.waiting, func(o *announcement) bool { return o == w })
	l.answered = now
	l.locked = false
}

// rejoining says whether the member may be out and on its way back. That ends with the new token.
func rejoining(s *failover.State) bool {
	rec := &s.Rec
	switch {
	case s.RecStatus == failover.Unread:
		return true
	case rec.Drain && !rec.HandOver, rec.Survivor.ID == 0, rec.Survivor.ID == s.Obs.Member:
		return false
	}
	return s.Tok.Generation < rec.Era()
}

// awaitRejoin returns when the member is a voter again. etcd tells systemd that it is ready while
// it is still a learner, which refuses most requests.
func (a *Agent) awaitRejoin(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, HookTimeout)
	defer cancel()
	for a.cfg().Mode == daemon.Enforce && !a.starts.rejoinDone.Load() && daemon.Sleep(ctx, 20*time.Millisecond) {
	}
}
