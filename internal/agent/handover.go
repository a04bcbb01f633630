package agent

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"twok/internal/etcdproc"
	"twok/internal/failover"
	"twok/internal/maintain"
)

// handOver is what an agent knows about its member's planned stop (P24).
type handOver struct {
	stopping atomic.Bool // the agent was asked to stop
	voter    uint32      // the last etcd process that voted, as Obs.Start; only the loop uses it
}

// restarted says whether somebody wants etcd to run again after a hand-over. A supervising agent
// wants that unless it is stopping. Otherwise a new etcd process shows it.
func (h *handOver) restarted(o failover.Obs, etcd etcdproc.Process) bool {
	if o.Etcd == failover.EtcdLed && !o.Learner {
		h.voter = o.Start
	}
	if etcd.Mode == etcdproc.ModeSupervise {
		return !h.stopping.Load()
	}
	return etcd.Running && ProcessID(etcd) != h.voter
}

// awaitStop returns when the loop is to stop: after ctx has ended and, if it is to, the member has
// handed over. The loop goes on meanwhile, so a site that is lost just now is still survived.
func (a *Agent) awaitStop(ctx, life context.Context) {
	supervises := a.cfg.Etcd.Process().Mode == etcdproc.ModeSupervise
	if a.cfg.HandOver && !supervises {
		a.log.Info("--on-stop has no effect in signal mode: " +
			"twok hand-over, run when etcd's unit or pod stops, hands over")
	}
	select {
	case <-life.Done():
		return
	case <-ctx.Done():
	}
	a.handOver.stopping.Store(true)
	if !a.cfg.HandOver || !supervises {
		return
	}
	began := time.Now()
	if err := a.leave(life); err != nil {
		a.log.Warn("stopping without a hand-over", zap.String("error", maintain.Why(err)))
		return
	}
	a.log.Info("handed over: the other member leads alone", zap.Duration("took", time.Since(began)))
}

// leave has the other member remove this one, and then stops etcd so that its clients move.
func (a *Agent) leave(ctx context.Context) error {
	// A pair that has just become whole is armed within a moment.
	for end := time.Now().Add(time.Second); !a.Status().Armed; {
		st := a.Status()
		if st.Reason != failover.TokenPending.String() || time.Now().After(end) {
			return fmt.Errorf("this member is not armed: %s", st.Reason)
		}
		sleep(ctx, a.cfg.Tick)
	}
	order := maintain.Drain{Register: a.cfg.Arbiter, Dialer: a.dialer,
		Endpoints: []string{a.cfg.ClientURL}, Timeout: maintain.HandOverCall,
		Wait: maintain.HandOverWithin, Say: func(step string) { a.log.Info(step) }}
	out, err := order.HandOver(ctx)
	if err != nil {
		return err
	}
	if out.End != maintain.Done {
		return errors.New(out.String())
	}
	ctx, cancel := context.WithTimeout(ctx, stopDeadline)
	defer cancel()
	if err := a.cfg.Etcd.Stop(ctx); err != nil {
		a.log.Warn("the removed etcd did not stop", zap.Error(err))
	}
	return nil
}
