package agent

import (
	"context"
	"errors"
	"time"

	"go.uber.org/zap"

	"twok/arbiter"
	"twok/internal/daemon"
	"twok/internal/pair/failover"
	"twok/internal/pair/probe"
	"twok/internal/pair/stores"
)

// Pauses between two probes that did not pass.
const (
	probeRetryInterval    = 2 * time.Second
	maxProbeRetryInterval = time.Minute
)

// ScratchSuffix is appended to the record's name to name the probe's register. Each member has its
// own, so that two probes do not disturb each other. A member that came back under a new ID keeps
// the name under which it passed before, unless the store forbids that name.
func ScratchSuffix(member uint64) string { return ".probe." + arbiter.KnownID(member) }

// storeAtStart trusts a store that passed before, under the same name, until it fails. An agent
// that is restarted while its pair has no leader must not wait for a probe.
func (a *Agent) storeAtStart() failover.StoreState {
	if a.stateFile.probedArbiter() == a.cfg().ArbiterName {
		return failover.StoreTrusted
	}
	return failover.StoreUntested
}

// probeStore probes the arbiter's store until it passes (A1). The core does not arm before that.
func (a *Agent) probeStore(ctx context.Context) {
	wait := probeRetryInterval
	warned := false
	var forbiddenID uint64 // the earlier ID whose name the store has just forbidden
	for {
		member, cluster := a.poller.identity()
		if member == 0 || cluster == 0 { // a new member: it gets its ID when etcd starts
			if !daemon.Sleep(ctx, a.cfg().Tick) {
				return
			}
			continue
		}
		if host := a.sharedHost(); host != "" && !warned {
			warned = true
			a.log.Warn("the arbiter's store is on the host of "+host+": if that host is "+
				"lost, no member can take over", zap.String("host", a.cfg().ArbiterHost))
		}
		scratchID := a.stateFile.scratchID(member)
		if scratchID == forbiddenID {
			scratchID = member
		}
		err := a.checkCircular(ctx, scratchID, cluster)
		a.checks.setCircular(err)
		if errors.Is(err, stores.ErrCircular) {
			a.distrustStore("circular", err.Error(),
				"put the record into a store at a third place that does not need this pair")
			if !daemon.Sleep(ctx, maxProbeRetryInterval) {
				return
			}
			continue
		}
		var rep probe.Report
		if err == nil {
			rep, err = a.probe(ctx, ScratchSuffix(scratchID))
			a.checks.setProbe(rep, err)
		}
		if scratchID != member && arbiter.Class(err) == arbiter.ErrForbidden {
			forbiddenID = scratchID
			continue
		}
		forbiddenID = 0
		switch {
		case ctx.Err() != nil:
			return
		case err == nil && rep.Problem == nil:
			a.poller.setStoreState(failover.StoreTrusted)
			if err := a.stateFile.setProbed(a.cfg().ArbiterName, scratchID); err != nil {
				a.log.Warn("the probe's outcome could not be stored", zap.Error(err))
			}
			a.log.Info("the arbiter's store passed its probe", zap.Int("rounds", rep.Rounds),
				zap.Duration("took", rep.Took), zap.String("as", arbiter.KnownID(scratchID)),
				zap.Bool("unquoted_if_match", rep.Unquoted),
				zap.Duration("read_p50", rep.Read.P50), zap.Duration("read_p99", rep.Read.P99),
				zap.Duration("swap_p50", rep.Swap.P50), zap.Duration("swap_p99", rep.Swap.P99))
			for _, w := range rep.Warnings {
				a.log.Warn("the arbiter's store", zap.String("warning", w))
			}
			return
		case err == nil:
			a.distrustStore(string(rep.Problem.Fault), rep.Problem.What, rep.Problem.Remedy)
			wait = maxProbeRetryInterval
		default:
			log := a.log.Warn
			if errors.Is(err, probe.ErrBusy) {
				log = a.log.Info
			}
			if repeated, ok := a.logLimit.allow("probe "+err.Error(), time.Now()); ok {
				log("the arbiter's store could not be probed", zap.Error(err), zap.Int("repeated", repeated))
			}
		}
		if !daemon.Sleep(ctx, wait) {
			return
		}
		wait = min(2*wait, maxProbeRetryInterval)
	}
}

func (a *Agent) probe(ctx context.Context, suffix string) (probe.Report, error) {
	return probe.Run(ctx, probe.Config{
		Open:    func() (arbiter.Register, error) { return a.cfg().Scratch(suffix) },
		Timeout: arbiterTimeout, RunID: arbiter.NewNonce(),
	})
}

// distrustStore keeps this member from claiming.
func (a *Agent) distrustStore(fault, what, remedy string) {
	a.poller.setStoreState(failover.StoreFaulty)
	if err := a.stateFile.setProbed("", 0); err != nil {
		a.log.Warn("the probe's outcome could not be stored", zap.Error(err))
	}
	a.log.Error("the arbiter's store failed its probe: this member does not claim",
		zap.String("fault", fault), zap.String("what", what), zap.String("remedy", remedy))
}

// setStoreState sets what the next observation says of the store.
func (p *poller) setStoreState(s failover.StoreState) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.store = s
}

// identity is this member's ID and its cluster's, zero while they are not known.
func (p *poller) identity() (member, cluster uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.obs.Member, p.obs.Cluster
}
