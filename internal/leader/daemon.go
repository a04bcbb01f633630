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
var beforeMove = failpoint.Declare("leader/move")

// Daemon is `twok leader`: it polls the members, and asks for the leadership when that helps.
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

	// Permission and weight are tried until they succeed, each listEach.
	triedAt    time.Time
	permitted  bool
	denial     error
	publishErr error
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
	s.triedAt = time.Time{}
	ctx, cancel := context.WithCancel(ctx)
	defer func() {
		cancel()
		err = errors.Join(err, s.poller.close())
	}()
	s.log.Info("watching the leader", zap.String("mode", string(s.cfg.Mode)),
		zap.String("client-url", s.cfg.ClientURL), zap.Int("weight", s.cfg.Weight))
	for d := (Decision{}); ; {
		d = s.round(ctx, questions{d.Probe, d.Metrics})
		select {
		case <-ctx.Done():
			return nil
		case <-s.reloaded:
			return nil
		case <-time.After(d.Again):
		}
	}
}

// round polls, decides and acts.
func (s *Daemon) round(ctx context.Context, q questions) (d Decision) {
	if s.cfg.Mode == daemon.Off {
		d = Decision{Reason: ModeOff, Detail: "nothing is polled", Again: listEach}
		s.publish(Look{}, d)
		return d
	}
	l, err := s.poller.poll(ctx, q, false)
	if ctx.Err() != nil {
		return d
	} else if err != nil {
		s.log.Warn("a connection was not closed", zap.Error(err))
	}
	l.At = time.Since(s.began)
	s.state, d = Step(s.state, l, s.cfg.Settings)
	if d.Move() {
		s.move(ctx, l, d)
		d.Again = soon
	} else if l.Self.Leader != 0 && !l.Self.Learner && d.Reason != Holding {
		s.prepare(ctx, l)
	}
	s.publish(l, d)
	return d
}

// move asks for the lead. The time for the call runs from the poll, so a process that was frozen
// meanwhile does not act on what it saw before.
func (s *Daemon) move(ctx context.Context, l Look, d Decision) {
	leader := s.poller.others[d.Leader]
	ctx, cancel := context.WithDeadline(ctx, s.began.Add(l.At+leader.moveTimeout()))
	defer cancel()
	err := failpoint.Hit(beforeMove)
	// A leader that has answered late is being asked again already.
	if s.poller.collect([]*remote{leader}); err == nil {
		err = leader.moveLeader(ctx, l.Self.ID)
	}
	now := time.Since(s.began)
	log := s.log.With(zap.Stringer("from", l.member(d.Leader)), zap.Stringer("to", l.Self),
		zap.String("reason", string(d.Reason)), zap.String("detail", d.Detail))
	outcome := Failed
	switch {
	case err == nil:
		outcome = Moved
		log.Info("took the lead", zap.Duration("took", now-l.At))
	case errors.Is(err, rpctypes.ErrNotLeader):
		outcome = Overtaken
		log.Info("the lead had moved already")
	default:
		s.permitted = false
		log.Error("the request for the lead has failed", zap.Error(err))
	}
	s.state = s.state.Asked(d, outcome, now, s.cfg.Settings)
	s.metrics.moves.WithLabelValues(string(d.Reason), string(outcome)).Inc()
}

// prepare finds out before a cut whether a move would be permitted, and publishes the weight.
func (s *Daemon) prepare(ctx context.Context, l Look) {
	p := s.poller
	unpublished := !s.cfg.Observe && p.list != nil && p.weights.of(l.Self.ID) != s.cfg.Weight
	if !unpublished {
		s.publishErr = nil
	}
	if s.permitted && !unpublished || time.Since(s.triedAt) < listEach {
		return
	}
	s.triedAt = time.Now()
	if !s.permitted {
		err := p.self.mayMove(ctx)
		if s.permitted = err == nil; err == nil || denied(err) {
			s.denial = err
		}
	}
	if unpublished {
		read := p.weights
		s.publishErr = p.self.writeWeights(ctx, read.with(l.Self.ID, s.cfg.Weight, p.list))
		if p.refresh(ctx); p.weights.revision != read.revision {
			s.triedAt = time.Time{} // another member may have written first
		}
	}
}

// publish shows a decision in /health, and in the log if it is news.
func (s *Daemon) publish(l Look, d Decision) {
	st := s.poller.describe(l, d)
	if s.denial != nil {
		st.Ready = false
		st.Problems = append(st.Problems, "a move would be refused: "+s.denial.Error()+"; "+
			NoAccess.Remedy())
	}
	if s.publishErr != nil {
		st.Problems = append(st.Problems, s.publishErr.Error())
	}
	last := s.status.Swap(st)
	if d.Move() || st.Reason == last.Reason && st.Detail == last.Detail && st.Ready == last.Ready &&
		len(st.Problems) == len(last.Problems) {
		return
	}
	level, fields := zap.InfoLevel, []zap.Field{
		zap.String("reason", string(st.Reason)), zap.String("detail", st.Detail),
	}
	if st.Remedy != "" {
		level, fields = zap.WarnLevel, append(fields, zap.String("remedy", st.Remedy))
	}
	if len(st.Problems) > 0 {
		level, fields = zap.WarnLevel, append(fields, zap.Strings("problems", st.Problems))
	}
	s.log.Log(level, "no move", fields...)
}
