package agent

import (
	"cmp"
	"context"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"twok/internal/clock"
	"twok/internal/daemon"
	etcdapi "twok/internal/etcd/api"
	etcdprocess "twok/internal/etcd/process"
	"twok/internal/pair/failover"
	"twok/internal/pair/maintain"
	"twok/internal/pair/observe"
	"twok/internal/pair/preflight"
)

// handOverState is what an agent knows about its member's planned stop (P24).
type handOverState struct {
	// stopping says that the agent was asked to stop, so a supervised etcd is not wanted again.
	stopping atomic.Bool
	// lastVoterStart is the last etcd process that voted, as Obs.StartID. Any other process is a
	// restart after the hand-over. Only the loop uses it.
	lastVoterStart uint32
	announced      plannedStop
	// removed is the etcd that its hand-over has removed, until the core has had it stopped.
	removed atomic.Pointer[removedEtcd]
}

type removedEtcd struct {
	process etcdprocess.StartID
	halted  chan struct{}
}

// awaitsHalt is the value of Obs.HandedOver. A supervisor may have started the removed etcd again.
func (h *handOverState) awaitsHalt(etcd etcdprocess.Process) bool {
	r := h.removed.Load()
	if r != nil && r.process != etcd.StartID && etcd.Mode == etcdprocess.ModeSignal {
		h.onHalted() // it has exited by itself, and somebody wants the next one
		return false
	}
	return r != nil
}

// onHalted ends the wait of a hand-over, if there is one.
func (h *handOverState) onHalted() {
	if r := h.removed.Swap(nil); r != nil {
		close(r.halted)
	}
}

// aboutToStop is stopPlanned for the loop, which calls it at each tick.
func (h *handOverState) aboutToStop(o failover.Obs, etcd etcdprocess.Process) bool {
	return h.announced.observe(o.Etcd, etcd, time.Now()) || h.stopPlanned(etcd)
}

// stopPlanned says whether etcd is about to be stopped, by its manager or with the agent.
func (h *handOverState) stopPlanned(etcd etcdprocess.Process) bool {
	return h.announced.covers(etcd, time.Now()) ||
		etcd.Mode == etcdprocess.ModeSupervise && h.stopping.Load()
}

// restarted says whether somebody wants etcd to run again after a hand-over. A supervising agent
// wants that unless it is stopping. Otherwise a new etcd process shows it.
func (h *handOverState) restarted(o failover.Obs, etcd etcdprocess.Process) bool {
	if o.Etcd == failover.EtcdHasLeader && !o.Learner {
		h.lastVoterStart = o.StartID
	}
	if etcd.Mode == etcdprocess.ModeSupervise {
		return !h.stopping.Load()
	}
	return etcd.Running && observe.ProcessID(etcd) != h.lastVoterStart
}

// awaitStop returns when the loop is to stop: after ctx has ended and, if it is to, the member has
// handed over. The loop goes on meanwhile, to finish a drain that this member has claimed.
func (a *Agent) awaitStop(ctx, lifetime context.Context) {
	supervises := a.cfg().Etcd.Process().Mode == etcdprocess.ModeSupervise
	if a.cfg().HandOver && !supervises {
		a.log.Info("in signal mode, stopping the agent does not hand over: twok hand-over does that " +
			"when etcd's unit or pod stops")
	}
	select {
	case <-lifetime.Done():
		return
	case <-ctx.Done():
	}
	a.handOver.stopping.Store(true)
	if !a.cfg().HandOver || !supervises {
		return
	}
	began := time.Now()
	var outcome maintain.Outcome
	err := a.mayHandOver(lifetime)
	if err == nil {
		outcome, err = a.runHandOver(lifetime, maintain.HandOverTimeout, maintain.HandOverCallTimeout)
	}
	switch {
	case err != nil:
		a.log.Warn("stopping without a hand-over", zap.String("error", maintain.Why(err)))
	case outcome.End != maintain.Done:
		a.log.Warn("stopping without a hand-over", zap.Stringer("error", outcome))
	default:
		a.log.Info("handed over: the other member leads alone", zap.Duration("took", time.Since(began)))
	}
}

// mayHandOver collects what maintain.CouldRejoin evaluates. It repeats the checks now, because
// an upgrade replaces programs and settings just before the restart.
func (a *Agent) mayHandOver(ctx context.Context) error {
	if !a.cfg().Etcd.Process().Running {
		return maintain.ErrNoProcess
	}
	if a.awaitSnapshot(ctx) {
		return maintain.Leaver{Reason: failover.SnapshotDue.String()}.CouldRejoin()
	}
	// A pair that has just become whole is armed within a moment.
	pending := func() bool {
		why := a.Status().Why()
		return why == failover.TokenPending || why == failover.DataUnchecked ||
			why == failover.SnapshotDue
	}
	for end := time.Now().Add(time.Second); pending() && time.Now().Before(end); {
		clock.Sleep(ctx, a.cfg().Tick)
	}
	st := a.Status()
	// The other member removes this one by consensus. That needs no note of its agent (P34), and this
	// member's own data need not allow a claim (P35).
	ownData := st.facts.byRehearsal && st.Why() == st.facts.why
	claimOnly := a.cfg().Mode == daemon.Enforce && (ownData || st.Why() == failover.VoteUnsure)
	m := maintain.Leaver{Armed: st.Armed || st.Whole && claimOnly, Reason: st.Reason}
	calls := make(chan error, 1)
	if m.Armed {
		go func() { calls <- a.tryRejoinCalls(ctx) }()
	}
	if m.Armed || st.Why() == failover.Barred { // the check then has the remedy
		facts := a.inspector.InspectAgain(ctx)
		m.Checks = preflight.RejoinObstacle(preflight.Run(facts))
		m.NextEtcd = etcdapi.Minor(cmp.Or(facts.Process.Next.Version, facts.Process.Version))
	}
	if m.Armed {
		m.OtherEtcd = a.poller.Observation().PeerVersion
		m.Calls = <-calls
	}
	return m.CouldRejoin()
}

// runHandOver has the other member remove this one, and waits until the core has had etcd
// stopped, so that its clients move.
func (a *Agent) runHandOver(ctx context.Context,
	wait, timeout time.Duration) (maintain.Outcome, error) {
	order := maintain.Drain{Register: a.cfg().Arbiter, Dialer: a.cfg().Dialer,
		Endpoints: []string{a.cfg().ClientURL}, Timeout: timeout, Wait: wait,
		OnStep: func(step string) { a.log.Info(step) }}
	process := a.cfg().Etcd.Process().StartID
	out, err := order.HandOver(ctx)
	if err != nil || out.End != maintain.Done {
		return out, err
	}
	a.poller.RequestRecordRead() // the next start must find that the agent knows of the removal
	removed := &removedEtcd{process: process, halted: make(chan struct{})}
	a.handOver.removed.Store(removed)
	defer a.handOver.removed.CompareAndSwap(removed, nil)
	a.poller.TickNow()
	select {
	case <-removed.halted:
	case <-ctx.Done():
	case <-time.After(stopTimeout):
		a.log.Warn("the removed etcd was not stopped in time")
	}
	return out, nil
}
