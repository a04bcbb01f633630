package kept

import (
	"context"
	"net"
	"net/http"
	"sync"
	"time"

	"twok/arbiter"
)

// waitLimit ends each step before a request's body. net/http connects beyond the request's end.
const waitLimit = 10 * time.Second

// Transport is an http.RoundTripper. It follows no redirect.
type Transport struct {
	// Like returns a new transport of the register, with its proxy and its present certificates.
	Like func() *http.Transport
	// Authorize changes a copy of each request. It may be nil.
	Authorize func(*http.Request) error
	// Refused is called after a 401 or 403. It may be nil.
	Refused func()

	mu      sync.Mutex
	current *http.Transport // dropped after an error, so that a changed CA is noticed
}

func (k *Transport) transport() *http.Transport {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.current != nil {
		return k.current
	}
	t := k.Like()
	t.DisableKeepAlives = false
	t.IdleConnTimeout = time.Minute
	t.TLSHandshakeTimeout = waitLimit
	t.ExpectContinueTimeout = waitLimit
	t.DialContext = func(ctx context.Context, _, address string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, waitLimit)
		defer cancel()
		return arbiter.Dial(ctx, address)
	}
	k.current = t
	return t
}

// RoundTrip implements http.RoundTripper.
func (k *Transport) RoundTrip(req *http.Request) (*http.Response, error) {
	sent := req.Clone(req.Context())
	if k.Authorize != nil {
		if err := k.Authorize(sent); err != nil {
			if req.Body != nil {
				req.Body.Close() // it was not read
			}
			return nil, err
		}
	}
	t := k.transport()
	resp, err := t.RoundTrip(sent)
	if err != nil {
		t.CloseIdleConnections()
		k.mu.Lock()
		defer k.mu.Unlock()
		k.current = nil
		return nil, err
	}
	resp.Request = req // a library prints it, and it has no secret
	if k.Refused != nil &&
		(resp.StatusCode == http.StatusUnauthorized || resp.StatusCode == http.StatusForbidden) {
		k.Refused()
	}
	return resp, nil
}

// Do is RoundTrip, by the name that the SDKs of AWS and Azure use.
func (k *Transport) Do(req *http.Request) (*http.Response, error) { return k.RoundTrip(req) }
