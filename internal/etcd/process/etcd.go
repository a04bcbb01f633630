package process

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"go.uber.org/zap"
)

var (
	// ErrNotRunning: there is no etcd on this data directory to ask.
	ErrNotRunning = errors.New("no etcd runs on this data directory")
	// ErrNoAccess: processes could not be inspected, one of them may be etcd. Remedy: run the agent
	// as etcd's user or with CAP_SYS_PTRACE, in etcd's or the host's PID namespace.
	ErrNoAccess = errors.New("not allowed to inspect other processes " +
		"(run as etcd's user or with CAP_SYS_PTRACE, in a shared or the host's PID namespace)")
	// ErrUntried: etcd's program gave no answer in time, or could not be run just now. That says
	// nothing about the program.
	ErrUntried = errors.New("the etcd binary could not be tested")
	// errStuck: a process did not end, not even by SIGKILL, before the context did
	// (waiting for a disk, usually). It may end at any time later.
	errStuck = errors.New("the process does not exit")
)

// Mode says who starts etcd.
type Mode string

const (
	ModeSignal    Mode = "signal"
	ModeSupervise Mode = "supervise"
)

// Etcd is the etcd of one data directory. Safe for concurrent use; Run at most once.
type Etcd interface {
	Reader

	// Run returns after ctx has ended. Supervise: it starts and restarts etcd. At the end it sends
	// SIGTERM, and SIGKILL after ShutdownGrace, and returns when etcd is gone, or with errStuck.
	// Signal: it watches, and leaves etcd running (F4).
	Run(ctx context.Context) error

	// Stop ends every etcd of the data directory that exists at the call. It uses SIGKILL, because
	// without a leader etcd needs seconds to end by SIGTERM while a client watches, and what it
	// acknowledged is fsynced. It returns nil when all are gone (invariant 1) or there was none.
	// Supervise: nothing is started until Start or Restart, also after an error. Signal: somebody may
	// have started another etcd by now, so queue for the lock first and call Stop again if need be, as
	// member.Acquire does. Errors: errStuck when ctx ended first, ErrNoAccess when the process that
	// has the database cannot be seen.
	Stop(ctx context.Context) error

	// Start lets etcd run again, at once and without backoff, and does not wait for it. Signal: if
	// Stop ended an etcd of a systemd unit, systemd is asked once to start that unit. A refusal shows
	// in Process. It is no error, because the unit may start by itself.
	Start(ctx context.Context) error

	// Restart is Stop and then Start, without holding etcd in between. nil: the old etcd is gone.
	Restart(ctx context.Context) error
}

// Reader is the part of an Etcd that neither stops nor starts it.
type Reader interface {
	// Process says what is known now. It is cheap enough to be called a few times a second: a known
	// process is verified, a search of all processes happens at most every ScanInterval.
	Process() Process

	// Version is the version of the etcd binary, such as "3.6.16". Supervise: of argv[0], which the
	// next start will run; for a wrapper, of the etcd that it started last. Signal: of the running
	// process's executable, else the last version seen, else ErrNotRunning. Each binary is run once
	// with --version, without privileges. A script is never run, because it may start etcd whatever
	// its arguments are.
	Version(ctx context.Context) (string, error)

	// Flags are those of the process that has the data open, which a wrapper may have started. Without
	// such a process, signal mode returns ErrNotRunning. Supervise mode then returns the flags of the
	// next start or, for a wrapper, those of its last etcd.
	Flags(ctx context.Context) (Flags, error)

	// Next tries what the next start of etcd will run. unit is the one that a running etcd belongs
	// to in signal mode, if it belongs to one.
	Next(ctx context.Context, unit Service) Next
}

// Commander is an Etcd that starts etcd itself: supervise mode.
type Commander interface {
	// Command returns the flags of the next start, whatever runs now. DataDir is empty if a wrapper
	// may set it. An error: the program cannot be found or executed, or its flags cannot be read.
	Command() (Flags, error)
}

// Gated is an Etcd that starts etcd itself: supervise mode.
type Gated interface {
	// MayStart sets f, which is asked right before each start, but not before an adoption. While f
	// says false, etcd is held, and f is asked again every PollInterval and at Start. After Stop it is
	// not asked. f must not call the Etcd.
	MayStart(f func() bool)
}

// StartID distinguishes two starts of etcd, also across restarts of the agent (until
// the machine boots). The zero value names no start.
type StartID struct {
	PID   int
	Ticks uint64 // start time in clock ticks since boot, /proc/PID/stat field 22
}

// Process is the state of etcd's process.
type Process struct {
	Mode    Mode
	Running bool
	StartID // of the running process, else of the last one seen
	// Starts counts the starts seen by this value: in supervise mode its own and
	// adopted ones, in signal mode each new process found.
	Starts uint64
	// Exits counts how often etcd has ended by itself since the last Stop, Restart or Served.
	Exits int
	// Unopened: the last process has ended before it opened its database, so its data are no cause.
	// Signal mode does not see such a process at all.
	Unopened bool
	// Killed: a signal from outside has ended the last process. Only its parent knows that.
	Killed bool
	// LastExit is how the last process ended ("exit status 1", "signal: killed"), for people.
	LastExit string
	// Waiting: etcd has the database open and waits for its lock.
	Waiting bool
	// Paused: it is stopped by a signal or a debugger (state T).
	Paused bool
	// Adopted: in supervise mode, it was started by somebody else.
	Adopted bool
	// Held: in supervise mode, Stop was called and Start not yet.
	Held bool
	// Ended is when the last process ended, if no other was seen since. Stopped: Stop or Restart ended
	// it. Both are for signal mode.
	Ended   time.Time
	Stopped bool
	// NotStarted is why systemd refused to start etcd again; nil: not asked, or not refused.
	NotStarted error
	// Others counts further etcds of the data directory, at the last full search.
	Others int
	// Err: the search failed, so Running false means "not seen" (ErrNoAccess).
	Err error
}

// Config configures either mode. DataDir is needed, and Argv to supervise; the rest has defaults.
type Config struct {
	DataDir string
	// Argv is etcd and its flags. Env is its environment; nil: the agent's own.
	Argv []string
	Env  []string
	// Stdout, Stderr of the child; nil: the agent's. An *os.File is passed as it is (see invariant 7).
	Stdout, Stderr io.Writer
	// ShutdownGrace is the time from SIGTERM to SIGKILL at the end of Run: 20 s.
	ShutdownGrace time.Duration
	// The wait before a restart: BackoffMin (100 ms), doubled by each end to BackoffMax
	// (10 s), BackoffMin again after BackoffReset (30 s) of running.
	BackoffMin, BackoffMax, BackoffReset time.Duration
	// ScanInterval limits how often Process searches all processes while none is known: 250 ms.
	ScanInterval time.Duration
	// PollInterval is how often Run polls a process that is not its child: 500 ms.
	PollInterval time.Duration
	// Forward are the agent's signals that Run passes on to etcd in supervise mode, SIGHUP
	// and SIGUSR1 say. SIGTERM and SIGINT are the caller's, by ctx.
	Forward []os.Signal
	// Runtime is the endpoint of the container runtime that runs etcd in signal mode. With it, the
	// kubelet's back-off does not delay a Start.
	Runtime string
	// Logger gets starts, ends, adoptions and escalations; nil: none.
	Logger *zap.Logger
}

func (c Config) withDefaults() (Config, error) {
	if c.DataDir == "" {
		return c, errors.New("etcd's process: no data directory given")
	}
	def := func(d *time.Duration, v time.Duration) error {
		if *d < 0 {
			return fmt.Errorf("etcd's process: negative duration %v", *d)
		}
		if *d == 0 {
			*d = v
		}
		return nil
	}
	err := errors.Join(
		def(&c.ShutdownGrace, 20*time.Second),
		def(&c.BackoffMin, 100*time.Millisecond),
		def(&c.BackoffMax, 10*time.Second),
		def(&c.BackoffReset, 30*time.Second),
		def(&c.ScanInterval, 250*time.Millisecond),
		def(&c.PollInterval, 500*time.Millisecond),
	)
	if c.BackoffMax < c.BackoffMin {
		c.BackoffMax = c.BackoffMin
	}
	if c.Logger == nil {
		c.Logger = zap.NewNop()
	}
	if c.Stdout == nil {
		c.Stdout = os.Stdout
	}
	if c.Stderr == nil {
		c.Stderr = os.Stderr
	}
	return c, err
}

// NewSignal is the etcd that somebody else runs.
func NewSignal(cfg Config) (Etcd, error) {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return nil, err
	}
	w, err := newTracker(cfg, ModeSignal)
	if err != nil {
		return nil, err
	}
	return &external{tracker: w}, nil
}

// NewSupervisor is the etcd that this agent runs, once Run is called.
func NewSupervisor(cfg Config) (Etcd, error) {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return nil, err
	}
	if len(cfg.Argv) == 0 || cfg.Argv[0] == "" {
		return nil, errors.New("etcd's process: no etcd command to supervise (put it after --)")
	}
	w, err := newTracker(cfg, ModeSupervise)
	if err != nil {
		return nil, err
	}
	return &supervisor{tracker: w, wake: make(chan struct{}, 1)}, nil
}
