package agent

import (
	"context"
	"time"

	"go.uber.org/zap"

	"twok/arbiter"
	"twok/internal/daemon"
	"twok/internal/pair/agentreport"
	"twok/internal/pair/failover"
	"twok/internal/pair/preference"
)

// weightInterval is how often the leader's agent reads the other agent's weight.
const weightInterval = time.Second

// weighing outlasts a reload, which is how a weight changes. Only followWeights uses it.
type weighing struct {
	began time.Time // of the clock of package preference
	state preference.State
}

// followWeights gives the leadership to the other member when package preference says so (P32).
func (a *Agent) followWeights(ctx context.Context) {
	for daemon.Sleep(ctx, weightInterval) {
		obs, other := a.observeWeights(ctx)
		if ctx.Err() != nil {
			return // a read that a reload has cut short says nothing about the pair
		}
		var transfer bool
		a.weighing.state, transfer = preference.Step(a.weighing.state, obs)
		if !transfer {
			continue
		}
		call, cancel := context.WithTimeout(ctx, 5*a.cfg().Election)
		_, err := a.cfg().client.MoveLeader(call, other)
		cancel()
		log := a.log.With(zap.Int("weight", obs.Weight), zap.Int("other_weight", obs.OtherWeight))
		if err != nil {
			log.Warn("the leadership could not be transferred to the preferred member", zap.Error(err))
		} else {
			log.Info("transferred the leadership to the preferred member")
		}
	}
}

// observeWeights also returns the other member's ID. It asks etcd only while this member leads.
func (a *Agent) observeWeights(ctx context.Context) (obs preference.Observation, other uint64) {
	cfg := a.cfg()
	obs = preference.Observation{Now: time.Since(a.weighing.began), ReturnAfter: cfg.ReturnAfter,
		Weight: cfg.Weight}
	st := a.Status()
	if !st.Armed || st.Role != failover.Leading.String() || len(st.Others) != 1 {
		return obs, 0
	}
	ctx, cancel := context.WithTimeout(ctx, weightInterval)
	defer cancel()
	report, found, err := agentreport.ReadLocal(ctx, cfg.client, st.Others[0].ID)
	if err == nil {
		other, err = arbiter.ParseID(st.Others[0].ID)
	}
	if err != nil {
		a.log.Debug("the other member's weight is not known", zap.Error(err))
		return obs, 0
	}
	obs.Leads = found && report.Armed
	obs.OtherWeight = report.Weight
	a.poller.mu.Lock()
	obs.MixedVersions = a.poller.obs.PeerVersion != 0 &&
		a.poller.obs.PeerVersion != a.poller.obs.Version
	a.poller.mu.Unlock()
	return obs, other
}
