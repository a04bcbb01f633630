package agent

import (
	"context"
	"math/rand/v2"
	"time"

	"go.uber.org/zap"

	"twok/arbiter"
	"twok/internal/connect"
	"twok/internal/daemon"
	"twok/internal/pair/failover"
	"twok/internal/pair/observe"
)

// shutdownGrace is how long an open critical section may take to end when the agent is asked to
// stop.
const shutdownGrace = 20 * time.Second

// maxTicks is how many ticks one tick event may stand for. A busy machine delivers
// ticks late; a machine that was suspended has not polled etcd in the meantime, so that
// time does not count.
const maxTicks = 2 * observe.IdleTicks

// hangsAfter is how long an iteration of the loop may take before the status reports it. The loop
// waits only for the files of the data directory and for the reader of the log.
var hangsAfter = 10 * time.Second

// crashLoopExits is how often etcd has to exit by itself until that counts as a crash loop.
const crashLoopExits = 3

// loop owns the core's state. Each iteration takes the next event, steps the core, and dispatches
// the actions that the core asks for.
type loop struct {
	agent *Agent
	state failover.State
	calls callCanceler

	timer *time.Timer // of the next tick; stopped while the agent is idle
	// lastTick is the time up to which the core has been given ticks, so that a late tick can stand
	// for several.
	lastTick time.Time

	actionCtx context.Context
	replies   chan failover.Event
	// inFlight counts the actions without a reply yet, which a stop has to wait for.
	inFlight int

	// modeOff says that the mode was off at the last reload, or at the start. The core gets no ticks
	// then, so its state has to be dropped when that mode ends.
	modeOff bool
	// reload waits for a moment in which no action is in flight (P29). Nil: there is none.
	reload *reloadRequest
	// grace ends the wait for an open critical section. It is nil unless the agent is stopping.
	grace <-chan time.Time
}

// runLoop runs the core until ctx has ended and no critical section is open. The actions end with
// lifetime.
func (a *Agent) runLoop(ctx, lifetime context.Context) {
	actionCtx, cancelActions := context.WithCancel(lifetime)
	defer cancelActions()
	l := &loop{agent: a, state: failover.New(a.cfg().Params(), a.stateFile.OwnClaim()),
		actionCtx: actionCtx, modeOff: a.cfg().Mode == daemon.Off,
		replies: make(chan failover.Event, 8), lastTick: time.Now(),
		timer: time.NewTimer(untilTick(time.Now(), a.cfg().Tick))}
	a.trace.step(startLine(l.state, a.stateFile.GenerationsSeen(), false))
	defer a.trace.flush()
	defer l.timer.Stop()
	defer a.cfg().OnIdle(false)
	defer a.lastIteration.Store(nil)
	for !l.stopping() || l.inFlight > 0 && inCriticalSection(l.state) || l.state.CallsArbiter() {
		e, inTime := l.next(ctx)
		if !inTime {
			a.log.Error("an operation did not finish in time; stopping anyway",
				zap.Stringer("phase", l.state.Phase))
			return
		}
		if e.Kind != failover.NoEvent {
			l.dispatch(l.step(e))
		}
		if l.reload != nil && !l.stopping() {
			l.tryReload(ctx, lifetime)
		}
	}
	cancelActions() // a comparison, say, may take minutes
	l.awaitActionsAndUnlock()
}

func (l *loop) stopping() bool { return l.grace != nil }

func (l *loop) beginStop() {
	l.agent.lastIteration.Store(nil) // no ticks any more
	l.grace = time.After(shutdownGrace)
	l.agent.log.Info("stopping", zap.Stringer("phase", l.state.Phase))
}

// next waits for a tick, a reply, or a request to stop or reload. A request gives no event. An
// agent that is stopping takes only replies, and the ticks by which a claim repeats a call. inTime
// is false when it has waited too long.
func (l *loop) next(ctx context.Context) (e failover.Event, inTime bool) {
	if l.stopping() {
		var ticks <-chan time.Time
		if l.state.CallsArbiter() {
			ticks = l.timer.C
		}
		select {
		case <-ticks:
			l.setTimer()
			return l.tick(), true
		case e = <-l.replies:
			l.inFlight--
			return e, true
		case <-l.grace:
			return e, false
		}
	}
	now := time.Now()
	l.agent.lastIteration.Store(&now)
	select {
	case <-ctx.Done():
		l.beginStop()
	case req := <-l.agent.reloads:
		l.reload = req
	case <-l.timer.C:
		l.setTimer()
		e = l.tick()
	case <-l.agent.poller.Ticks():
		e = l.tick()
	case e = <-l.replies:
		l.inFlight--
	}
	return e, true
}

func (l *loop) setTimer() { l.timer.Reset(untilTick(time.Now(), l.agent.cfg().Tick)) }

// tick makes the event for the time since the last tick. In the mode Off there is none.
func (l *loop) tick() (e failover.Event) {
	a := l.agent
	now := time.Now()
	tick := l.agent.cfg().Tick
	if a.cfg().Mode == daemon.Off {
		return e
	}
	e.Kind = failover.Tick
	e.Ticks = uint32(min(max((now.Sub(l.lastTick)+tick/2)/tick, 1), maxTicks))
	l.lastTick = l.lastTick.Add(time.Duration(e.Ticks) * tick)
	if now.Sub(l.lastTick) > tick {
		l.lastTick = now
	}
	if !l.state.Start().Serves && a.cfg().Mode == daemon.Enforce {
		a.followData()
		a.readFence()
	}
	obs, readNow := a.poller.TakeObservation()
	e.Obs = obs
	e.ReadNow = readNow
	e.Obs.MayStray = a.mayStray.Load()
	return e
}

// step gives the core an event, publishes the decision, and returns the actions to carry out.
func (l *loop) step(e failover.Event) []failover.Action {
	a := l.agent
	etcd := l.agent.cfg().Etcd.Process()
	if e.Kind == failover.Tick {
		e.Obs.Running = etcd.Running
		e.Obs.OtherProcess = etcd.Running && observe.ProcessID(etcd) != e.Obs.StartID
		a.completeStart(&e.Obs, &l.state, etcd)
		e.Obs.CrashLoops = exitsOnData(etcd, a.stall.lastWords.Load()) && !a.stateFile.Site().SetAside
		a.inspector.Complete(&e.Obs, etcd)
		e.Obs.Restarted = a.handOver.restarted(e.Obs, etcd)
		e.Obs.PlannedStop = a.handOver.aboutToStop(e.Obs, etcd)
		if a.locked.Load() { // the core has stopped the removed etcd before the hand-over knew of it
			a.handOver.onHalted()
		}
		e.Obs.HandedOver = a.handOver.awaitsHalt(etcd)
		e.Obs.ArbiterDelay = a.lag()
		if a.cfg().AnnouncedStarts && a.cfg().Mode == daemon.Enforce {
			e.Obs.StartState = a.starts.state(etcd, a.poller.HasRead(etcd), time.Now())
		}
	}
	e.Stamp = failover.Stamp{Nonce: arbiter.NewNonce(), Now: time.Now().UnixMilli()}
	e.RecordID = arbiter.NewID()
	e.Random = rand.Uint32()
	e.FreshID = rand.Uint64() | 1
	next, actions := failover.Step(l.state, e)
	line := lineOf(l.state, e, next, actions)
	if l.stopping() && !inCriticalSection(next) { // nothing new is begun
		actions = nil
		line.Actions = []string{}
		line.Dropped = true
	}
	a.publishStep(l.state, e, next, line, etcd)
	a.publishStart(&l.state, &next)
	a.poller.SetForgotten(next.IsForgotten())
	l.calls.cancelObsolete(&l.state, &next, e)
	if needsRecordRead(&l.state, &next) {
		a.poller.RequestRecordRead()
	}
	if next.LastTakeover != l.state.LastTakeover {
		go a.outlastFormerLeader(l.actionCtx, time.Duration(l.state.PeerLost)*a.cfg().Tick)
	}
	l.state = next
	a.starts.afterStep(e, &l.state, time.Now())
	if canClosePrereadLog(&l.state) {
		a.closePrereadLog() // open files keep the space of segments that etcd removes
	}
	if e.Kind == failover.Tick {
		sameEtcd := etcd.Running && observe.ProcessID(etcd) == next.Obs.StartID
		calm := next.Downtime == 0 && !a.poller.InDoubt() // an idle agent sees the next outage late
		l.setIdle(next.Whole() && next.Obs.Contact && sameEtcd && calm)
	}
	if next.Whole() && next.Obs.Ineligible == failover.DataUnchecked {
		a.inspector.WakeRehearsal()
	}
	return actions
}

// setIdle hands the ticks to the poller's probes of the other member, or takes them back.
func (l *loop) setIdle(idle bool) {
	changed := l.agent.poller.SetIdle(idle)
	if !changed {
		return
	}
	a := l.agent
	a.activity.change(a.cfg().OnIdle, func() { a.activity.isLoopIdle = idle })
	if idle {
		l.timer.Stop()
	} else {
		l.setTimer()
	}
}

// dispatch runs each action in a goroutine of its own, which replies with one event.
func (l *loop) dispatch(actions []failover.Action) {
	state := l.state
	for _, act := range actions {
		l.inFlight++
		ctx := l.calls.contextFor(l.actionCtx, act, state.Phase)
		if rejoinIsMoving(&state) {
			ctx = connect.Ahead(ctx)
		}
		go func() { l.replies <- l.agent.executeInMode(ctx, act, state) }()
	}
}

// rejoinIsMoving says whether calls to the arbiter are about to follow each other at either member,
// so that their connections are opened ahead.
func rejoinIsMoving(s *failover.State) bool {
	comesBack := s.Phase == failover.Lost && s.Obs.PeerReachable && s.Why != failover.Drained
	return comesBack || s.Phase.Rejoins() && s.Why != failover.NotKeepingUp ||
		s.Why == failover.TokenPending || s.Purpose == failover.ForWhole
}

// awaitActionsAndUnlock waits for the actions in flight and releases the locks. A fence stays on
// the disk.
func (l *loop) awaitActionsAndUnlock() {
	end := time.After(shutdownGrace)
	for ; l.inFlight > 0; l.inFlight-- {
		select {
		case <-l.replies:
		case <-end:
			l.agent.log.Warn("operations are still in flight", zap.Int("count", l.inFlight))
			return
		}
	}
	l.agent.trySyncFence(nil)
	if err := l.agent.unlock(); err != nil {
		l.agent.log.Warn("the locks could not be released", zap.Error(err))
	}
}

// untilTick is the time to the next tick, at least half a tick. The poller polls at each multiple
// of a tick by the wall clock. The tick comes a quarter later, so that it has that poll's result.
func untilTick(now time.Time, tick time.Duration) time.Duration {
	wait := tick + tick/4 - time.Duration(now.UnixNano()%int64(tick))
	if wait < tick/2 {
		wait += tick
	}
	return wait
}

// inCriticalSection says whether etcd is, or is about to be, stopped by this agent: from the Stop
// until its Release is answered. A live claim counts too.
func inCriticalSection(s failover.State) bool {
	return s.Phase.WorksOnData() || s.Locked || s.SiteAction == failover.Restart
}

// canClosePrereadLog says whether etcd has a leader again, so that no stop follows, and the WAL
// that the action PrereadWAL has read can be closed. A loser that sees its former leader after a
// heal is fenced, and that stop needs the WAL.
func canClosePrereadLog(s *failover.State) bool {
	return !s.Live() && s.HasQuorum() && s.SiteAction == failover.NoAction &&
		s.Phase != failover.Fenced
}

// callCanceler cancels calls that are in the way, so that the long timeouts which a distant site
// needs do not delay a failover. It affects only the timing, and no decision (P20). Only the loop
// uses it.
type callCanceler struct {
	cancelMemberCall  context.CancelFunc // of the last site action that may wait for the other member
	cancelArbiterCall context.CancelFunc // of the last call to the arbiter
}

// recheckTimeout is for the read after the append. etcd starts whether that is answered or not.
const recheckTimeout = arbiterTimeout / 3

// contextFor returns the context for an action that begins in a phase.
func (c *callCanceler) contextFor(ctx context.Context, act failover.Action,
	p failover.Phase) context.Context {
	switch {
	case waitsForOther(act.Kind):
		cancelIfSet(c.cancelMemberCall) // the last call is answered; this frees its context
		ctx, c.cancelMemberCall = context.WithCancel(ctx)
	case act.Kind == failover.ReadRecord, act.Kind == failover.Swap:
		cancelIfSet(c.cancelArbiterCall)
		timeout := arbiterTimeout
		switch p {
		case failover.Rechecking:
			timeout = recheckTimeout
			fallthrough
		case failover.Leaderless, failover.Deciding, failover.Claiming:
			ctx = connect.Ahead(ctx) // the connections of a claim are opened while claim-after runs
		}
		ctx, c.cancelArbiterCall = context.WithTimeout(ctx, timeout)
	}
	return ctx
}

// cancelAll cancels the calls to the other member and to the arbiter.
func (c *callCanceler) cancelAll() {
	cancelIfSet(c.cancelMemberCall)
	cancelIfSet(c.cancelArbiterCall)
}

func waitsForOther(k failover.ActionKind) bool {
	switch k {
	case failover.ListMembers, failover.Compare, failover.WriteToken, failover.Sample,
		failover.TransferLeadership, failover.RemoveVoter, failover.UpdateURLs:
		return true
	}
	return false
}

func cancelIfSet(cancel context.CancelFunc) {
	if cancel != nil {
		cancel()
	}
}

// cancelObsolete is called after each step. It ends a call that is in the way of a claim or of a
// start check, and one of a rejoin once this member is a voter with a leader.
func (c *callCanceler) cancelObsolete(before, after *failover.State, e failover.Event) {
	ofRejoin := after.SiteAction == failover.ListMembers || after.SiteAction == failover.Compare
	inTheWay := e.Kind == failover.Tick && waitsForOther(before.SiteAction) && before.SiteBlocks(e)
	start := after.Start()
	mustStop := after.Obs.Running && !after.Locked && start.Lone && !start.Serves && !start.Permit
	if after.Phase.HasLeader() && ofRejoin || inTheWay || mustStop {
		cancelIfSet(c.cancelMemberCall)
	}
	if after.KeepsPairDown() {
		cancelIfSet(c.cancelArbiterCall)
	}
}

// needsRecordRead says whether to read the record at the tick after a step. A survivor confirms its
// claim (P10) after a read, and the other member waits for that.
func needsRecordRead(before, after *failover.State) bool {
	alone := after.Phase == failover.Alone
	waited := before.Phase != failover.Alone || before.SiteAction == failover.ListMembers
	return alone && waited && after.SiteAction == failover.NoAction
}
