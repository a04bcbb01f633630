package cloud

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptrace"
	"sync/atomic"
	"time"

	"twok/arbiter"
	"twok/internal/connect"
)

const (
	// DefaultTimeout bounds a call whose context has no earlier deadline.
	DefaultTimeout = 5 * time.Second
	// MaxValue is the largest value in bytes.
	MaxValue = 64 << 10
)

// Errorf makes an error of one of package arbiter's classes.
func Errorf(class error, format string, args ...any) error {
	return fmt.Errorf("%w: %w", class, fmt.Errorf(format, args...))
}

// Client sends the requests of one register.
type Client struct {
	Roots func() *x509.CertPool // nil: the system's
	Proxy connect.Proxy         // nil: none

	sender arbiter.Sender
}

// Transport serves one request, with the CAs as they are now.
func (c *Client) Transport() *http.Transport {
	t := &http.Transport{
		DisableKeepAlives:      true,
		DisableCompression:     true,
		Protocols:              new(http.Protocols),
		MaxResponseHeaderBytes: 64 << 10,
		TLSClientConfig:        &tls.Config{MinVersion: tls.VersionTLS12},
	}
	t.Protocols.SetHTTP1(true)
	if c.Roots != nil {
		t.TLSClientConfig.RootCAs = c.Roots()
	}
	c.Proxy.Apply(t)
	return t
}

// Do sends req once, with this body. An error has a class, and says that no whole answer came.
func (c *Client) Do(ctx context.Context, req *http.Request, body []byte) (Answer, error) {
	var connected atomic.Bool
	req = req.WithContext(httptrace.WithClientTrace(ctx,
		&httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connected.Store(true) }}))
	req.Body, req.GetBody, req.ContentLength = nil, nil, int64(len(body))
	if len(body) > 0 {
		req.Body = io.NopCloser(bytes.NewReader(body))
	}
	a := Answer{method: req.Method}
	resp, err := c.sender.RoundTrip(c.Transport(), req)
	if err == nil {
		defer resp.Body.Close()
		a.Status, a.Header = resp.StatusCode, resp.Header
		a.delimited = resp.ContentLength >= 0 || len(resp.TransferEncoding) > 0
		a.Body, err = io.ReadAll(io.LimitReader(resp.Body, MaxValue+1))
	}
	if err == nil {
		return a, nil
	}
	if ctx.Err() != nil && !errors.Is(err, ctx.Err()) {
		err = fmt.Errorf("%w: %w", ctx.Err(), err)
	}
	if connected.Load() {
		return a, Errorf(a.inDoubt(), "%s got no complete response: %w", a.method, err)
	}
	return a, notConnected(err)
}

func notConnected(err error) error {
	if _, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return Errorf(arbiter.ErrMisconfigured, "%w; check this machine's clock and CAs; "+
			"TWOK_ARBITER_CA_FILE, if it is set, replaces those CAs", err)
	}
	if _, ok := errors.AsType[tls.RecordHeaderError](err); ok {
		return Errorf(arbiter.ErrMisconfigured, "%w; the endpoint does not use TLS", err)
	}
	return Errorf(arbiter.ErrUnavailable, "nothing was sent: %w", err)
}
