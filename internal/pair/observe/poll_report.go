package observe

import (
	"context"
	"time"

	"go.uber.org/zap"

	"twok/arbiter"
	"twok/internal/pair/agentreport"
	"twok/internal/pair/failover"
)

// weightInterval is how often the leader's agent reads the other agent's report.
const weightInterval = time.Second

// readOtherReport observes whether the other agent is armed, and is preferred (P32, P35).
// It asks etcd only while this member leads a pair.
func (p *Poller) readOtherReport(ctx context.Context, _ int) {
	p.mu.Lock()
	o := p.obs
	weight := p.cfg.Weight
	p.mu.Unlock()
	var report agentreport.Report
	hasPods := false
	if o.Leader != 0 && o.Leader == o.Member && o.Voters.Count == 2 {
		call, cancel := context.WithTimeout(ctx, weightInterval)
		defer cancel()
		peer := arbiter.FormatID(o.PeerID)
		stored, found, err := agentreport.ReadLocal(call, p.cfg.Local, peer)
		if found && stored.Weight == weight {
			hasPods = p.hasPreferredPods(call, peer, arbiter.FormatID(o.Member))
		}
		switch {
		case ctx.Err() != nil:
			return // a read that a reload has cut short says nothing about the pair
		case err != nil:
			p.log.Debug("the other member's weight is not known", zap.Error(err))
		case found:
			report = stored
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.peerArmed = report.Armed
	p.peerPreferred = report.Weight > p.cfg.Weight || hasPods
	p.peerWhy = failover.None
	if report.Why().Known() {
		p.peerWhy = report.Why()
	}
}

// hasPreferredPods keeps its error to itself, because the report counts without this read.
func (p *Poller) hasPreferredPods(ctx context.Context, peer, self string) bool {
	has, err := agentreport.IsPreferredOver(ctx, p.cfg.Local, peer, self)
	if err != nil {
		p.log.Debug("the preferred site is not known", zap.Error(err))
	}
	return has
}
