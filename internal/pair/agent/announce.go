package agent

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"twok/internal/clock"
	"twok/internal/daemon"
	etcdprocess "twok/internal/etcd/process"
	"twok/internal/pair/failover"
	"twok/internal/pair/member"
	"twok/internal/pair/observe"
)

// This file answers the hooks that etcd's unit runs before and after each start (P27, P38).

const (
	// startGrace is how long etcd still counts as wanted after an announcement or its exit. It covers
	// the time until it has opened its database, and the RestartSec of the shipped drop-in.
	startGrace = 2500 * time.Millisecond
	// HookTimeout bounds how long the agent keeps a hook of etcd's unit waiting without progress.
	HookTimeout = 10 * time.Second
	// RejoinHookTimeout bounds the wait for a rejoin that is under way, which grows with the database
	// and the distance. It is below systemd's default timeout for a start.
	RejoinHookTimeout = time.Minute
)

// announcedStarts follows the starts that etcd's service manager announces (P27).
type announcedStarts struct {
	mu sync.Mutex
	// waiting are the starts that the agent still holds back.
	waiting []*announcement
	// answered is when the last start was let go. etcd counts as wanted for startGrace from then.
	answered time.Time
	// locked says that this was under the agent's locks, and that the etcd which will wait for them
	// has not been seen yet.
	locked bool

	// rejoinDone says that the member is known not to be rejoining, which awaitRejoin waits for.
	rejoinDone atomic.Bool
	// rejoinUnderWay says that a rejoin has begun, and that nothing but its own work delays it.
	rejoinUnderWay atomic.Bool
	// addsLearner says that the survivor has yet to answer the request for a learner.
	addsLearner atomic.Bool
}

// announcement is a start of etcd that waits for the agent.
type announcement struct {
	recordRead bool // the record was read since it came
	seenByCore bool // a tick has shown it to the core
	done       chan struct{}
}

// state is the value of Obs.StartState. flagsRead says that the flags of the running etcd are
// known.
func (a *announcedStarts) state(p etcdprocess.Process, flagsRead bool,
	now time.Time) failover.StartState {
	a.mu.Lock()
	defer a.mu.Unlock()
	recent := now.Sub(a.answered) < startGrace
	switch {
	case p.Running && flagsRead:
		a.locked = false
		return failover.StartAllowed
	case p.Running, len(a.waiting) > 0, recent && a.locked:
		return failover.StartAnnounced
	case recent, now.Sub(p.Ended) < startGrace: // an etcd that exits at once may never be seen
		return failover.StartAllowed
	}
	return failover.StartStopped
}

// afterStep lets the waiting starts go on, unless the core is about to take the locks or may be.
func (a *announcedStarts) afterStep(e failover.Event, s *failover.State, now time.Time) {
	a.rejoinDone.Store(!rejoining(s))
	a.rejoinUnderWay.Store(rejoinUnderWay(s))
	a.addsLearner.Store(s.SiteAction == failover.AddLearner)
	a.mu.Lock()
	defer a.mu.Unlock()
	// A claimer's etcd must start at once, and an arbiter that is away must not delay a restart.
	claimed := s.LastClaim.RecordID == s.Rec.ID && s.LastClaim.Generation > s.Tok.Generation
	arbiterDown := s.RecStatus != failover.Readable && s.RecStatus != failover.Unread
	var still []*announcement
	for _, w := range a.waiting {
		w.recordRead = w.recordRead || w.seenByCore && e.Kind == failover.RecordRead
		w.seenByCore = w.seenByCore || e.Kind == failover.Tick &&
			e.Obs.StartState == failover.StartAnnounced
		informed := w.recordRead || claimed || arbiterDown || s.Locked || s.Obs.Blank || s.Obs.Running
		// A start check is over in a moment, and the locks may be those of data that were just replaced.
		undecided := s.Section == failover.StartCheck || s.Phase == failover.Releasing ||
			s.Phase == failover.Fenced && e.Kind == failover.Tick && e.Obs.LockLost
		if !informed || undecided || s.AwaitsLock() || s.Locked && !w.seenByCore && !s.Obs.Running {
			still = append(still, w)
			continue
		}
		a.answered = now
		a.locked = s.Locked
		close(w.done)
	}
	a.waiting = still
}

// holdStart returns when etcd may be started. If this member was removed, the agent then has the
// locks, so that etcd waits for them and comes up as a learner. Otherwise it would run under its
// removed ID and exit, and systemctl start would fail.
func (a *Agent) holdStart(ctx context.Context) {
	if !a.cfg().AnnouncedStarts || a.cfg().Mode != daemon.Enforce {
		return
	}
	for !a.cfg().Etcd.Process().Running && a.inspector.AwaitsRepair() &&
		clock.Sleep(ctx, observe.RaftInterval) {
	}
	starts := &a.starts
	start := &announcement{done: make(chan struct{})}
	starts.mu.Lock()
	starts.waiting = append(starts.waiting, start)
	starts.mu.Unlock()
	a.poller.RequestRecordRead()
	a.poller.RequestTick()
	ctx, cancel := context.WithTimeout(ctx, HookTimeout)
	defer cancel()
	select {
	case <-start.done:
	case <-ctx.Done():
		starts.abandon(start, time.Now())
	}
	a.lockEarly()
}

// flagsInterval is how often inspectStart looks for the etcd that was announced.
const flagsInterval = 10 * time.Millisecond

// lockEarly makes the etcd that is about to start wait until its flags were read. They show only in
// its process, and may make it found a cluster, which changes the data for good (P38).
func (a *Agent) lockEarly() {
	if a.locked.Load() || a.starting.latest.Load().Permit || a.cfg().Etcd.Process().Running {
		return
	}
	a.followData()
	var lock *member.Lock
	err := member.Touch(a.cfg().DataDir)
	if err == nil {
		lock, err = member.TryLock(a.cfg().DataDir)
	}
	switch {
	case err == nil:
		a.earlyLock.Store(lock)
		go a.inspectStart(lock)
	case !errors.Is(err, member.ErrHeld):
		a.log.Warn("etcd starts before its flags were read", zap.Error(err))
	}
}

// inspectStart releases the early lock when etcd may start, or has not come. Otherwise the core
// takes that lock over.
func (a *Agent) inspectStart(lock *member.Lock) {
	ctx, cancel := context.WithTimeout(context.Background(), HookTimeout)
	defer cancel()
	for a.earlyLock.Load() == lock && clock.Sleep(ctx, flagsInterval) {
		flags, err := a.cfg().Etcd.Flags(ctx)
		if errors.Is(err, etcdprocess.ErrNotRunning) {
			continue
		}
		start := a.startNow(func() (etcdprocess.Flags, error) { return flags, err })
		if start.WhyNot() == failover.None {
			break
		}
	}
	if a.earlyLock.CompareAndSwap(lock, nil) {
		if err := lock.Release(); err != nil {
			a.log.Warn("failed to release the lock", zap.Error(err))
		}
	}
}

func (a *announcedStarts) abandon(w *announcement, now time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.waiting = slices.DeleteFunc(a.waiting, func(o *announcement) bool { return o == w })
	a.answered = now
	a.locked = false
}

// rejoining says whether the member may be out and on its way back. That ends with the new token.
func rejoining(s *failover.State) bool {
	rec := &s.Rec
	switch {
	case s.RecStatus == failover.Unread:
		return true
	case s.RecordIsForeign():
		return false
	case rec.Drain && !rec.HandOver, rec.Survivor.ID == 0, rec.Survivor.ID == s.Obs.Member:
		return false
	}
	return s.Tok.Generation < rec.Era()
}

// rejoinUnderWay does not ask for a running etcd before the data are prepared, because supervise
// mode has none then.
func rejoinUnderWay(s *failover.State) bool {
	if s.Phase == failover.Preparing {
		return true
	}
	return s.Obs.Running && s.Phase.Rejoins() && s.Phase != failover.Joining &&
		(s.Why == failover.None || s.Why == failover.CatchingUpLog)
}

// awaitRejoin returns when the member is a voter again. etcd tells systemd that it is ready while
// it is still a learner, which refuses most requests.
func (a *announcedStarts) awaitRejoin(ctx context.Context, etcd func() etcdprocess.Process) {
	ctx, cancel := context.WithTimeout(ctx, RejoinHookTimeout)
	defer cancel()
	for idle := time.Duration(0); !a.rejoinDone.Load() && idle < HookTimeout; {
		began := time.Now()
		if a.hasEnded(etcd()) || !clock.Sleep(ctx, 20*time.Millisecond) {
			return
		}
		switch {
		case a.rejoinUnderWay.Load():
			idle = 0
		case !a.addsLearner.Load(): // the request takes its time, but is no progress: it may be refused
			idle += time.Since(began)
		}
	}
}

// hasEnded says whether the etcd of the last announced start has exited. systemd starts the next
// one only when the hook has returned.
func (a *announcedStarts) hasEnded(p etcdprocess.Process) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return !a.answered.IsZero() && !p.Running && p.Ended.After(a.answered)
}
