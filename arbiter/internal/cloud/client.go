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
	"time"

	"twok/arbiter"
	"twok/arbiter/internal/once"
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
	t := once.Transport(&http.Transport{TLSClientConfig: &tls.Config{MinVersion: tls.VersionTLS12}})
	if c.Roots != nil {
		t.TLSClientConfig.RootCAs = c.Roots()
	}
	c.Proxy.Apply(t)
	return t
}

// Do sends req once, with this body. An error has a class, and says that no whole answer came.
func (c *Client) Do(ctx context.Context, req *http.Request, body []byte) (Answer, error) {
	req = req.WithContext(ctx)
	req.Body, req.ContentLength = nil, int64(len(body))
	if len(body) > 0 {
		req.Body = io.NopCloser(bytes.NewReader(body))
	}
	a := Answer{method: req.Method}
	trip := once.New(&c.sender, c.Transport())
	resp, err := trip.RoundTrip(req)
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
	if trip.Outcome().Connected {
		return a, Errorf(a.inDoubt(), "%s got no complete response: %w", a.method, err)
	}
	if remedy, class := remedies.Classify(false, false, err); remedy != "" {
		return a, Errorf(class, "%w; %s", err, remedy)
	}
	return a, Errorf(arbiter.ErrUnavailable, "nothing was sent: %w", err)
}

var remedies = once.Remedies{
	Certificate: "check this machine's clock and CAs; " +
		"TWOK_ARBITER_CA_FILE, if it is set, replaces those CAs",
	NoTLS: "the endpoint does not use TLS",
}
