package agent

import (
	"context"
	"errors"
	"fmt"
	"math"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	etcdapi "twok/internal/etcd/api"
	"twok/rejoin"
)

// This file tries what a rejoin needs while the pair is whole (P24). Each call asks for the hash of
// a revision that nobody has. etcd refuses that without any work, after it has let the caller in.

// tryRejoinCalls tries them at the URLs at which a rejoin would begin.
func (a *Agent) tryRejoinCalls(ctx context.Context) error {
	s, _, err := a.survivor()
	if err != nil {
		return err
	}
	_, cluster := a.poller.Identity()
	return a.tryCallsTo(ctx, s, cluster)
}

// tryCallsTo returns the errors of both peer ports and of the other member's client port.
func (a *Agent) tryCallsTo(ctx context.Context, s *rejoin.Survivor, cluster uint64) error {
	ctx, cancel := context.WithTimeout(ctx, memberTimeout)
	defer cancel()
	hashes := make(chan error, 1)
	go func() { hashes <- a.tryHashes(ctx, cluster, s.PeerURLs) }()
	c, err := s.Client(ctx)
	if err == nil {
		// With etcd's authentication on, this needs the root role, as a change of the members does.
		future := &pb.HashKVRequest{Revision: math.MaxInt64}
		_, err = pb.NewMaintenanceClient(c.ActiveConnection()).HashKV(ctx, future)
		c.Close()
	}
	if err != nil && !etcdapi.Says(err, rpctypes.ErrFutureRev) {
		return errors.Join(<-hashes, fmt.Errorf("the client port of the other member: %w", err))
	}
	return <-hashes
}

// tryHashes asks this member's peer port and the other one's.
func (a *Agent) tryHashes(ctx context.Context, cluster uint64, otherURLs []string) error {
	own := make(chan error, 1)
	go func() { own <- a.tryHash(ctx, "this member", cluster, a.cfg().PeerURL) }()
	other := a.tryHash(ctx, "the other member", cluster, otherURLs...)
	return errors.Join(<-own, other)
}

// tryHash asks the peer ports of one member.
func (a *Agent) tryHash(ctx context.Context, whose string, cluster uint64,
	peerURLs ...string) error {
	ctx, cancel := context.WithTimeout(ctx, memberTimeout)
	defer cancel()
	_, _, err := etcdapi.First(ctx, peerURLs, func(ctx context.Context, url string) (bool, error) {
		_, err := a.cfg().Dialer.HashKV(ctx, url, cluster, math.MaxInt64)
		if errors.Is(err, etcdapi.ErrFutureRevision) {
			return true, nil
		}
		return false, err
	})
	if err != nil {
		return fmt.Errorf("the peer port of %s returns no hash: %w", whose, err)
	}
	return nil
}
