package leader

import (
	"context"
	"errors"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"

	etcdapi "twok/internal/etcd/api"
)

const (
	// A login may take so many times Config.Timeout: etcd hashes the password, and writes its log.
	loginTimeouts = 3
	// The same for a transfer, which etcd gives up after an election timeout without saying so.
	transferTimeouts = 3
)

// session is a connection to one member's client port, for one goroutine at a time.
type session struct {
	cfg *Config
	url string
	// timeout is that of each request: Config.Timeout, or more between distant sites.
	timeout time.Duration
	client  *clientv3.Client // nil: not connected
	called  bool             // the first call may include a login
}

// call runs f with a connection. It returns etcd's own errors as package rpctypes has them.
func (s *session) call(ctx context.Context, timeout time.Duration,
	f func(context.Context, *grpc.ClientConn) error) (err error) {
	if s.client == nil {
		s.client, err = s.cfg.Dialer.Once(s.url)
		if err != nil {
			return err
		}
	}
	if s.cfg.Dialer.Login != nil && !s.called {
		timeout += loginTimeouts * s.cfg.Timeout
	}
	s.called = true
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	err = rpctypes.Error(f(ctx, s.client.ActiveConnection()))
	if err != nil && !errors.As(err, new(rpctypes.EtcdError)) && !etcdapi.Denied(err) {
		// After a partition, TCP may wait minutes before it tries the old connection again.
		return errors.Join(err, s.close())
	}
	return err
}

func (s *session) close() error {
	client := s.client
	s.client = nil
	if client == nil {
		return nil
	}
	return client.Close()
}

func (s *session) status(ctx context.Context) (st *pb.StatusResponse, err error) {
	err = s.call(ctx, s.timeout, func(ctx context.Context, c *grpc.ClientConn) error {
		st, err = pb.NewMaintenanceClient(c).Status(ctx, &pb.StatusRequest{})
		return err
	})
	return st, err
}

func (s *session) transferTimeout() time.Duration {
	return max(transferTimeouts*s.cfg.Timeout, s.timeout)
}

// moveLeader is etcd's MoveLeader: this member transfers the leadership to another one.
func (s *session) moveLeader(ctx context.Context, to uint64) error {
	return s.call(ctx, s.transferTimeout(), func(ctx context.Context, c *grpc.ClientConn) error {
		_, err := pb.NewMaintenanceClient(c).MoveLeader(ctx, &pb.MoveLeaderRequest{TargetID: to})
		return err
	})
}

// mayTransfer tries a call that needs the root role, as a transfer does. A refused transfer would
// show the same, but etcd's usual alerts count it as a failed request.
func (s *session) mayTransfer(ctx context.Context) error {
	return s.call(ctx, s.timeout, func(ctx context.Context, c *grpc.ClientConn) error {
		ctx = clientv3.WithRequireLeader(ctx)
		_, err := pb.NewAuthClient(c).RoleList(ctx, &pb.AuthRoleListRequest{})
		return err
	})
}
