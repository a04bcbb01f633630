package api

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"

	"twok/internal/clock"
)

// Each login costs etcd a hash of the password and an entry in its log, so they are spaced.
const (
	loginInterval   = 250 * time.Millisecond
	renewalInterval = 5 * time.Second  // while there still is a token
	refusalInterval = 10 * time.Second // after a wrong password
	loginTimeout    = 10 * time.Second
)

// ErrPasswordFile marks the error of a password that cannot be read.
var ErrPasswordFile = errors.New("--password-file")

// Login is a user of etcd with a password. All clients of a [Dialer] share its tokens.
//
// A login needs a leader, and a token does not. So the token is kept, and a call without one fails
// with rpctypes.ErrGRPCNoLeader exactly when the member says that it has no leader.
type Login struct {
	User     string
	Password func() (string, error) // called for each login

	// judged is the last password that etcd has accepted or refused.
	judged atomic.Pointer[string]

	mu sync.Mutex
	// Each member has a session of its own, because one that is cut off does not know the tokens
	// that others have issued since.
	sessions []*session
	late     *attempt // the last login that has outlasted a call's deadline
}

type session struct {
	urls    []string
	token   string    // empty until etcd has refused a call
	renewAt time.Time // zero: the token lasts while it is used
	last    *attempt  // nil before the first login
}

// attempt is one login. It does not end with the call that began it, because that call's deadline
// may be too short for the hash.
type attempt struct {
	done  chan struct{}
	ended time.Time // zero while it runs
	token string
	err   error
}

// authenticator gets a token from the member at these URLs.
type authenticator func(ctx context.Context, urls []string) (token string, err error)

func (l *Login) session(urls []string) *session {
	l.mu.Lock()
	defer l.mu.Unlock()
	i := slices.IndexFunc(l.sessions, func(s *session) bool { return slices.Equal(s.urls, urls) })
	if i < 0 {
		i = len(l.sessions)
		l.sessions = append(l.sessions, &session{urls: slices.Clone(urls)})
	}
	return l.sessions[i]
}

// token returns what the session has, and begins a renewal if that is due.
func (l *Login) token(s *session, authenticate authenticator) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	due := !s.renewAt.IsZero() && !time.Now().Before(s.renewAt)
	if due && !s.last.ended.IsZero() && time.Since(s.last.ended) >= s.last.interval() {
		l.begin(s, authenticate)
	}
	return s.token
}

// doubt has the token renewed. A member that was restored from a snapshot does not refuse a simple
// token of before: it waits until its log has reached the token's index.
func (l *Login) doubt(s *session) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if s.token == "" {
		return
	}
	if soon := s.last.ended.Add(renewalInterval); s.renewAt.IsZero() || soon.Before(s.renewAt) {
		s.renewAt = soon
	}
}

// replace returns another token than the one that etcd has refused.
func (l *Login) replace(ctx context.Context, s *session, refused string,
	authenticate authenticator) (string, error) {
	a := l.attemptAfter(s, refused, authenticate)
	select {
	case <-a.done:
		return a.token, a.err
	case <-ctx.Done():
		if errors.Is(ctx.Err(), context.DeadlineExceeded) {
			l.mu.Lock()
			l.late = a
			l.mu.Unlock()
		}
		return "", fmt.Errorf("log in as %s: %w", l.User, ctx.Err())
	}
}

// AwaitLate waits for a login that has outlasted a call's deadline. It returns true if there was
// one and it has succeeded, so that the call is worth repeating. l may be nil.
func (l *Login) AwaitLate(ctx context.Context) bool {
	if l == nil {
		return false
	}
	l.mu.Lock()
	a := l.late
	l.late = nil
	l.mu.Unlock()
	if a == nil {
		return false
	}
	select {
	case <-a.done:
		return a.err == nil
	case <-ctx.Done():
		return false
	}
}

// attemptAfter returns the login whose result counts now. It may have to begin one.
func (l *Login) attemptAfter(s *session, refused string, authenticate authenticator) *attempt {
	l.mu.Lock()
	defer l.mu.Unlock()
	if s.token == refused {
		s.token = ""
		s.renewAt = time.Time{}
	}
	switch a := s.last; {
	case s.token != "": // another call has replaced it
		done := make(chan struct{})
		close(done)
		return &attempt{done: done, token: s.token}
	case a != nil && a.ended.IsZero():
		return a
	case a != nil && time.Since(a.ended) < a.interval():
		return a
	}
	return l.begin(s, authenticate)
}

func (a *attempt) interval() time.Duration {
	if Denied(a.err) {
		return refusalInterval
	}
	return loginInterval
}

// begin is called with the lock.
func (l *Login) begin(s *session, authenticate authenticator) *attempt {
	a := &attempt{done: make(chan struct{})}
	s.last = a
	var others [][]string
	for _, other := range l.sessions {
		if other != s && other.token != "" {
			others = append(others, other.urls)
		}
	}
	go func() {
		token, err := logIn(authenticate, s.urls, others)
		l.mu.Lock()
		defer l.mu.Unlock()
		a.token, a.err, a.ended = token, err, time.Now()
		if err == nil || Says(err, rpctypes.ErrAuthNotEnabled) {
			s.token = token // none is needed once authentication is off
			s.renewAt = renewal(token, a.ended)
		}
		close(a.done)
	}()
	return a
}

// logIn asks the other members for a learner, which takes their tokens and issues none.
func logIn(authenticate authenticator, urls []string, others [][]string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), loginTimeout)
	defer cancel()
	token, err := authenticate(ctx, urls)
	if !RefusedByLearner(err) {
		return token, err
	}
	for _, other := range others {
		// Its error is not passed on, because a lack of a leader there says nothing of the learner.
		if token, err := authenticate(ctx, other); err == nil {
			return token, nil
		}
	}
	return "", fmt.Errorf("no voter has issued a token for this learner: %w", err)
}

// authenticate has a connection of its own, because the client that needs the token may be closed
// meanwhile.
func (d *Dialer) authenticate(ctx context.Context, urls []string) (token string, err error) {
	password, err := d.Login.Password()
	if err != nil {
		d.Login.judged.Store(nil)
		return "", fmt.Errorf("%w: %w", ErrPasswordFile, err)
	}
	c, err := d.anonymous(urls, grpc.WithContextDialer(dial))
	if err != nil {
		return "", err
	}
	defer c.Close()
	ctx, cancel := context.WithCancelCause(clientv3.WithRequireLeader(ctx))
	var watching sync.WaitGroup
	defer watching.Wait()
	defer cancel(nil)
	watching.Go(func() { cancel(awaitLeaderless(ctx, c)) })
	resp, err := pb.NewAuthClient(c.ActiveConnection()).Authenticate(ctx,
		&pb.AuthenticateRequest{Name: d.Login.User, Password: password})
	if cause := context.Cause(ctx); err != nil && Leaderless(cause) {
		return "", cause
	}
	if err == nil || WrongPassword(err) {
		d.Login.judged.Store(&password)
	}
	return resp.GetToken(), explainPassword(err, password)
}

// awaitLeaderless is for a login that was sent just after a partition began. etcd would answer it
// only at its own timeout, long after it knows that it has no leader.
func awaitLeaderless(ctx context.Context, c *clientv3.Client) error {
	for {
		if !clock.Sleep(ctx, 2*loginInterval) {
			return ctx.Err()
		}
		if _, err := Status(ctx, c); Leaderless(err) {
			return err
		}
	}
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
