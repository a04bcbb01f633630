package leader

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.uber.org/zap"

	"twok/internal/daemon"
	etcdapi "twok/internal/etcd/api"
	etcdsettings "twok/internal/etcd/settings"
	"twok/internal/failpoint"
)

// beforeTransfer is the failpoint between the decision and the call.
var beforeTransfer = failpoint.Declare("leader/move")

// Daemon is `twok leader`: it polls the members, and requests a leadership transfer when that
// helps.
type Daemon struct {
	log     *zap.Logger
	began   time.Time
	metrics *metrics
	etcd    etcdsettings.Optional
	status  atomic.Pointer[Status]

	next     atomic.Pointer[Config] // for the loop to take before its next poll
	reloaded chan struct{}          // of size one: next has changed

	// All below belongs to the goroutine of Run.
	cfg    *Config
	poller *poller
	state  State // it outlasts a reload, so that no cooldown ends early

	// The permission is checked and the weight is published ahead of any transfer. Both are tried each
	// listInterval until they succeed.
	triedAt   time.Time
	permitted bool  // etcd has accepted a call that needs the same role as a transfer
	denial    error // etcd's refusal of that call; it makes the daemon not ready
	weightErr error // of the last write of the weight
}

// NewDaemon checks the settings.
func NewDaemon(ctx context.Context, cfg Config, log *zap.Logger) (*Daemon, error) {
	d := &Daemon{log: log, began: time.Now(), metrics: newMetrics(), reloaded: make(chan struct{}, 1)}
	d.status.Store(&Status{Reason: Starting, Detail: "the first poll has not finished yet",
		Members: []MemberStatus{}, Problems: []string{}, at: d.began})
	return d, d.Reload(ctx, cfg)
}

// AwaitChange returns when the local etcd has appeared, or has started with other settings.
func (d *Daemon) AwaitChange(ctx context.Context) { d.etcd.Await(ctx) }

// Reload completes the settings from those of the local etcd. They count from the next poll on.
func (d *Daemon) Reload(ctx context.Context, cfg Config) error {
	inherited, _ := d.etcd.Resolve(ctx, cfg.Given) // the given settings may be enough
	cfg, err := cfg.complete(inherited, d.log)
	if err != nil {
		return err
	}
	inherited.Log(d.log)
	for _, p := range inherited.Problems {
		d.log.Warn(p.What, zap.String("remedy", p.Remedy))
	}
	d.next.Store(&cfg)
	select {
	case d.reloaded <- struct{}{}:
	default:
	}
	return nil
}

// Run polls until ctx ends.
func (d *Daemon) Run(ctx context.Context) error {
	for ctx.Err() == nil {
		if err := d.pollUntilReload(ctx); err != nil {
			return err
		}
	}
	return nil
}

// pollUntilReload has its own connections, because a reload may change how they are made.
func (d *Daemon) pollUntilReload(ctx context.Context) (err error) {
	select {
	case <-d.reloaded: // what it announces is taken now
	default:
	}
	d.cfg = d.next.Load()
	d.poller = newPoller(d.cfg)
	d.permitted = false // the credentials may be others
	d.denial = nil
	d.weightErr = nil
	d.triedAt = time.Time{}
	ctx, cancel := context.WithCancel(ctx)
	defer func() {
		cancel()
		err = errors.Join(err, d.poller.close())
	}()
	d.log.Info("watching the leader", zap.String("mode", string(d.cfg.Mode)),
		zap.String("client-url", d.cfg.ClientURL), zap.Int("weight", d.cfg.Weight))
	var last Decision // it says when the next poll is due, and what that has to find out
	for {
		last = d.round(ctx, pollOptions{probe: last.Probe, metrics: last.Metrics})
		select {
		case <-ctx.Done():
			return nil
		case <-d.reloaded:
			return nil
		case <-time.After(last.NextPoll):
		}
	}
}

// round polls, decides and acts.
func (d *Daemon) round(ctx context.Context, opts pollOptions) (decision Decision) {
	if d.cfg.Mode == daemon.Off {
		decision = Decision{Reason: ModeOff, Detail: "nothing is polled", NextPoll: listInterval}
		d.updateStatus(Observation{}, decision)
		return decision
	}
	const awaitAll = false // a member that is down must not delay every poll
	obs, err := d.poller.poll(ctx, opts, awaitAll)
	if ctx.Err() != nil {
		return decision
	} else if err != nil {
		d.log.Warn("a connection was not closed", zap.Error(err))
	}
	obs.Now = time.Since(d.began)
	d.state, decision = Step(d.state, obs, d.cfg.DecisionSettings)
	if decision.Transfer() {
		d.transfer(ctx, obs, decision)
		decision.NextPoll = minPollInterval
	} else if obs.Self.Leader != 0 && !obs.Self.Learner && decision.Reason != Holding {
		d.prepareForTransfer(ctx, obs)
	}
	d.updateStatus(obs, decision)
	return decision
}

// transfer asks the leader to transfer the leadership to the local member. The deadline runs from
// the poll, so a process that was frozen meanwhile does not act on an old observation.
func (d *Daemon) transfer(ctx context.Context, obs Observation, decision Decision) {
	leader := d.poller.others[decision.Leader]
	ctx, cancel := context.WithDeadline(ctx, d.began.Add(obs.Now+leader.transferTimeout()))
	defer cancel()
	err := failpoint.Hit(beforeTransfer)
	// A leader that has answered late is being polled again already.
	d.poller.collectPolls([]*remote{leader})
	if err == nil {
		err = leader.moveLeader(ctx, obs.Self.ID)
	}
	now := time.Since(d.began)
	log := d.log.With(zap.Stringer("from", obs.member(decision.Leader)), zap.Stringer("to", obs.Self),
		zap.String("reason", string(decision.Reason)), zap.String("detail", decision.Detail))
	outcome := Failed
	switch {
	case err == nil:
		outcome = Transferred
		log.Info("the leadership was transferred", zap.Duration("took", now-obs.Now))
	case etcdapi.Says(err, rpctypes.ErrNotLeader):
		outcome = Overtaken
		log.Info("the leader had changed already")
	default:
		d.permitted = false
		log.Error("the leadership transfer failed", zap.Error(err))
	}
	d.state = d.state.AfterTransfer(decision, outcome, now, d.cfg.DecisionSettings)
	d.metrics.transfers.WithLabelValues(string(decision.Reason), string(outcome)).Inc()
}

// prepareForTransfer checks the permission and publishes the weight, while there is no partition.
// It tries each listInterval until both have succeeded.
func (d *Daemon) prepareForTransfer(ctx context.Context, obs Observation) {
	p := d.poller
	unpublished := !d.cfg.Observe && p.list != nil && p.weights.of(obs.Self.ID) != d.cfg.Weight
	if !unpublished {
		d.weightErr = nil
	}
	if d.permitted && !unpublished || time.Since(d.triedAt) < listInterval {
		return
	}
	d.triedAt = time.Now()
	if !d.permitted {
		d.checkPermission(ctx)
	}
	if unpublished {
		d.publishWeight(ctx, obs.Self.ID)
	}
}

// checkPermission finds out whether etcd would permit a transfer.
func (d *Daemon) checkPermission(ctx context.Context) {
	err := d.poller.self.mayTransfer(ctx)
	d.permitted = err == nil
	if err == nil || etcdapi.Denied(err) {
		d.denial = err
	}
}

// publishWeight writes the weight of the local member, whose ID is self, into WeightsKey.
func (d *Daemon) publishWeight(ctx context.Context, self uint64) {
	p := d.poller
	read := p.weights
	d.weightErr = p.self.writeWeights(ctx, read.with(self, d.cfg.Weight, p.list))
	p.refresh(ctx)
	if p.weights.revision != read.revision {
		d.triedAt = time.Time{} // another member may have written first
	}
}

// updateStatus shows a decision in /health, and logs it if it has changed.
func (d *Daemon) updateStatus(obs Observation, decision Decision) {
	st := d.poller.describe(obs, decision)
	if d.denial != nil {
		st.Ready = false
		st.Problems = append(st.Problems, "a transfer would be refused: "+d.denial.Error()+"; "+
			NoAccess.Remedy())
	}
	if d.weightErr != nil {
		st.Problems = append(st.Problems, d.weightErr.Error())
	}
	last := d.status.Swap(st)
	unchanged := st.Reason == last.Reason && st.Detail == last.Detail && st.Ready == last.Ready &&
		len(st.Problems) == len(last.Problems)
	if decision.Transfer() || unchanged {
		return
	}
	level := zap.InfoLevel
	fields := []zap.Field{
		zap.String("reason", string(st.Reason)), zap.String("detail", st.Detail),
	}
	if st.Remedy != "" {
		level = zap.WarnLevel
		fields = append(fields, zap.String("remedy", st.Remedy))
	}
	if len(st.Problems) > 0 {
		level = zap.WarnLevel
		fields = append(fields, zap.Strings("problems", st.Problems))
	}
	d.log.Log(level, "no transfer", fields...)
}
