package placement

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.uber.org/zap"

	"twok/internal/agent"
	"twok/internal/daemon"
	"twok/internal/failpoint"
)

// The failpoint between the decision and the call.
var beforeMove = failpoint.Declare("leader/move")

// Runner holds what outlasts a change of the settings: the state and the counters.
type Runner struct {
	log     *zap.Logger
	began   time.Time
	state   State // the running service's
	metrics *metrics
	status  atomic.Pointer[Status]
}

// NewRunner makes a runner that has seen nothing.
func NewRunner(log *zap.Logger) *Runner {
	r := &Runner{log: log, began: time.Now()}
	r.status.Store(&Status{Reason: Starting, Detail: "the first poll has not finished yet",
		Members: []MemberStatus{}, Problems: []string{}, at: r.began})
	r.metrics = newMetrics(r.status.Load)
	return r
}

// Service polls and moves under one set of settings. It is a daemon.Service.
type Service struct {
	daemon.Health
	*Runner
	cfg     Config
	poller  *poller
	yield   chan struct{}
	refused atomic.Pointer[string]

	// Permission and weight are tried until they succeed, each listEach.
	triedAt    time.Time
	permitted  bool
	denial     error
	publishErr error
}

// Service checks the settings. Only one service of a runner may run at a time.
func (r *Runner) Service(cfg Config) (*Service, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	cfg.Observe = cfg.Mode != agent.Enforce
	s := &Service{Runner: r, cfg: cfg, yield: make(chan struct{}, 1)}
	s.poller, s.Health = newPoller(&s.cfg), s.health()
	return s, nil
}

// Yield makes Run return before its next poll.
func (s *Service) Yield() {
	select {
	case s.yield <- struct{}{}:
	default:
	}
}

// Refused shows in /health why changed settings are not used.
func (s *Service) Refused(why string) { s.refused.Store(&why) }

// Run polls until ctx ends or Yield is called.
func (s *Service) Run(ctx context.Context) (err error) {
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
		case <-s.yield:
			return nil
		case <-time.After(d.Again):
		}
	}
}

// round polls, decides and acts.
func (s *Service) round(ctx context.Context, q questions) (d Decision) {
	if s.cfg.Mode == agent.Off {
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
func (s *Service) move(ctx context.Context, l Look, d Decision) {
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
func (s *Service) prepare(ctx context.Context, l Look) {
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
func (s *Service) publish(l Look, d Decision) {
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
