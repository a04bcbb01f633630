package etcd

import (
	"context"
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/connectivity"

	"twok/arbiter"
)

// loginLimit ends a login that has outlived its call.
const loginLimit = 30 * time.Second

// session is the client of one call at one endpoint.
type session struct {
	*clientv3.Client
	watcher   watcher
	loggingIn chan struct{} // closed when the last login has ended; nil: there was none
}

// Err is nil while the session has its connection.
func (s *session) Err() error {
	if state := s.ActiveConnection().GetState(); state != connectivity.Ready {
		return fmt.Errorf("the connection is %v", state)
	}
	return nil
}

// end closes the client as soon as no login needs it.
func (s *session) end() {
	if s.loggingIn == nil {
		s.Close()
		return
	}
	go func() {
		<-s.loggingIn
		s.Close()
	}()
}

// login returns the token of the last login, and logs in if there is none. The token is "" if no
// login is needed. No read or swap is sent. A login goes on after ctx has ended, because etcd's
// check of a password is slow on purpose and may take longer than any one call (R9).
func (r *Register) login(ctx context.Context, s *session) (string, result, error) {
	if r.cfg.Login == nil {
		return "", result{}, nil
	}
	r.mu.Lock()
	token := r.token
	r.mu.Unlock()
	if token != "" {
		return token, result{}, nil
	}
	user, password, err := r.cfg.Login()
	if err != nil {
		return "", result{class: arbiter.ErrMisconfigured}, err
	}
	var got string
	done := make(chan struct{})
	s.loggingIn = done
	go func() {
		defer close(done)
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), max(loginLimit, r.cfg.Timeout))
		defer cancel()
		got, err = r.authenticate(ctx, s, &pb.AuthenticateRequest{Name: user, Password: password})
	}()
	select {
	case <-done:
	case <-ctx.Done():
		return "", tryElsewhere(""), fmt.Errorf("no answer yet (%w): %w", arbiter.ErrPending, ctx.Err())
	}
	s.loggingIn = nil
	if err != nil {
		return "", classify(opRange, false, err), cause(ctx, err)
	}
	return got, result{}, nil
}

// authenticate asks for a token and keeps it.
func (r *Register) authenticate(ctx context.Context, s *session,
	req *pb.AuthenticateRequest) (string, error) {
	resp, err := pb.NewAuthClient(s.ActiveConnection()).Authenticate(ctx, req)
	switch {
	case err == nil:
	case desc(err) == desc(rpctypes.ErrGRPCAuthNotEnabled):
		return "", nil // everybody may do everything
	default:
		return "", err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.token = resp.Token
	return resp.Token, nil
}

// outdated says whether etcd refused a request, without carrying it out, for a token that a new
// login replaces. A JWT names the revision of etcd's users and roles, so that any change of them
// outdates it.
func outdated(err error) bool {
	text := desc(err)
	return text == desc(rpctypes.ErrGRPCInvalidAuthToken) ||
		text == desc(rpctypes.ErrGRPCAuthOldRevision)
}

// forget drops a token, unless another call has replaced it already.
func (r *Register) forget(token string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.token == token {
		r.token = ""
	}
}
