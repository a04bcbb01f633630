package agent

import (
	"context"
	"fmt"
	"time"

	"go.uber.org/zap"

	"twok/internal/clock"
	etcdapi "twok/internal/etcd/api"
	etcdprocess "twok/internal/etcd/process"
	"twok/internal/failpoint"
	"twok/walsurgery"
)

var (
	stepAlone = failpoint.Declare("agent/campaign/alone") // etcd has applied the removal
	stepReady = failpoint.Declare("agent/campaign/ready") // its Raft knows what is applied
)

// campaignTimeout bounds the wait for an etcd that reads much data before it serves.
const campaignTimeout = 5 * time.Minute

// campaign is what the survivor's etcd needs to lead at once after the append (P8), without
// waiting for its election timeout.
type campaign struct {
	owner   walsurgery.Metadata
	term    uint64 // of the append
	removed uint64 // the member that the append's last entry removes
	tail    *walsurgery.Tail
	// process is the etcd that has taken a live append. Zero: the next one that starts.
	process etcdprocess.StartID
}

// campaignAfter is the campaign for a plan that has removed at least one member from the log.
func campaignAfter(p walsurgery.Plan, l *walsurgery.Log) *campaign {
	return &campaign{owner: p.Owner, term: p.Term, removed: p.Remove[len(p.Remove)-1], tail: l.Tail()}
}

// beginCampaign runs the campaign in the background, for an etcd that has just got its append. If
// the campaign fails, etcd's own timeout calls the election.
func (a *Agent) beginCampaign(c campaign) {
	ctx, cancel := context.WithTimeout(context.Background(), campaignTimeout)
	done := make(chan struct{})
	a.stopCampaign = func() { cancel(); <-done }
	go func() {
		defer close(done)
		if err := a.campaign(ctx, c); err != nil {
			a.log.Info("etcd waits for its election timeout", zap.Error(err))
		}
		cancel()
	}()
}

// endCampaign stops the campaign and waits for it, so that no message reaches the next etcd.
func (a *Agent) endCampaign() {
	if a.stopCampaign != nil {
		a.stopCampaign()
	}
}

// campaign makes the survivor's etcd the leader. Raft panics if it is asked before it knows
// which entries are applied, so there are two steps before that:
//
//  1. etcd lists this member alone and has applied this removal, the last committed entry. The list
//     does not prove that: etcd 3.5 shows the lists of earlier failovers while it replays its log.
//  2. Raft saves a new term that it was sent after that. Raft hands out a new state only when it
//     has taken note of everything that was applied before.
//
// Nothing is sent to an etcd that is not alone. Nothing is sent to a second process either, because
// an etcd that crashed and was started again lists itself alone from the beginning.
func (a *Agent) campaign(ctx context.Context, c campaign) error {
	first := c.process
	until := func(done func() (bool, error)) error {
		for {
			ok, err := done()
			if p := a.cfg().Etcd.Process(); p.Running && first == (etcdprocess.StartID{}) {
				first = p.StartID
			} else if first != (etcdprocess.StartID{}) && p.StartID != first {
				return fmt.Errorf("etcd was started again, process %d", p.PID)
			}
			if ok || err != nil {
				return err
			}
			if !clock.Sleep(ctx, 5*time.Millisecond) {
				return ctx.Err()
			}
		}
	}
	cluster := c.owner.ClusterID
	self := c.owner.MemberID
	err := until(func() (bool, error) {
		ms, err := a.cfg().Dialer.PeerMembers(ctx, a.cfg().PeerURL)
		if err != nil || len(ms) != 1 || ms[0].ID != self {
			return false, nil // still starting or applying
		}
		return a.cfg().Dialer.HasRemoved(ctx, a.cfg().PeerURL, cluster, c.removed)
	})
	if err == nil {
		err = failpoint.Hit(stepAlone)
	}
	if err == nil {
		err = a.cfg().Dialer.SendRaft(ctx, a.cfg().PeerURL, cluster, self, c.term+1,
			etcdapi.TransferLeader)
	}
	if err == nil {
		err = until(func() (bool, error) { return c.tail.Reached(c.term + 1) })
	}
	if err == nil {
		err = failpoint.Hit(stepReady)
	}
	if err == nil {
		err = a.cfg().Dialer.SendRaft(ctx, a.cfg().PeerURL, cluster, self, c.term+1, etcdapi.TimeoutNow)
	}
	return err
}
