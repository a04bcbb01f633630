package leader

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.uber.org/zap"

	"twok/internal/daemon"
	etcdsettings "twok/internal/etcd/settings"
	"twok/internal/failpoint"
)

// The failpoint between the decision and the call.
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
	triedAt    time.Time
	permitted  bool  // etcd has accepted a call that needs the same role as a transfer
	denial     error // etcd's refusal of that call; it makes the daemon not ready
	publishErr error // of the last write of the weight
}

// NewDaemon checks the settings.
func NewDaemon(ctx context.Context, cfg Config, log *zap.Logger) (*Daemon, error) {
	s := &Daemon{log: log, began: time.Now(), metrics: newMetrics(), reloaded: make(chan struct{}, 1)}
	s.status.Store(&Status{Reason: Starting, Detail: "the first poll has not finished yet",
		Members: []MemberStatus{}, Problems: []string{}, at: s.began})
	return s, s.Reload(ctx, cfg)
}

// AwaitChange returns when the local etcd has appeared, or has started with other settings.
func (s *Daemon) AwaitChange(ctx context.Context) { s.etcd.Await(ctx) }

// Reload completes the settings from those of the local etcd. They count from the next poll on.
func (s *Daemon) Reload(ctx context.Context, given Config) error {
	taken, _ := s.etcd.Resolve(ctx, given.Given) // the given settings may be enough
	cfg, err := given.complete(taken, s.log)
	if err != nil {
		return err
	}
	taken.Log(s.log)
	for _, p := range taken.Problems {
		s.log.Warn(p.What, zap.String("remedy", p.Remedy))
	}
	s.next.Store(&cfg)
	select {
	case s.reloaded <- struct{}{}:
	default:
	}
	return nil
}

// Run polls until ctx ends.
func (s *Daemon) Run(ctx context.Context) error {
	for ctx.Err() == nil {
		if err := s.pollUntilReload(ctx); err != nil {
			return err
		}
	}
	return nil
}

// pollUntilReload has its own connections, because a reload may change how they are made.
func (s *Daemon) pollUntilReload(ctx context.Context) (err error) {
	select {
	case <-s.reloaded: // what it announces is taken now
	default:
	}
	s.cfg = s.next.Load()
	s.poller = newPoller(s.cfg)
	s.permitted = false // the credentials may be others
	s.denial = nil
	s.publishErr = nil
	s.triedAt = time.Time{}
	ctx, cancel := context.WithCancel(ctx)
	defer func() {
		cancel()
		err = errors.Join(err, s.poller.close())
	}()
	s.log.Info("watching the leader", zap.String("mode", string(s.cfg.Mode)),
		zap.String("client-url", s.cfg.ClientURL), zap.Int("weight", s.cfg.Weight))
	for d := (Decision{}); ; {
		d = s.round(ctx, pollOptions{d.Probe, d.Metrics})
		select {
		case <-ctx.Done():
			return nil
		case <-s.reloaded:
			return nil
		case <-time.After(d.NextPoll):
		}
	}
}

// round polls, decides and acts.
func (s *Daemon) round(ctx context.Context, opts pollOptions) (d Decision) {
	if s.cfg.Mode == daemon.Off {
		d = Decision{Reason: ModeOff, Detail: "nothing is polled", NextPoll: listInterval}
		s.publish(Observation{}, d)
		return d
	}
	obs, err := s.poller.poll(ctx, opts, false)
	if ctx.Err() != nil {
		return d
	} else if err != nil {
		s.log.Warn("a connection was not closed", zap.Error(err))
	}
	obs.Now = time.Since(s.began)
	s.state, d = Step(s.state, obs, s.cfg.DecisionSettings)
	if d.Transfer() {
		s.transfer(ctx, obs, d)
		d.NextPoll = minPollInterval
	} else if obs.Self.Leader != 0 && !obs.Self.Learner && d.Reason != Holding {
		s.prepare(ctx, obs)
	}
	s.publish(obs, d)
	return d
}

// transfer asks the leader to transfer the leadership to the local member. The deadline runs from
// the poll, so a process that was frozen meanwhile does not act on an old observation.
func (s *Daemon) transfer(ctx context.Context, obs Observation, d Decision) {
	leader := s.poller.others[d.Leader]
	ctx, cancel := context.WithDeadline(ctx, s.began.Add(obs.Now+leader.transferTimeout()))
	defer cancel()
	err := failpoint.Hit(beforeTransfer)
	// A leader that has answered late is being polled again already.
	s.poller.collect([]*remote{leader})
	if err == nil {
		err = leader.moveLeader(ctx, obs.Self.ID)
	}
	now := time.Since(s.began)
	log := s.log.With(zap.Stringer("from", obs.member(d.Leader)), zap.Stringer("to", obs.Self),
		zap.String("reason", string(d.Reason)), zap.String("detail", d.Detail))
	outcome := Failed
	switch {
	case err == nil:
		outcome = Transferred
		log.Info("the leadership was transferred", zap.Duration("took", now-obs.Now))
	case errors.Is(err, rpctypes.ErrNotLeader):
		outcome = Overtaken
		log.Info("the leader had changed already")
	default:
		s.permitted = false
		log.Error("the leadership transfer has failed", zap.Error(err))
	}
	s.state = s.state.AfterTransfer(d, outcome, now, s.cfg.DecisionSettings)
	s.metrics.transfers.WithLabelValues(string(d.Reason), string(outcome)).Inc()
}

// prepare finds out before a partition whether a transfer would be permitted, and publishes the
// weight.
func (s *Daemon) prepare(ctx context.Context, obs Observation) {
	p := s.poller
	unpublished := !s.cfg.Observe && p.list != nil && p.weights.of(obs.Self.ID) != s.cfg.Weight
	if !unpublished {
		s.publishErr = nil
	}
	if s.permitted && !unpublished || time.Since(s.triedAt) < listInterval {
		return
	}
	s.triedAt = time.Now()
	if !s.permitted {
		err := p.self.mayTransfer(ctx)
		s.permitted = err == nil
		if err == nil || denied(err) {
			s.denial = err
		}
	}
	if unpublished {
		read := p.weights
		s.publishErr = p.self.writeWeights(ctx, read.with(obs.Self.ID, s.cfg.Weight, p.list))
		p.refresh(ctx)
		if p.weights.revision != read.revision {
			s.triedAt = time.Time{} // another member may have written first
		}
	}
}

// publish shows a decision in /health, and logs it if it has changed.
func (s *Daemon) publish(obs Observation, d Decision) {
	st := s.poller.describe(obs, d)
	if s.denial != nil {
		st.Ready = false
		st.Problems = append(st.Problems, "a transfer would be refused: "+s.denial.Error()+"; "+
			NoAccess.Remedy())
	}
	if s.publishErr != nil {
		st.Problems = append(st.Problems, s.publishErr.Error())
	}
	last := s.status.Swap(st)
	unchanged := st.Reason == last.Reason && st.Detail == last.Detail && st.Ready == last.Ready &&
		len(st.Problems) == len(last.Problems)
	if d.Transfer() || unchanged {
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
	s.log.Log(level, "no transfer", fields...)
}
