package agent

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.uber.org/zap"

	"twok/internal/clock"
	etcdprocess "twok/internal/etcd/process"
	"twok/internal/pair/failover"
	"twok/internal/pair/liveappend"
	"twok/internal/pair/member"
	"twok/walsurgery"
)

// messageTimeout is how long etcd may take to save one message, before it is restarted (P30).
const messageTimeout = 2 * time.Second

// liveClaim is what the agent holds during a claim beside the running etcd (P30, P31).
type liveClaim struct {
	sender liveappend.Sender
	// process is the etcd whose data were read. Another one is in no state to be taken over: it may be
	// replaying its log.
	process etcdprocess.StartID
	plan    walsurgery.Plan

	// For the post-mortem: the log that was evaluated, and the outcome of the last message.
	before walsurgery.Summary
	saved  failover.RaftState
	err    error
}

// readDataLive reads the data beside the running etcd, and puts them into e.
func (a *Agent) readDataLive(act failover.Action, e *failover.Event) error {
	a.endCampaign()
	a.live = liveClaim{process: a.cfg().Etcd.Process().StartID}
	if a.prereadLog == nil {
		if err := a.prereadWAL(e); err != nil {
			return err
		}
	}
	log := a.prereadLog
	d, err := member.ReadRunning(a.cfg().DataDir, log, act.Index, a.stateFile.Site().AllPeerURLs()...)
	if d.Name == "" {
		d.Name = a.stateFile.Site().Name
	}
	// The messages need next to no space, but the restart that may follow them does.
	d.NoSpace = walsurgery.CheckSpace(a.cfg().walDir()) != nil
	e.Outcome = failover.Done
	e.Data = d
	a.postmortem.OnDataRead(d)
	if d.Problem != failover.None {
		a.closePrereadLog()
		return err
	}
	a.live.before = log.Summary()
	a.live.sender = liveappend.Sender{Dialer: a.cfg().Dialer, PeerURL: a.cfg().PeerURL,
		Owner: a.live.before.Metadata, Tail: log.Tail()}
	if other := d.Confs.Remove[0]; other != 0 {
		var planErr error
		a.live.plan, planErr = log.Plan([]uint64{other})
		err = errors.Join(err, planErr)
	}
	if err != nil {
		a.log.Warn("failed to read etcd's data", zap.Error(err))
	}
	return nil
}

// sendMessage sends one message of a live append, and puts what etcd has saved into e.
func (a *Agent) sendMessage(ctx context.Context, act failover.Action, e *failover.Event) error {
	if act.Kind == failover.SendVote {
		a.log.Info("appending through the running etcd", zap.Stringer("plan", a.live.plan))
	}
	saved, err := a.sendToSameProcess(ctx, act)
	if err == nil && act.Kind == failover.SendStepDown && saved.Vote == 0 {
		a.poller.SetSteppedDown()
	}
	if err == nil && act.Kind == failover.SendCommit && saved.Commit >= act.After.Index {
		a.beginCampaign(campaign{owner: a.live.sender.Owner, term: act.Term,
			removed: a.live.plan.Remove[0], tail: a.live.sender.Tail, process: a.live.process})
	}
	a.live.saved = saved
	a.live.err = err
	e.Raft = saved
	return setOutcome(e, err)
}

// endLiveClaim writes the post-mortem of a live claim that has sent a message, however it ended.
// The loop calls it. No action uses a.live then, because a live claim ends only between two.
func (a *Agent) endLiveClaim(s, next *failover.State) {
	if s.Candidate == 0 {
		return
	}
	err := a.live.err
	switch {
	case err != nil, next.LastTakeover != s.LastTakeover:
	case next.Fallback != failover.NoFallback:
		err = errors.New(next.Fallback.Meaning())
	default:
		err = fmt.Errorf("the removal was not committed: %s", next.Why)
	}
	a.postmortem.OnLiveAppend(a.live.before, a.live.plan, a.live.saved, err)
	a.postmortem.Flush()
}

// sendToSameProcess gives up as soon as etcd has exited, and does not wait for the timeout.
func (a *Agent) sendToSameProcess(ctx context.Context,
	act failover.Action) (failover.RaftState, error) {
	ctx, cancel := context.WithTimeout(ctx, messageTimeout)
	defer cancel()
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	etcd := a.cfg().Etcd
	process := a.live.process
	exited := func() error {
		if p := etcd.Process(); !p.Running || p.StartID != process {
			return fmt.Errorf("etcd has exited since its data was read, process %d", process.PID)
		}
		return nil
	}
	if err := exited(); err != nil {
		return failover.RaftState{}, err
	}
	go func() {
		for clock.Sleep(ctx, 20*time.Millisecond) {
			if err := exited(); err != nil {
				fail(err)
			}
		}
	}()
	return a.live.sender.Send(ctx, act)
}
