package s3

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/smithy-go"

	"twok/arbiter/internal/once"
)

// call is the one request of a call. The SDK passes it to httpClient in the context.
type call struct{ *once.Trip }

type callKey struct{}

func (r *Register) newCall(ctx context.Context) (context.Context, call) {
	c := call{once.New(r.sender, r.transport)}
	return context.WithValue(ctx, callKey{}, c), c
}

func (c call) header() http.Header {
	if resp := c.Outcome().Response; resp != nil {
		return resp.Header
	}
	return http.Header{}
}

func (c call) outcome(put, ifMatch bool, err error) outcome {
	o := outcome{Outcome: c.Outcome(), put: put, ifMatch: ifMatch, err: err}
	if o.Response != nil {
		o.status = o.Response.StatusCode
	}
	if api, ok := errors.AsType[smithy.APIError](err); ok {
		o.code = api.ErrorCode()
	}
	return o
}

// newTransport takes the certificates that the AWS chain names from its client.
func newTransport(chain aws.HTTPClient) *http.Transport {
	b, ok := chain.(*awshttp.BuildableClient)
	if !ok {
		b = awshttp.NewBuildableClient()
	}
	t := once.Transport(b.GetTransport())
	t.Proxy = func(r *http.Request) (*url.URL, error) {
		if r.URL.Scheme != "https" { // without TLS a proxy may cache or resend; with TLS it only tunnels
			return nil, nil
		}
		return http.ProxyFromEnvironment(r)
	}
	return t
}

// httpClient sends what the SDK has signed, and keeps R1 and R4.
type httpClient struct{}

// Do implements aws.HTTPClient.
func (httpClient) Do(req *http.Request) (*http.Response, error) {
	c, ok := req.Context().Value(callKey{}).(call)
	if !ok {
		return nil, errors.New("a request that no call made")
	}
	return c.RoundTrip(req)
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
