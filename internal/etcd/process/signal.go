package process

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"sync"
	"time"

	"go.uber.org/zap"

	"twok/internal/clock"
)

// tracker follows the etcd of a data directory through /proc, whoever started it.
type tracker struct {
	cfg      Config
	log      *zap.Logger
	finder   *finder
	versions versions
	reads    flagReads
	loaded   loadedFiles

	mu      sync.Mutex
	process Process
	known   found      // valid while process.Running; it makes the next poll cheap
	scanned time.Time  // the last full search, which limits the rate of searches
	output  Log        // of the last process
	served  [2]logMark // the last two calls of Served
	closes  closeWatch
}

func newTracker(cfg Config, mode Mode) (*tracker, error) {
	f, err := newFinder(cfg.DataDir)
	if err != nil {
		return nil, err
	}
	began := logMark{at: time.Now().Add(-logBeforeStart)}
	return &tracker{cfg: cfg, log: cfg.Logger, finder: f, process: Process{Mode: mode},
		served: [2]logMark{began, began}}, nil
}

// observe brings t.process up to date; t.mu is held. With fresh it searches in any case
// when no process is known.
func (t *tracker) observe(fresh bool) {
	exited := t.process.Running
	if t.process.Running {
		if now, ok := t.finder.verify(t.known); ok {
			t.setRunning(now)
			return
		}
		t.setExited()
	} else if !fresh && time.Since(t.scanned) < t.cfg.ScanInterval {
		return
	}
	if t.closes.happened() || exited {
		t.process.Exits++
	}
	ps, err := t.finder.scan()
	t.scanned = time.Now()
	t.process.Err = err
	t.process.Others = 0
	if len(ps) == 0 {
		return
	}
	t.process.Others = len(ps) - 1
	t.setRunning(primary(ps))
}

// primary is the process that has the lock, else the one that started first.
func primary(ps []found) found {
	best := ps[0]
	for _, p := range ps[1:] {
		if best.waiting && !p.waiting || best.waiting == p.waiting && p.id.Ticks < best.id.Ticks {
			best = p
		}
	}
	return best
}

func (t *tracker) setRunning(p found) {
	if !t.process.Running && t.process.StartID != p.id {
		t.process.Starts++
		t.output = logOf(p.id.PID)
		t.log.Info("found etcd", zap.Int("pid", p.id.PID), zap.Bool("waits_for_lock", p.waiting))
	}
	t.known = p
	t.process.Running = true
	t.process.StartID = p.id
	t.process.Waiting = p.waiting
	t.process.Paused = p.paused
	t.process.Err = nil
	t.process.Ended = time.Time{}
	t.process.Stopped = false
	t.process.NotStarted = nil
}

func (t *tracker) setExited() {
	t.process.Running = false
	t.process.Waiting = false
	t.process.Paused = false
	t.process.LastExit = fmt.Sprintf("process %d exited (not a child: exit status unknown)",
		t.process.PID)
	t.process.Ended = time.Now()
	t.log.Info("etcd exited", zap.Int("pid", t.process.PID))
}

// external is signal mode.
type external struct {
	*tracker
	unit string // the systemd unit of the etcd that Stop ended, until Start; under tracker.mu
	// wanted is when Start was called, and zero after Stop; under tracker.mu.
	wanted time.Time
}

func (s *external) Run(ctx context.Context) error {
	var background sync.WaitGroup
	defer background.Wait()
	s.countExitsAnew()
	defer s.endCloseWatch()
	if s.cfg.Runtime != "" {
		background.Go(func() { s.endBackOffs(ctx) })
	}
	var last StartID
	for {
		wait := s.cfg.PollInterval
		if p := s.Process(); p.Running {
			if p.StartID != last {
				// A crash-looping etcd may be gone when somebody asks for its version.
				_, _ = s.versions.of(ctx, exeOf(p.PID)) // fills the cache; Version reports errors
				last = p.StartID
			}
			wait *= 10 // the running etcd's version is known, so it can wait
		}
		if !clock.Sleep(ctx, wait) {
			return nil
		}
	}
}

func (s *external) Process() Process {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.observe(false)
	return s.process
}

func (s *external) Stop(ctx context.Context) error {
	s.mu.Lock()
	s.wanted = time.Time{}
	s.mu.Unlock()
	ps, err := s.finder.scan()
	if err != nil {
		return fmt.Errorf("stop etcd: %w", err)
	}
	if len(ps) == 0 {
		return nil
	}
	by, err := ManagerOf(primary(ps).id.PID)
	s.log.Info("stopping etcd", zap.Any("pids", pids(ps)), zap.String("unit", by.Unit), zap.Error(err))
	err = terminateAll(ctx, ids(ps), 0, s.log)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.unit = by.Unit
	s.observe(false)
	s.process.Exits = 0
	if !s.process.Running {
		s.process.Ended = time.Now()
		s.process.Stopped = true
	}
	return err
}

// notPermitted matches how systemctl refuses a user, with and without polkit.
var notPermitted = regexp.MustCompile(`(?i)(access|permission) denied|interactive authentication`)

func (s *external) Start(ctx context.Context) error {
	s.countExitsAnew()
	s.mu.Lock()
	unit := s.unit
	s.unit = ""
	s.wanted = time.Now()
	s.mu.Unlock()
	if unit == "" {
		return nil
	}
	err := startUnit(ctx, unit)
	switch {
	case err == nil:
		s.log.Info("asked systemd to start etcd again", zap.String("unit", unit))
	case !notPermitted.MatchString(err.Error()):
		s.log.Warn("systemd could not be asked to start etcd", zap.Error(err))
	default:
		// systemd refuses every user but root, and Restart= starts etcd anyway. If it does not, the
		// status shows NotStarted.
		s.log.Info("waiting for systemd to restart etcd", zap.String("unit", unit))
		s.log.Debug("systemd did not take the request to start etcd", zap.Error(err))
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.process.Running {
		s.process.NotStarted = err
	}
	return nil
}

func (s *external) Restart(ctx context.Context) error {
	return errors.Join(s.Stop(ctx), s.Start(ctx))
}

func (s *external) Version(ctx context.Context) (string, error) {
	s.mu.Lock()
	s.observe(true)
	p := s.process
	s.mu.Unlock()
	if !p.Running {
		if v := s.versions.last(); v != "" {
			return v, nil
		}
		if p.Err != nil {
			return "", fmt.Errorf("version of etcd: %w", p.Err)
		}
		return "", fmt.Errorf("version of etcd: %w", ErrNotRunning)
	}
	return s.versions.of(ctx, exeOf(p.PID))
}

func (s *external) Flags(ctx context.Context) (Flags, error) {
	s.mu.Lock()
	s.observe(true)
	p := s.process
	s.mu.Unlock()
	if p.Err != nil {
		return Flags{}, fmt.Errorf("flags of etcd: %w", p.Err)
	}
	if !p.Running {
		return Flags{}, fmt.Errorf("flags of etcd: %w", ErrNotRunning)
	}
	return s.reads.read(ctx, p.StartID)
}

func pids(ps []found) []int {
	s := make([]int, len(ps))
	for i, p := range ps {
		s[i] = p.id.PID
	}
	return s
}
