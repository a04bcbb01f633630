package leader

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	etcdapi "twok/internal/etcd/api"
)

const (
	// loginRetryInterval spaces logins that fail, because each costs etcd a hash and a line in its
	// log.
	loginRetryInterval = 10 * time.Second
	// A login may take so many times Config.Timeout: etcd hashes the password, and writes its log.
	loginTimeouts = 3
	// The same for a transfer, which etcd gives up after an election timeout without saying so.
	transferTimeouts = 3
)

var errPassword = errors.New("--password-file")

// session is a connection to one member's client port, for one goroutine at a time.
//
// With a password it has a token of its own from that member, because a member that is cut off
// does not know the tokens that others have issued since.
type session struct {
	cfg *Config
	url string
	// timeout is that of each request: Config.Timeout, or more between distant sites.
	timeout time.Duration
	client  *clientv3.Client // nil: not connected

	loggedIn bool
	token    string    // empty while authentication is off
	renewAt  time.Time // zero: the token lasts while it is used
	refusal  error     // of the last login; it stands until retryAt
	retryAt  time.Time
}

// call runs f with a connection, and with the token in its context. It returns etcd's own errors as
// package rpctypes has them.
func (s *session) call(ctx context.Context, timeout time.Duration,
	f func(context.Context, *grpc.ClientConn) error) error {
	err := s.try(ctx, timeout, f)
	if s.loggedIn && denied(err) {
		s.loggedIn = false // etcd forgets tokens when it restarts, and when a user changes
		err = s.try(ctx, timeout, f)
	}
	if err != nil && !errors.As(err, new(rpctypes.EtcdError)) && !denied(err) {
		// After a partition, TCP may wait minutes before it tries the old connection again.
		return errors.Join(err, s.close())
	}
	return err
}

func (s *session) try(ctx context.Context, timeout time.Duration,
	f func(context.Context, *grpc.ClientConn) error) (err error) {
	if s.client == nil {
		s.client, err = s.cfg.Dialer.Once(s.url)
		if err != nil {
			return err
		}
	}
	expires := !s.renewAt.IsZero() && time.Now().After(s.renewAt)
	if s.cfg.User != "" && (!s.loggedIn || expires) {
		if err := s.login(ctx); err != nil {
			return err
		}
	}
	if s.token != "" {
		ctx = metadata.AppendToOutgoingContext(ctx, rpctypes.TokenFieldNameGRPC, s.token)
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return rpctypes.Error(f(ctx, s.client.ActiveConnection()))
}

// login gets a token. A member without a leader answers rpctypes.ErrNoLeader at once, before it
// checks the password, so it can be seen to be cut off without any token.
func (s *session) login(ctx context.Context) error {
	if time.Now().Before(s.retryAt) {
		return s.refusal
	}
	password, err := s.cfg.Password()
	if err != nil {
		return fmt.Errorf("%w: %w", errPassword, err)
	}
	timeout := max(loginTimeouts*s.cfg.Timeout, s.timeout)
	ctx, cancel := context.WithTimeout(clientv3.WithRequireLeader(ctx), timeout)
	defer cancel()
	resp, err := pb.NewAuthClient(s.client.ActiveConnection()).Authenticate(ctx,
		&pb.AuthenticateRequest{Name: s.cfg.User, Password: password})
	err = rpctypes.Error(err)
	if denied(err) {
		s.refusal = err
		s.retryAt = time.Now().Add(loginRetryInterval)
	}
	if err != nil && !errors.Is(err, rpctypes.ErrAuthNotEnabled) {
		return err
	}
	s.loggedIn = true
	s.token = resp.GetToken()
	s.renewAt = renewal(s.token, time.Now())
	return nil
}

// renewal is half way to the end of a JSON web token, because etcd logs each expired one. It is
// zero for other tokens, and if the clocks disagree so much that the token seems to have ended.
func renewal(token string, now time.Time) time.Time {
	parts := strings.Split(token, ".")
	if len(parts) != 3 {
		return time.Time{}
	}
	var claims struct{ Exp int64 }
	text, err := base64.RawURLEncoding.DecodeString(parts[1])
	if err != nil || json.Unmarshal(text, &claims) != nil || claims.Exp <= now.Unix() {
		return time.Time{}
	}
	return now.Add(time.Unix(claims.Exp, 0).Sub(now) / 2)
}

func denied(err error) bool {
	return etcdapi.Denied(err) || errors.Is(err, rpctypes.ErrAuthOldRevision) ||
		errors.Is(err, errPassword) ||
		err != nil && strings.Contains(err.Error(), "password was given for no password user")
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
