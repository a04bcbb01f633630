package agent

import (
	"context"
	"time"

	"go.uber.org/zap"

	"twok/arbiter"
	"twok/internal/failpoint"
	"twok/internal/pair/failover"
)

// Every action has a failpoint before it is carried out and one after, named
// agent/<action>/before and agent/<action>/after.
var actionFailpoints = func() map[failover.ActionKind][2]string {
	m := map[failover.ActionKind][2]string{}
	for _, k := range failover.ActionKinds() {
		m[k] = [2]string{
			failpoint.Declare("agent/" + k.String() + "/before"),
			failpoint.Declare("agent/" + k.String() + "/after"),
		}
	}
	return m
}()

// execute carries out one action and answers it.
func (a *Agent) execute(ctx context.Context, act failover.Action) failover.Event {
	e := failover.Event{Kind: act.Kind.Reply()}
	err := failpoint.Hit(actionFailpoints[act.Kind][0])
	if err == nil {
		err = a.perform(ctx, act, &e)
	}
	if err == nil {
		err = failpoint.Hit(actionFailpoints[act.Kind][1])
	}
	if err != nil {
		if e.Outcome == failover.Done {
			e.Outcome = failover.Unknown
		}
		log := a.log.Warn
		switch act.Kind {
		case failover.LookAtList, failover.Compare: // expected while the other side is away
			log = a.log.Debug
		case failover.ReadRecord:
			log = a.log.Info
		}
		if repeated, ok := a.logLimit.allow(act.Kind.String()+" "+err.Error(), time.Now()); ok {
			log("action", zap.Stringer("action", act.Kind), zap.Error(err), zap.Int("repeated", repeated))
		}
	}
	return e
}

// perform carries out the actions that talk to etcd, and hands the others to the executor.
func (a *Agent) perform(ctx context.Context, act failover.Action, e *failover.Event) error {
	timeout := memberTimeout
	switch act.Kind {
	case failover.Stop:
		a.endCampaign()
		return a.executor.perform(ctx, act, e)
	case failover.Release:
		a.allowStart(act.Empty)
		return a.executor.perform(ctx, act, e)
	case failover.Compare:
		timeout = compareTimeout
	case failover.WriteToken, failover.AddLearner, failover.RemoveLearner, failover.Promote:
		timeout = a.writeTimeouts.timeout(act.Kind, timeout)
		defer a.writeTimeouts.observe(act.Kind, time.Now())
	}
	call, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	switch act.Kind {
	case failover.LookAtList:
		return a.readSurvivorList(call, e)
	case failover.RemoveLearner, failover.AddLearner, failover.Promote:
		return a.changeMember(call, act, e)
	case failover.TakeLead, failover.RemoveVoter:
		return setOutcome(e, a.drain(call, act))
	case failover.UpdateURLs:
		_, err := a.poller.local.MemberUpdate(call, act.ID, a.stateFile.site().PeerURLs)
		return setOutcome(e, err)
	case failover.Compare:
		return a.compare(call, act, e)
	case failover.Sample:
		return a.sample(call, e)
	case failover.WriteToken:
		return a.writeToken(call, act, e)
	}
	return a.executor.perform(ctx, act, e)
}

// An Agent supplies its executor's hooks. beginCampaign is in campaign.go.

func (a *Agent) dataIsBlank() bool  { return a.poller.dirEmpty.Load() }
func (a *Agent) onMemberIDChanged() { a.poller.reloadMemberID() }

func (a *Agent) onRecordRead(rec arbiter.Record) {
	a.poller.mayStartEmpty.Store(false)
	a.poller.learnFromRecord(rec)
	a.search.record.Store(&rec)
}
