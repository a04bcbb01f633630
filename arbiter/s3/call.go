package s3

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/smithy-go"

	"twok/arbiter"
)

// call is what happened to the one request of a call.
type call struct {
	sender *arbiter.Sender

	mu        sync.Mutex
	requests  int
	connected bool
	resp      *http.Response
	failed    error // the transport's; after the context's end the SDK drops it
}

type callKey struct{}

func withCall(ctx context.Context, s *arbiter.Sender) (context.Context, *call) {
	c := &call{sender: s}
	return context.WithValue(ctx, callKey{}, c), c
}

func (c *call) response() *http.Response {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.resp
}

// cause is the transport's error if it had one, and otherwise err, the SDK's.
func (c *call) cause(err error) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return cmp.Or(c.failed, err)
}

func (c *call) header() http.Header {
	if resp := c.response(); resp != nil {
		return resp.Header
	}
	return http.Header{}
}

func (c *call) outcome(put, ifMatch bool, err error) outcome {
	c.mu.Lock()
	defer c.mu.Unlock()
	o := outcome{put: put, ifMatch: ifMatch, requests: c.requests, connected: c.connected, err: err}
	if c.resp != nil {
		o.status = c.resp.StatusCode
	}
	if api, ok := errors.AsType[smithy.APIError](err); ok {
		o.code = api.ErrorCode()
	}
	return o
}

var errSecondRequest = errors.New("a second request in one call was stopped")

// httpClient sends what the SDK has signed, and keeps R1 and R4. It uses a transport instead of an
// http.Client, because a transport follows no redirect.
type httpClient struct{ transport *http.Transport }

// newHTTPClient takes the certificates that the AWS chain names from its client.
func newHTTPClient(chain aws.HTTPClient) *httpClient {
	b, ok := chain.(*awshttp.BuildableClient)
	if !ok {
		b = awshttp.NewBuildableClient()
	}
	t := b.GetTransport()
	t.DisableKeepAlives = true  // R1: with a fresh connection net/http never resends
	t.DisableCompression = true // gzip makes ETags weak
	t.ForceAttemptHTTP2 = false
	t.Protocols = new(http.Protocols)
	t.Protocols.SetHTTP1(true)
	t.MaxResponseHeaderBytes = 64 << 10
	t.Proxy = func(r *http.Request) (*url.URL, error) {
		if r.URL.Scheme != "https" { // without TLS a proxy may cache or resend; with TLS it only tunnels
			return nil, nil
		}
		return http.ProxyFromEnvironment(r)
	}
	return &httpClient{t}
}

// Do implements aws.HTTPClient.
func (h *httpClient) Do(req *http.Request) (*http.Response, error) {
	c, _ := req.Context().Value(callKey{}).(*call)
	if c == nil {
		return nil, errors.New("a request that no call made")
	}
	c.mu.Lock()
	c.requests++
	n := c.requests
	c.mu.Unlock()
	if n > 1 {
		return nil, errSecondRequest
	}
	trace := &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.connected = true
	}}
	req = req.WithContext(httptrace.WithClientTrace(req.Context(), trace))
	req.GetBody = nil // R1: nothing to replay
	resp, err := c.sender.RoundTrip(h.transport, req)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.resp, c.failed = resp, err
	return resp, err
}

// signer signs each request anew (R9). The SDK's signer caches what it derived from a secret for a
// day, by the key's ID only, so it would go on using a secret that was replaced.
type signer struct{}

// SignHTTP implements awss3.HTTPSignerV4, with the options that the SDK has for S3.
func (signer) SignHTTP(ctx context.Context, c aws.Credentials, r *http.Request,
	payloadHash, service, region string, at time.Time, optFns ...func(*v4.SignerOptions)) error {
	s := v4.NewSigner(func(o *v4.SignerOptions) { o.DisableURIPathEscaping = true })
	return s.SignHTTP(ctx, c, r, payloadHash, service, region, at, optFns...)
}
