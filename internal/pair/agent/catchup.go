package agent

import (
	"context"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"twok/internal/daemon"
	etcdapi "twok/internal/etcd/api"
	"twok/rejoin"
)

// catchUpTimeouts are how long the learner may take for each write. One that is far behind needs
// its time, so it gets fewer and fewer writes.
var catchUpTimeouts = []time.Duration{200 * time.Millisecond, 400 * time.Millisecond, time.Second}

// catchUp writes through the survivor until the learner applies such a write soon enough. It
// returns the size of the learner's database.
func (a *Agent) catchUp(ctx context.Context, survivor *clientv3.Client, peerURLs []string,
	learner uint64) (size int64, err error) {
	for n := 0; ; n++ {
		written, err := etcdapi.Nudge(ctx, survivor)
		if err != nil {
			return 0, err
		}
		if n == len(catchUpTimeouts) {
			if err := a.dropQueuedAppends(ctx, survivor, peerURLs, learner); err != nil {
				a.log.Debug("the survivor keeps the appends that it has queued", zap.Error(err))
			}
		}
		wait := catchUpTimeouts[min(n, len(catchUpTimeouts)-1)]
		if st := a.awaitRevision(ctx, wait, learner, written.Revision); st != nil {
			return st.DbSize, nil
		}
		if ctx.Err() != nil {
			return 0, rejoin.ErrNotCaughtUp
		}
	}
}

// awaitRevision returns the local member's status once it has the revision, or nil after the wait.
func (a *Agent) awaitRevision(ctx context.Context, wait time.Duration, id uint64,
	revision int64) *pb.StatusResponse {
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	for {
		st, err := etcdapi.Status(ctx, a.poller.local)
		if err == nil && st.Header.MemberId == id && st.Header.Revision >= revision {
			return st
		}
		if !daemon.Sleep(ctx, 10*time.Millisecond) {
			return nil
		}
	}
}

// dropQueuedAppends helps a learner on a slow link (P12). Until the learner has acknowledged a
// first append, the leader sends it again at each heartbeat, up to 1 MB each time. So while one
// copy takes four seconds, forty more queue up, and all newer entries wait behind them.
func (a *Agent) dropQueuedAppends(ctx context.Context, survivor *clientv3.Client,
	peerURLs []string, learner uint64) error {
	list, err := survivor.MemberList(ctx)
	if err != nil {
		return err
	}
	// Somebody else may have promoted it, and the survivor's writes depend on a voter's stream.
	isLearner := func(m *pb.Member) bool { return m.ID == learner && m.IsLearner }
	if !slices.ContainsFunc(list.Members, isLearner) {
		return nil
	}
	cluster := list.Header.ClusterId
	leader := list.Header.MemberId
	_, _, err = etcdapi.First(ctx, peerURLs, func(ctx context.Context, url string) (bool, error) {
		return true, a.cfg().Dialer.ResetAppendStream(ctx, url, cluster, leader, learner)
	})
	return err
}
