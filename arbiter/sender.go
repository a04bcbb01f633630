package arbiter

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptrace"
	"sync"
	"sync/atomic"
	"time"

	"twok/internal/connect"
)

const (
	// defaultPause follows a write that was throttled without a time. Stores that limit the writes
	// to one key take one a second.
	defaultPause = time.Second
	// maxPause bounds the pause that a store asks for, so that one wrong header does not bar a
	// failover for an hour.
	maxPause = 10 * time.Second
)

// Sender sends the HTTP requests of one register. It connects by Dial, and keeps the pause that the
// store has asked for. It never repeats a request (P1). The zero value is ready for use.
type Sender struct {
	mu sync.Mutex
	// Reads have a pause of their own, because a limit on writes must not keep anybody from
	// learning who has won.
	readAt, writeAt time.Time

	spares connect.Spares[*http.ClientConn]
}

// RoundTrip sends req over a connection of its own with the settings of t. During a pause it waits,
// if that takes at most half of the time that req has left. Otherwise it sends nothing and returns
// Throttled.
func (s *Sender) RoundTrip(t *http.Transport, req *http.Request) (*http.Response, error) {
	notBefore, unsaid := &s.writeAt, defaultPause
	if req.Method == http.MethodGet {
		notBefore = &s.readAt
		unsaid = 0
	}
	s.mu.Lock()
	pause := time.Until(*notBefore)
	s.mu.Unlock()
	if err := keepPause(req.Context(), pause); err != nil {
		if req.Body != nil {
			err = errors.Join(err, req.Body.Close())
		}
		return nil, err
	}
	resp, err := s.send(t, req)
	if err != nil {
		if !errors.Is(req.Context().Err(), context.Canceled) { // else it says nothing of the store
			s.spares.Drop()
		}
		return nil, err
	}
	now := time.Now()
	if asked := throttled(resp.StatusCode, resp.Header, now); asked != nil {
		if _, said := retryAfter(resp.Header, now); !said {
			asked.After = unsaid
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		*notBefore = now.Add(min(asked.After, maxPause))
	}
	return resp, nil
}

func keepPause(ctx context.Context, pause time.Duration) error {
	if pause <= 0 {
		return nil
	}
	if end, ok := ctx.Deadline(); ok && pause > time.Until(end)/2 {
		return fmt.Errorf("the store has asked for a pause; %w", &Throttled{After: pause})
	}
	select {
	case <-time.After(pause):
		return nil
	case <-ctx.Done():
		return fmt.Errorf("the store has asked for a pause: %w", ctx.Err())
	}
}

// send uses a connection that was opened ahead, if there is one.
func (s *Sender) send(t *http.Transport, req *http.Request) (*http.Response, error) {
	scheme := req.URL.Scheme
	port := cmp.Or(req.URL.Port(), map[string]string{"http": "80", "https": "443"}[scheme])
	address := net.JoinHostPort(req.URL.Hostname(), port)
	open := func(ctx context.Context) (*http.ClientConn, error) {
		t := t.Clone()
		t.DisableKeepAlives = true // closes the connection after the response
		t.MaxConnsPerHost = 0      // with a limit, net/http panics when a ClientConn is closed
		t.DialContext = func(ctx context.Context, _, address string) (net.Conn, error) {
			return Dial(ctx, address)
		}
		return connect.Open(ctx, t, scheme, address)
	}
	conn, ok := s.spares.Take(req.Context(), address, open)
	if !ok {
		return roundTrip(t, req)
	}
	// From here on a write may have left, which is what the registers learn from GotConn.
	if trace := httptrace.ContextClientTrace(req.Context()); trace != nil && trace.GotConn != nil {
		trace.GotConn(httptrace.GotConnInfo{})
	}
	resp, err := conn.RoundTrip(req)
	if err != nil {
		conn.Close() // the request's error says more
	}
	return resp, err
}

// roundTrip ties the connection to the request. net/http alone goes on connecting after a request
// has ended, and then reports the deadline without what it had waited for.
func roundTrip(t *http.Transport, req *http.Request) (*http.Response, error) {
	ctx, cancel := context.WithCancel(req.Context())
	defer cancel()
	var begun atomic.Bool
	dialed := make(chan attempt, 1)
	t = t.Clone()
	t.DisableKeepAlives = true
	t.DialContext = func(_ context.Context, _, address string) (net.Conn, error) {
		if begun.Swap(true) {
			return nil, errors.New("a second connection for one request was stopped")
		}
		conn, err := Dial(ctx, address)
		dialed <- attempt{address, conn, err}
		return conn, err
	}
	resp, err := t.RoundTrip(req)
	if err == nil || !begun.Swap(true) {
		return resp, err
	}
	cancel()
	if a := <-dialed; a.err == nil {
		a.conn.Close() // ends a TLS handshake that hangs; net/http may have closed it already
	} else if req.Context().Err() != nil {
		err = a.err
	}
	return nil, err
}
