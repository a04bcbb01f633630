package process

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"sync/atomic"
	"syscall"
	"time"

	"go.uber.org/zap"
	"golang.org/x/sys/unix"
)

// supervisor is supervise mode. tracker.mu guards everything below wake.
type supervisor struct {
	*tracker
	started atomic.Bool   // Run was called
	wake    chan struct{} // of size one; makes Run decide again

	// held says that nothing may be started, after Stop or because mayStart said no.
	held bool
	// gated says that only mayStart holds etcd, so that it is asked again.
	gated bool
	// stopped says that the next start is the first one after Stop. It skips etcd's initial corruption
	// check, and relies on Stop's search.
	stopped bool
	// shuttingDown says that Run's ctx has ended: nothing is started any more.
	shuttingDown bool
	current      *child // nil: no process is monitored
	// backoff is the last wait after an exit that was not asked for, and notBefore is its end.
	backoff   time.Duration
	notBefore time.Time
	mayStart  func() bool // nil: always
	// flags are those of the last etcd that was seen to have the data open. They are the only ones
	// known of a wrapper's etcd while it is down.
	flags *Flags
}

// child is the process that Run monitors.
type child struct {
	h             *handle
	cmd           *exec.Cmd     // nil: adopted
	since         time.Time     // monotonic
	exitRequested bool          // its end was asked for; under tracker.mu
	gone          chan struct{} // closed when it is reaped (adopted: gone) and current is nil
}

func (s *supervisor) MayStart(f func() bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mayStart = f
}

func (s *supervisor) Run(ctx context.Context) error {
	if !s.started.CompareAndSwap(false, true) {
		return errors.New("etcd's process: Run was called before")
	}
	if len(s.cfg.Forward) > 0 {
		sigs := make(chan os.Signal, 8)
		signal.Notify(sigs, s.cfg.Forward...)
		done := make(chan struct{})
		defer close(done)
		defer signal.Stop(sigs)
		go s.forward(sigs, done)
	}
	for ctx.Err() == nil {
		c, wait := s.next()
		if c != nil {
			s.monitor(ctx, c)
			continue
		}
		t := time.NewTimer(wait)
		select {
		case <-t.C:
		case <-s.wake:
		case <-ctx.Done():
		}
		t.Stop()
	}
	return s.shutdown()
}

// next starts or adopts etcd if it is time to; else it says how long to wait.
func (s *supervisor) next() (*child, time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.current != nil {
		return s.current, 0
	}
	if s.held && !s.gated {
		return nil, time.Hour // Start wakes
	}
	if d := time.Until(s.notBefore); d > 0 {
		return nil, d
	}
	for _, p := range s.running() {
		if c, ok := s.adopt(p); ok {
			return c, 0
		}
	}
	if s.mayStart != nil {
		s.gated = !s.mayStart()
		if s.gated {
			s.held = true
			return nil, s.cfg.PollInterval
		}
		s.held = false
	}
	c, err := s.start()
	if err != nil {
		s.process.LastExit = err.Error()
		d := s.backOff(0)
		s.log.Error("etcd could not be started", zap.Error(err), zap.Duration("retry_in", d))
		return nil, d
	}
	return c, 0
}

// running searches for an etcd to adopt; s.mu is held. A search reads every descriptor of every
// process, so the start after Stop relies on a recent search that left no etcd. If one runs after
// all, the new one waits for its lock and yields.
func (s *supervisor) running() []found {
	if s.stopped && !s.process.Running && time.Since(s.scanned) < s.cfg.ScanInterval {
		return nil
	}
	ps, err := s.finder.scan()
	if err != nil {
		s.log.Warn("cannot look for a running etcd before starting one", zap.Error(err))
	}
	return ps
}

func (s *supervisor) start() (*child, error) {
	cmd := exec.Command(s.cfg.Argv[0], s.cfg.Argv[1:]...)
	cmd.Env = s.cfg.Env
	if s.stopped {
		cmd.Args = withoutInitialCheck(cmd.Args)
		cmd.Env = withoutInitialCheck(cmd.Environ())
		if err := s.withoutInitialCheckInFile(cmd); err != nil {
			s.log.Warn("etcd starts with its initial corruption check", zap.Error(err))
		}
	}
	cmd.Stdout = s.cfg.Stdout
	cmd.Stderr = s.cfg.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	// Only for writers that are no files: a grandchild may keep the pipe open.
	cmd.WaitDelay = time.Second
	s.renewCloseWatch()
	if err := cmd.Start(); err != nil {
		return nil, fmt.Errorf("start etcd: %w", err)
	}
	// The child is not reaped before Wait, so stat and openHandle find it even if it has ended.
	_, id, err := stat(cmd.Process.Pid)
	var h *handle
	if err == nil {
		h, err = openHandle(id)
	}
	if err != nil {
		cmd.Process.Kill()
		cmd.Wait()
		return nil, fmt.Errorf("start etcd: watch the new process: %w", err)
	}
	c := &child{h: h, cmd: cmd, since: time.Now(), gone: make(chan struct{})}
	s.begin(c, found{id: id})
	s.stopped = false
	s.log.Info("started etcd", zap.Int("pid", id.PID), zap.Uint64("starts", s.process.Starts))
	go func() {
		err := cmd.Wait()
		exit := cmd.ProcessState.String()
		if err != nil && cmd.ProcessState.Success() {
			exit = err.Error() // the copying of its output
		}
		s.ended(c, exit)
	}()
	return c, nil
}

func (s *supervisor) adopt(p found) (*child, bool) {
	h, err := openHandle(p.id)
	if err != nil {
		return nil, false // gone meanwhile
	}
	c := &child{h: h, since: time.Now(), gone: make(chan struct{})}
	s.begin(c, p)
	s.log.Info("adopted the etcd that runs on this data directory",
		zap.Int("pid", p.id.PID), zap.Uint64("starts", s.process.Starts))
	go func() {
		h.wait(context.Background())
		s.ended(c, fmt.Sprintf("process %d exited (adopted: exit status unknown)", p.id.PID))
	}()
	return c, true
}

// begin makes c the current process; s.mu is held.
func (s *supervisor) begin(c *child, p found) {
	s.current = c
	s.known = p
	if s.process.StartID != p.id {
		s.process.Starts++
		s.output = logOf(p.id.PID)
	}
	s.process.Running = true
	s.process.StartID = p.id
	s.process.Adopted = c.cmd == nil
	s.process.Waiting = p.waiting
	s.process.Paused = p.paused
	s.process.Err = nil
}

// ended is called once for each child, when it is reaped.
func (s *supervisor) ended(c *child, exit string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.current = nil
	s.process.Running = false
	s.process.Waiting = false
	s.process.Paused = false
	s.process.Adopted = false
	s.process.LastExit = exit
	s.process.Killed = c.wasKilled()
	s.process.Unopened = s.closes.inotify != nil && !s.closes.happened()
	s.closes.end()
	ran := time.Since(c.since)
	var d time.Duration
	if c.exitRequested {
		s.notBefore = time.Time{}
	} else {
		s.process.Exits++
		d = s.backOff(ran)
	}
	s.log.Info("etcd exited", zap.Int("pid", c.h.id.PID), zap.String("exit", exit),
		zap.Duration("ran", ran), zap.Bool("asked_for", c.exitRequested), zap.Duration("restart_in", d))
	c.h.close()
	close(c.gone)
}

// wasKilled says whether the child has ended by SIGKILL or SIGTERM, also below a shell, which exits
// with 128 plus the signal.
func (c *child) wasKilled() bool {
	if c.cmd == nil || c.cmd.ProcessState == nil {
		return false
	}
	status, _ := c.cmd.ProcessState.Sys().(syscall.WaitStatus)
	signal := status.Signal()
	if status.Exited() {
		signal = syscall.Signal(status.ExitStatus() - 128)
	}
	return signal == syscall.SIGKILL || signal == syscall.SIGTERM
}

// backOff sets the wait before the next start after a run of this length; s.mu is held.
func (s *supervisor) backOff(ran time.Duration) time.Duration {
	switch {
	case s.backoff == 0 || ran >= s.cfg.BackoffReset:
		s.backoff = s.cfg.BackoffMin
	default:
		s.backoff = min(2*s.backoff, s.cfg.BackoffMax)
	}
	s.notBefore = time.Now().Add(s.backoff)
	return s.backoff
}

// monitor returns when c is gone or ctx ended.
func (s *supervisor) monitor(ctx context.Context, c *child) {
	t := time.NewTicker(s.cfg.PollInterval)
	defer t.Stop()
	for {
		select {
		case <-c.gone:
			return
		case <-ctx.Done():
			return
		case <-s.wake:
		case <-t.C:
			s.yield(ctx, c)
		}
	}
}

// yield ends our own etcd when it waits for one that somebody else started (an orphan that had not
// opened the database yet at the search): that one is adopted then.
func (s *supervisor) yield(ctx context.Context, c *child) {
	if c.cmd == nil {
		return
	}
	if p := s.Process(); !p.Running || !p.Waiting || p.StartID != c.h.id {
		return
	}
	ps, err := s.finder.scan()
	if err != nil {
		return
	}
	for _, p := range ps {
		if p.id != c.h.id && !p.waiting {
			s.log.Info("another etcd has locked the database; stopping the supervised etcd, "+
				"which is waiting for the lock",
				zap.Int("other_pid", p.id.PID), zap.Int("pid", c.h.id.PID))
			s.mu.Lock()
			c.exitRequested = true
			s.mu.Unlock()
			if err := s.stopChild(ctx, c, 0); err != nil {
				s.log.Warn("stopping the supervised etcd", zap.Error(err))
			}
			return
		}
	}
}

// stopChild ends c as handle.terminate does, and waits until c is reaped.
func (s *supervisor) stopChild(ctx context.Context, c *child, grace time.Duration) error {
	h, err := openHandle(c.h.id) // c.h is closed by ended
	if err == nil {
		defer h.close()
		if err := h.terminate(ctx, grace, s.log); err != nil {
			return err
		}
	} else if !errors.Is(err, os.ErrProcessDone) {
		return err
	}
	select {
	case <-c.gone:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("stop etcd, process %d: wait for its exit: %w: %w",
			c.h.id.PID, errStuck, context.Cause(ctx))
	}
}

func (s *supervisor) shutdown() error {
	s.mu.Lock()
	s.shuttingDown = true
	s.mu.Unlock()
	// After SIGKILL only a disk can delay it.
	ctx, cancel := context.WithTimeout(context.Background(), s.cfg.ShutdownGrace+10*time.Second)
	defer cancel()
	return s.stopAll(ctx, s.cfg.ShutdownGrace)
}

func (s *supervisor) forward(sigs <-chan os.Signal, done <-chan struct{}) {
	for {
		select {
		case <-done:
			return
		case sig := <-sigs:
			n, ok := sig.(syscall.Signal)
			s.mu.Lock()
			c := s.current
			var err error
			if ok && c != nil {
				err = c.h.signal(unix.Signal(n))
			}
			s.mu.Unlock()
			s.log.Info("forwarded a signal to etcd",
				zap.Stringer("signal", sig), zap.Bool("running", c != nil), zap.Error(err))
		}
	}
}

func (s *supervisor) Process() Process {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.refresh(false)
	return s.process
}

// refresh brings s.process up to date; s.mu is held.
func (s *supervisor) refresh(fresh bool) {
	s.process.Held = s.held
	if s.current == nil {
		s.observe(fresh)
		return
	}
	p := s.known
	p.id = s.current.h.id
	if now, ok := s.finder.verify(p); ok {
		s.known = now
		s.process.Waiting = now.waiting
		s.process.Paused = now.paused
	} else if state, id, err := stat(p.id.PID); err == nil && id == p.id {
		// It has not opened the database yet.
		s.process.Waiting = false
		s.process.Paused = state == 'T' || state == 't'
	}
}

func (s *supervisor) Stop(ctx context.Context) error {
	s.mu.Lock()
	s.held = true
	s.gated = false
	s.stopped = true
	s.mu.Unlock()
	return s.stopAll(ctx, 0)
}

// stopAll ends the current process and every other etcd of the data directory: the command
// may be a wrapper that does not pass SIGTERM on.
func (s *supervisor) stopAll(ctx context.Context, grace time.Duration) error {
	s.mu.Lock()
	c := s.current
	if c != nil {
		c.exitRequested = true
	}
	s.process.Exits = 0
	s.mu.Unlock()
	ps, err := s.finder.scan()
	if err != nil {
		err = fmt.Errorf("stop etcd: %w", err)
	} else {
		s.mu.Lock()
		s.scanned = time.Now() // counts as a search, because what it found is ended below
		s.mu.Unlock()
	}
	var others []found
	for _, p := range ps {
		if c == nil || p.id != c.h.id {
			others = append(others, p)
		}
	}
	if c != nil || len(others) > 0 {
		s.log.Info("stopping etcd", zap.Bool("child", c != nil), zap.Ints("others", pids(others)))
	}
	ended := make(chan error, 1)
	go func() { ended <- terminateAll(ctx, ids(others), grace, s.log) }()
	if c != nil {
		err = errors.Join(err, s.stopChild(ctx, c, grace))
	}
	return errors.Join(err, <-ended)
}

func (s *supervisor) Start(context.Context) error {
	s.mu.Lock()
	s.held = false
	s.gated = false
	s.notBefore = time.Time{}
	over := s.shuttingDown
	s.mu.Unlock()
	if over {
		return errors.New("start etcd: the supervisor has stopped")
	}
	select {
	case s.wake <- struct{}{}:
	default:
	}
	return nil
}

func (s *supervisor) Restart(ctx context.Context) error {
	return errors.Join(s.stopAll(ctx, 0), s.Start(ctx))
}
