package agent

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"twok/internal/daemon"
	etcdprocess "twok/internal/etcd/process"
	"twok/internal/pair/control"
	"twok/internal/pair/failover"
	"twok/internal/pair/maintain"
	"twok/internal/pair/observe"
)

// serveControl answers the commands that run in etcd's unit until ctx ends.
func (a *Agent) serveControl(ctx context.Context, dir fs.FileInfo) {
	mux := http.NewServeMux()
	mux.HandleFunc("POST "+control.StartRoute, func(_ http.ResponseWriter, r *http.Request) {
		a.holdStart(r.Context())
	})
	mux.HandleFunc("POST "+control.RejoinRoute, func(_ http.ResponseWriter, r *http.Request) {
		if a.cfg().Mode == daemon.Enforce {
			a.starts.awaitRejoin(r.Context(), a.cfg().Etcd.Process)
		}
	})
	mux.HandleFunc("POST "+control.HandOverRoute, func(w http.ResponseWriter, r *http.Request) {
		var q control.HandOverRequest
		if err := json.NewDecoder(r.Body).Decode(&q); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		if a.handOver.announced.announce(a.cfg().Etcd.Process(), time.Now()) {
			a.log.Info("etcd is about to stop, so this member does not take over until its next start",
				zap.Duration("at_most", stopWindow))
		}
		var out maintain.Outcome
		err := a.mayHandOver(r.Context())
		if err == nil && !q.OnlyAsk {
			out, err = a.runHandOver(r.Context(), q.Wait, q.Timeout)
		}
		_ = json.NewEncoder(w).Encode(control.AnswerOf(out, err)) // it fails if the command has gone
	})
	srv := &http.Server{Handler: mux, ReadHeaderTimeout: 5 * time.Second}
	defer context.AfterFunc(ctx, func() { srv.Close() })()
	for failures := 0; ctx.Err() == nil; failures++ {
		l, err := control.Listen(dir)
		if err == nil {
			err = srv.Serve(l)
		}
		if !errors.Is(err, http.ErrServerClosed) && failures%60 == 0 {
			a.log.Warn("twok hand-over and the hooks of etcd's unit cannot reach this agent", zap.Error(err))
		}
		daemon.Sleep(ctx, time.Second) // another process may have the socket's name
	}
}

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
		if !informed || s.AwaitsLock() {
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
		daemon.Sleep(ctx, observe.RaftInterval) {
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

func rejoinUnderWay(s *failover.State) bool {
	if !s.Obs.Running || !s.Phase.Rejoins() {
		return false
	}
	return s.Why == failover.None || s.Why == failover.CatchingUpLog
}

// awaitRejoin returns when the member is a voter again. etcd tells systemd that it is ready while
// it is still a learner, which refuses most requests.
func (a *announcedStarts) awaitRejoin(ctx context.Context, etcd func() etcdprocess.Process) {
	ctx, cancel := context.WithTimeout(ctx, RejoinHookTimeout)
	defer cancel()
	lastProgress := time.Now()
	for !a.rejoinDone.Load() && time.Since(lastProgress) < HookTimeout {
		if a.hasEnded(etcd()) || !daemon.Sleep(ctx, 20*time.Millisecond) {
			return
		}
		if a.rejoinUnderWay.Load() {
			lastProgress = time.Now()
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
