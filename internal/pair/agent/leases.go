package agent

import (
	"context"
	"errors"
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.uber.org/zap"

	"twok/internal/clock"
)

// outlastFormerLeader is called after a takeover from a member that has been silent for so long.
// A leader that is cut off renews leases for up to two election timeouts, and a new leader extends
// each lease by only one. That suffices if it leads no sooner than one election timeout after the
// cut, as in Raft. After an earlier takeover each lease is renewed once more, so that none expires
// while its holder has been told that it lasts (P20).
func (a *Agent) outlastFormerLeader(ctx context.Context, silent time.Duration) {
	cfg := a.cfg()
	if silent >= cfg.Election || !clock.Sleep(ctx, 2*cfg.Election-silent) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, memberTimeout+cfg.Election)
	defer cancel()
	leases := pb.NewLeaseClient(a.cfg().client.ActiveConnection())
	if err := renewLeases(ctx, leases); err != nil {
		a.log.Warn("failed to renew the leases after the takeover", zap.Error(err))
	}
}

// renewLeases does not wait for each response, because there may be many leases.
func renewLeases(ctx context.Context, c pb.LeaseClient) error {
	list, err := c.LeaseLeases(ctx, &pb.LeaseLeasesRequest{})
	if err != nil {
		return fmt.Errorf("list the leases: %w", err)
	}
	stream, err := c.LeaseKeepAlive(ctx)
	if err != nil {
		return err
	}
	sent := make(chan error, 1)
	go func() {
		var err error
		for i := 0; err == nil && i < len(list.Leases); i++ {
			err = stream.Send(&pb.LeaseKeepAliveRequest{ID: list.Leases[i].ID})
		}
		sent <- err
	}()
	for i := 0; err == nil && i < len(list.Leases); i++ {
		_, err = stream.Recv()
	}
	return errors.Join(err, <-sent)
}
