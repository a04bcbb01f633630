package agent

import (
	"context"
	"time"

	"go.uber.org/zap"

	"twok/internal/clock"
	"twok/internal/daemon"
	"twok/internal/daemon/check"
	"twok/internal/pair/agentreport"
	"twok/internal/pair/failover"
	"twok/internal/pair/preflight"
)

const (
	// minReportInterval is the least time between two writes of the report, if the status flaps.
	minReportInterval = 250 * time.Millisecond
	// withdrawTimeout is all that the report may add to the agent's stop. etcd completes a
	// revocation that it has received, also when the agent no longer waits for the answer.
	withdrawTimeout = 200 * time.Millisecond
)

// reportAction is what becomes of an agent's report in etcd.
type reportAction uint8

const (
	// reportExpires: etcd is not asked. A member in a claim or a rejoin has no quorum to write with,
	// and a cluster that the record does not know is left as it is.
	reportExpires reportAction = iota
	reportPublished
	reportWithdrawn
)

// reportActionFor decides by the agent's status.
func reportActionFor(st Status) reportAction {
	inPair := st.Phase().InPair()
	survivor := st.Phase() == failover.Alone && st.Survivor == st.MemberID || st.facts.single
	switch {
	case st.Mode != string(daemon.Enforce) || st.MemberID == "" || !inPair && !survivor:
		return reportExpires
	case st.Etcd.Error != "":
		// Under an alarm etcd refuses each write, but only after it has added it to the log.
		return reportWithdrawn
	}
	return reportPublished
}

// Report is the part of a status that an agent keeps in etcd.
func (s Status) Report() agentreport.Report {
	r := agentreport.Report{Armed: s.Armed, Reason: s.Reason, Remedy: s.Remedy, Role: s.Role,
		Mode: s.Mode, Arbiter: s.Arbiter, Generation: s.Generation, Checks: []agentreport.Check{},
		Version: s.Version, BinaryReplaced: s.BinaryReplaced, Notified: s.notified,
		Weight: s.Weight, LastTakeover: s.LastTakeover, Stuck: s.Stuck,
		Impaired: s.Impaired, Paused: s.Paused, Drain: s.Drain, LostWrites: s.LostWrites,
		Notifications: s.Notifications, ClaimAfterMS: s.ClaimAfterMS, ClaimWaitMS: s.ClaimWaitMS}
	if s.Backup != nil {
		r.Backup = new(*s.Backup)
		r.Backup.CopyLagMS = 0 // each change of the report is a write
	}
	for _, c := range s.Checks {
		isNews := c.State == check.Refused && !preflight.Is(c.Name, preflight.RepeatsReason)
		if isNews || c.State == check.Warning {
			r.Checks = append(r.Checks, agentreport.Check{Name: c.Name, State: c.State.String(),
				Detail: c.Detail, Remedy: c.Remedy})
		}
	}
	return r
}

// requestReport has the report brought up to date now. It never blocks.
func (a *Agent) requestReport() {
	select {
	case a.statusChanged <- struct{}{}:
	default:
	}
}

// runReport keeps the agent's report in etcd until ctx ends. The loop never waits for it. It reads
// the status as /health does, so a loop that hangs is reported as not armed.
func (a *Agent) runReport(ctx context.Context) {
	p := agentreport.Publisher{Client: a.cfg().client}
	for failures := 0; ctx.Err() == nil; {
		err := a.updateReport(ctx, &p)
		failures++
		if err == nil {
			failures = 0
		}
		// Each election and each failover makes a call or two fail.
		if failures == 4 && ctx.Err() == nil {
			a.log.Warn("twok status cannot see this agent from the other member, because its report "+
				"cannot be stored in etcd", zap.Error(err))
		}
		clock.Sleep(ctx, minReportInterval)
		select {
		case <-ctx.Done():
		case <-a.statusChanged:
		case <-time.After(agentreport.RenewInterval - minReportInterval):
		}
	}
	if reportActionFor(a.Status()) == reportExpires {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), withdrawTimeout)
	defer cancel()
	if err := p.Withdraw(ctx); err != nil {
		a.log.Debug("the report is left to expire", zap.Error(err))
	}
}

func (a *Agent) updateReport(ctx context.Context, p *agentreport.Publisher) error {
	ctx, cancel := context.WithTimeout(ctx, agentreport.RenewInterval)
	defer cancel()
	st := a.Status()
	switch reportActionFor(st) {
	case reportPublished:
		report := st.Report()
		if st.Phase() == failover.Alone {
			report.Offer = a.offer.Load()
		}
		return p.Publish(ctx, st.MemberID, report)
	case reportWithdrawn:
		return p.Withdraw(ctx)
	}
	return nil
}
