package once

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptrace"
	"sync"

	"twok/arbiter"
)

var (
	errSecondRequest = errors.New("a second request in one call was stopped")
	errGivenUp       = errors.New("the credentials arrived after the call had ended")
)

// Transport restricts a transport that has not been used yet, and returns it. A transport follows
// no redirect, unlike an http.Client.
func Transport(t *http.Transport) *http.Transport {
	t.DisableKeepAlives = true  // with a fresh connection net/http never resends
	t.DisableCompression = true // gzip makes ETags weak
	t.ForceAttemptHTTP2 = false
	t.Protocols = new(http.Protocols)
	t.Protocols.SetHTTP1(true)
	t.MaxResponseHeaderBytes = 64 << 10
	return t
}

// Outcome is how far a request has come.
type Outcome struct {
	Entered   bool // the libraries above have made the request, with its credentials
	Connected bool // a connection was handed to it, so bytes may have left
	Response  *http.Response
	Err       error // the transport's, with the context's end in its chain
}

// Trip is the innermost round tripper of one call.
type Trip struct {
	sender    *arbiter.Sender
	transport *http.Transport
	done      chan struct{}

	mu      sync.Mutex
	closed  bool
	outcome Outcome
}

// New takes a result of [Transport].
func New(s *arbiter.Sender, t *http.Transport) *Trip {
	return &Trip{sender: s, transport: t, done: make(chan struct{})}
}

// RoundTrip sends the first request, unless the trip was closed.
func (t *Trip) RoundTrip(req *http.Request) (*http.Response, error) {
	if err := t.enter(); err != nil {
		return nil, err
	}
	ctx := req.Context()
	req = req.WithContext(httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GotConn: func(httptrace.GotConnInfo) {
			t.mu.Lock()
			defer t.mu.Unlock()
			t.outcome.Connected = true
		}}))
	req.GetBody = nil // nothing to replay
	resp, err := t.sender.RoundTrip(t.transport, req)
	if end := ctx.Err(); err != nil && end != nil && !errors.Is(err, end) {
		err = fmt.Errorf("%w: %w", end, err)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.outcome.Response, t.outcome.Err = resp, err
	close(t.done)
	return resp, err
}

func (t *Trip) enter() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case t.closed:
		return errGivenUp
	case t.outcome.Entered:
		return errSecondRequest
	}
	t.outcome.Entered = true
	return nil
}

// Close keeps any later request from being sent. It returns false if one has entered already.
func (t *Trip) Close() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.closed = !t.outcome.Entered
	return t.closed
}

// Done is closed when the transport has answered.
func (t *Trip) Done() <-chan struct{} { return t.done }

// Outcome is final once Done is closed, or Close has returned true.
func (t *Trip) Outcome() Outcome {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.outcome
}
