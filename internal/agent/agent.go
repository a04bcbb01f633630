package agent

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"net/http"
	"os"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"twok/arbiter"
	"twok/internal/etcdapi"
	"twok/internal/etcdproc"
	"twok/internal/failover"
	"twok/internal/member"
	"twok/internal/postmortem"
	"twok/walsurgery"
)

// Agent is one member's agent.
type Agent struct {
	cfg      Config
	log      *zap.Logger
	dialer   *etcdapi.Dialer
	mem      *memory
	watch    *watcher
	trace    *tracer
	logLimit logLimiter
	post     postmortem.Recorder
	checks   checks
	dir      fs.FileInfo      // the data directory that is locked
	served   *clientv3.Client // asks whether this member serves clients

	yield chan struct{} // of size one: another agent of this process is to take over

	events   chan failover.Event
	status   atomic.Pointer[Status]
	alive    atomic.Pointer[time.Time] // the loop's last turn; nil: the loop does not run
	settings atomic.Pointer[string]    // what is wrong with changed settings

	metrics      http.Handler
	since        time.Time       // when the core entered its phase
	certificates map[string]bool // those with an expiry metric; only runChecks uses this

	// The section belongs to the site action that runs; there is one at a time.
	sec       section
	seen      *walsurgery.Log // read before a stop, for the section; nil: not read
	campaigns func()          // ends the last release's campaign; nil: there was none
	compFor   time.Duration   // for the next comparison; zero: compareFirst
	pace      pace            // of the writes to etcd

	signs survivorSigns

	pause pause // belongs to the arbiter action that runs
}

// section is what is held between Stop and Release.
type section struct {
	lock   *member.Lock
	log    *walsurgery.Log
	walErr error     // why log is nil although the locks are held
	space  error     // not enough room to operate
	alone  *campaign // after an append that removed the others
}

// A comparison may take compareFirst. If a hash did not finish in that time, the next comparison
// gets twice as long, up to compareMax.
const (
	compareFirst = 2 * time.Second
	compareMax   = 5 * time.Minute
)

// shutdownGrace is how long an open section may take to end when the agent is
// told to stop.
const shutdownGrace = 20 * time.Second

// maxTicks is how many ticks one tick event may stand for. A busy machine delivers
// ticks late; a machine that was suspended has not watched etcd in the meantime, so that
// time does not count.
const maxTicks = 2 * restTicks

// stuckAfter is how long a turn of the loop may take before the status reports it. The loop waits
// only for the files of the data directory and for the reader of the log.
var stuckAfter = 10 * time.Second

// New checks the configuration and prepares an agent; Run runs it.
func New(cfg Config) (*Agent, error) {
	cfg = cfg.Default()
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	a := &Agent{
		post: postmortem.Recorder{DataDir: cfg.DataDir, Logger: cfg.Logger},
		cfg:  cfg, log: cfg.Logger,
		dialer: &etcdapi.Dialer{ClientTLS: cfg.ClientTLS, PeerTLS: cfg.PeerTLS,
			ClientRoots: cfg.ClientRoots, PeerRoots: cfg.PeerRoots},
		events: make(chan failover.Event, 8),
		trace:  &tracer{w: cfg.Trace},
		checks: checks{phase: make(chan struct{}, 1)}, yield: make(chan struct{}, 1),
	}
	var err error
	if a.served, err = a.dialer.Client(cfg.ClientURL); err != nil {
		return nil, err
	}
	first := Status{Role: failover.Starting.String(), Unprotected: true, Reason: "starting"}
	cfg.Mode.onto(&first)
	a.status.Store(&first)
	a.metrics = a.metricsHandler()
	return a, nil
}

// Run runs the agent. It returns when ctx ends, after an open section and, in supervise mode, etcd
// have ended. It fails earlier if another agent has the data directory or the memory is unreadable.
func (a *Agent) Run(ctx context.Context) (err error) {
	defer func() { err = errors.Join(err, a.served.Close()) }()
	if err := a.ensureDataDir(ctx); err != nil || ctx.Err() != nil {
		return err
	}
	lock, err := member.AgentLock(a.cfg.DataDir)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, lock.Close()) }()
	if a.dir, err = os.Stat(a.cfg.DataDir); err != nil {
		return fmt.Errorf("the data directory: %w", err)
	}
	if err := evictStrays(ctx, a.cfg.DataDir); err != nil {
		a.log.Warn("an etcd on replaced data", zap.Error(err))
	}
	mem, warn, err := loadMemory(a.cfg.DataDir)
	if err != nil {
		return err
	}
	if warn != nil {
		a.log.Warn("memory set aside", zap.Error(warn))
	}
	a.mem = mem
	if a.watch, err = newWatcher(a.cfg, a.dialer, mem); err != nil {
		return err
	}
	a.holdBlank()

	// etcd and the watcher outlive ctx until the loop has ended.
	life, end := context.WithCancel(context.WithoutCancel(ctx))
	defer end()
	var g sync.WaitGroup
	etcdEnd := make(chan error, 1)
	g.Go(func() { etcdEnd <- a.cfg.RunEtcd(life) })
	g.Go(func() { a.watch.run(life) })
	if a.cfg.Mode != Off {
		g.Go(func() { a.runChecks(life) })
	}
	if a.cfg.Scratch != nil && a.cfg.Mode != Off {
		a.watch.trust(a.storeAtStart())
		g.Go(func() { a.probeStore(life) })
	}
	a.loop(ctx, life)
	a.endCampaign()
	a.post.Close()
	end()
	g.Wait()
	return errors.Join(<-etcdEnd, a.trace.err())
}

// ensureDataDir makes the data directory for a supervised etcd, as etcd would. In signal mode it
// waits for the directory instead, because the directory has to belong to etcd's user.
func (a *Agent) ensureDataDir(ctx context.Context) error {
	if a.cfg.Etcd.Process().Mode == etcdproc.ModeSupervise {
		return os.MkdirAll(a.cfg.DataDir, 0o700)
	}
	for told := false; ; told = true {
		st, err := os.Stat(a.cfg.DataDir)
		switch {
		case err == nil && !st.IsDir():
			return fmt.Errorf("the data directory: %s is not a directory: give etcd's own --data-dir",
				a.cfg.DataDir)
		case err == nil:
			return nil
		case !errors.Is(err, fs.ErrNotExist):
			return fmt.Errorf("the data directory: %w", err)
		case !told:
			a.log.Warn("waiting for etcd's data directory", zap.String("data-dir", a.cfg.DataDir))
		}
		if !sleep(ctx, a.cfg.Tick) {
			return nil
		}
	}
}

// loop owns the core's state.
func (a *Agent) loop(ctx, life context.Context) {
	s := failover.New(a.cfg.Params(), a.mem.own())
	a.trace.step(startLine(s, a.mem.seen(), false))
	defer a.trace.flush()
	t := time.NewTimer(untilTick(time.Now(), a.cfg.Tick))
	defer t.Stop()
	defer a.cfg.OnRest(false)
	ticks, looked := t.C, a.watch.looked
	stop := ctx.Done()
	var deadline <-chan time.Time
	out := 0 // actions that are not answered yet
	work, giveUp := context.WithCancel(life)
	defer giveUp()
	last := time.Now()
	yield := false
	var hurry hurry
	end := func() {
		stop, ticks, looked = nil, nil, nil
		a.alive.Store(nil) // no ticks any more
		deadline = time.After(shutdownGrace)
		a.log.Info("stopping", zap.Stringer("phase", s.Phase))
	}
	defer a.alive.Store(nil)
	for {
		if turn := time.Now(); stop != nil {
			a.alive.Store(&turn)
		}
		var e failover.Event
		select {
		case <-stop:
			end()
		case <-a.yield:
			yield = true
		case <-deadline:
			a.log.Error("an operation did not end in time; stopping all the same",
				zap.Stringer("phase", s.Phase))
			return
		case <-ticks:
			t.Reset(untilTick(time.Now(), a.cfg.Tick))
			e.Kind = failover.Tick
		case <-looked: // at rest
			e.Kind = failover.Tick
		case e = <-a.events:
			out--
		}
		if e.Kind == failover.Tick {
			if a.cfg.Mode == Off {
				continue
			}
			now := time.Now()
			e.Ticks = uint32(min(max((now.Sub(last)+a.cfg.Tick/2)/a.cfg.Tick, 1), maxTicks))
			last = last.Add(time.Duration(e.Ticks) * a.cfg.Tick)
			if now.Sub(last) > a.cfg.Tick {
				last = now
			}
			e.Obs, e.ReadNow = a.watch.take()
			e.Obs.Unfit, e.Obs.Untried = a.checks.unfit(e.Obs.Etcd), a.checks.untried()
		}
		if e.Kind != failover.NoEvent {
			etcd := a.cfg.Etcd.Process()
			e.Obs.Runs = e.Kind == failover.Tick && etcd.Running
			e.Stamp = failover.Stamp{Nonce: arbiter.NewNonce(), Now: time.Now().UnixMilli()}
			e.RecordID, e.Random, e.FreshID = arbiter.NewID(), rand.Uint32(), rand.Uint64()|1
			next, actions := failover.Step(s, e)
			line := lineOf(s, e, next, actions)
			if stop == nil && !inSection(next) {
				// Stopping: a section is completed, nothing new is begun.
				actions, line.Actions, line.Dropped = nil, []string{}, true
			}
			a.note(s, e, next, line, etcd)
			if hurry.stepped(&s, &next) {
				a.watch.readSoon()
			}
			s = next
			if noStopFollows(&s) {
				a.forget() // open files keep the space of segments that etcd removes
			}
			if e.Kind == failover.Tick {
				seen := etcd.Running && ProcessID(etcd) == s.Obs.Start
				switch rests := s.Whole() && s.Obs.Contact && seen; {
				case !a.watch.rest(rests): // as before
				case rests:
					t.Stop()
					a.cfg.OnRest(true)
				default:
					a.cfg.OnRest(false)
					t.Reset(untilTick(time.Now(), a.cfg.Tick))
				}
			}
			for _, act := range actions {
				out++
				ctx := hurry.within(work, act)
				go func() { a.events <- a.answer(ctx, act, next) }()
			}
		}
		if yield && stop != nil && a.cfg.Mode.idle(s) {
			end()
		}
		if stop == nil && (out == 0 || !inSection(s)) {
			giveUp() // a comparison, say, may take minutes
			a.abandon(out)
			return
		}
	}
}

// untilTick is the time to the next tick, at least half a tick. The watcher looks at each multiple
// of a tick by the wall clock. The tick comes a quarter later, so that it has that look's answer.
func untilTick(now time.Time, tick time.Duration) time.Duration {
	wait := tick + tick/4 - time.Duration(now.UnixNano()%int64(tick))
	if wait < tick/2 {
		wait += tick
	}
	return wait
}

// inSection says whether etcd is, or is about to be, stopped by this agent.
func inSection(s failover.State) bool {
	switch s.Phase {
	case failover.Stopping, failover.Deciding, failover.Claiming, failover.Appending,
		failover.Rechecking, failover.Releasing, failover.Preparing:
		return true
	}
	return s.Locked
}

// noStopFollows says whether etcd has a leader again, so that the log that preflight read can be
// closed. A loser that sees its former leader after a heal is fenced, and that stop needs the log.
func noStopFollows(s *failover.State) bool {
	return s.Obs.Etcd == failover.EtcdLed && s.Site == failover.NoAction && s.Phase != failover.Fenced
}

// abandon waits for the unanswered actions and releases the locks. It does so for a fenced member
// too, because ending the agent is the operator's decision.
func (a *Agent) abandon(out int) {
	end := time.After(shutdownGrace)
	for ; out > 0; out-- {
		select {
		case <-a.events:
		case <-end:
			a.log.Warn("operations are still out", zap.Int("count", out))
			return
		}
	}
	if err := a.unlock(); err != nil {
		a.log.Warn("the locks", zap.Error(err))
	}
}

// note logs, traces and publishes a step.
func (a *Agent) note(s failover.State, e failover.Event, next failover.State, line Line,
	p etcdproc.Process) {
	a.trace.step(line)
	if s.Phase != next.Phase ||
		(s.Why != next.Why && next.Phase != failover.Lost && next.Phase != failover.CatchingUp) {
		a.log.Info("decision", zap.Stringer("from", s.Phase), zap.Stringer("event", e.Kind),
			zap.Stringer("to", next.Phase), zap.String("reason", a.cfg.Mode.reason(&next)),
			zap.Strings("actions", line.Actions), zap.Uint64("generation", line.Generation))
	}
	st := statusOf(next, a.cfg.ArbiterName, p)
	st.Name, st.Etcd.Error = a.mem.site().Name, a.watch.troubles()
	st.Others = othersOf(a.mem.site())
	a.signs.onto(&st, &next, time.Now(), a.cfg.ClaimAfter)
	a.checks.onto(&st)
	a.cfg.Mode.onto(&st)
	old := a.status.Swap(&st)
	a.measure(s, e, next, old, &st)
	if s.Phase != next.Phase {
		if inSection(next) {
			a.checks.sections.Add(1)
		}
		a.checks.wake()
	}
	if old.differs(st) {
		f := a.log.Info
		if st.Unprotected && !old.Unprotected && s.Phase != failover.Starting {
			f = a.log.Warn
		}
		f("status", zap.String("role", st.Role), zap.Bool("armed", st.Armed),
			zap.Bool("unprotected", st.Unprotected), zap.String("reason", st.Reason),
			zap.String("remedy", st.Remedy), zap.Uint64("generation", st.Generation),
			zap.String("etcd_error", st.Etcd.Error))
	}
}
