package s3

import (
	"bytes"
	"cmp"
	"context"
	"crypto/md5"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"github.com/aws/aws-sdk-go-v2/aws"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	awss3 "github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/smithy-go"
	"github.com/aws/smithy-go/logging"

	"twok/arbiter"
	"twok/arbiter/internal/once"
)

const (
	// DefaultTimeout bounds a call whose context has no earlier deadline.
	DefaultTimeout = 5 * time.Second
	// MaxValue is the largest value in bytes.
	MaxValue = 64 << 10
)

// Config of a Register.
type Config struct {
	// Bucket and Key name the object.
	Bucket, Key string
	// Region of the bucket. Empty: the AWS chain's, or us-east-1 if there is an Endpoint.
	Region string
	// Endpoint is the URL of a store that is not AWS. Empty: the AWS chain's, else AWS.
	Endpoint string
	// PathStyle puts the bucket into the path of the URL instead of the host name.
	PathStyle bool
	// Timeout of one call; 0 is DefaultTimeout.
	Timeout time.Duration
	// ProofKey names the object in which a probe notes that the store needs If-Match without quotes
	// (R11). Empty: If-Match always has its quotes.
	ProofKey string

	credentials aws.CredentialsProvider // for tests; nil: the AWS chain
}

// Register is an arbiter.Register; see the package documentation.
type Register struct {
	bucket, key, shown string
	timeout            time.Duration
	client             *awss3.Client
	sender             *arbiter.Sender
	transport          *http.Transport
	keeper             *keeper                      // is notified of refusals; may be nil
	lastRead           *atomic.Pointer[http.Header] // came with the last value, for Advice

	proof    *Register // of Config.ProofKey, or nil
	form     *form     // what proof says, or nil
	unquoted bool      // the form of If-Match where there is no proof
}

var _ arbiter.Register = (*Register)(nil)

// New checks the configuration, reads the AWS chain's files, and sends nothing.
// Its error is ErrMisconfigured.
func New(cfg Config) (*Register, error) {
	r := &Register{bucket: cfg.Bucket, key: cfg.Key, timeout: cmp.Or(cfg.Timeout, DefaultTimeout),
		shown: "s3://" + cfg.Bucket + "/" + cfg.Key, sender: new(arbiter.Sender),
		lastRead: new(atomic.Pointer[http.Header])}
	fail := func(format string, args ...any) (*Register, error) {
		return nil, fmt.Errorf("the arbiter %s: %w: %w",
			r.shown, arbiter.ErrMisconfigured, fmt.Errorf(format, args...))
	}
	if err := cfg.check(); err != nil {
		return fail("%w", err)
	}
	chain, err := loadChain()
	if err != nil {
		return fail("the AWS configuration: %w; check AWS_PROFILE, "+
			"AWS_CONFIG_FILE and what they refer to",
			err)
	}
	cfg.Region = cmp.Or(cfg.Region, chain.Region)
	if cfg.Region == "" && (cfg.Endpoint != "" || chain.BaseEndpoint != nil) {
		cfg.Region = "us-east-1" // what such stores call themselves
	}
	if cfg.Region == "" {
		return fail("no region: add ?region=…, or set AWS_REGION")
	}
	r.transport = newTransport(chain.HTTPClient)
	r.keeper = &keeper{chain: chain.Credentials}
	if cfg.credentials != nil {
		r.keeper.chain = cfg.credentials
	}
	r.client = awss3.NewFromConfig(chain, func(o *awss3.Options) {
		o.Region, o.UsePathStyle = cfg.Region, cfg.PathStyle
		if cfg.Endpoint != "" {
			o.BaseEndpoint = aws.String(cfg.Endpoint)
		}
		o.Credentials = r.keeper
		o.HTTPClient = httpClient{}
		o.HTTPSignerV4 = signer{}
		o.Retryer, o.RetryMaxAttempts = aws.NopRetryer{}, 0                       // R1
		o.RequestChecksumCalculation = aws.RequestChecksumCalculationWhenRequired // R6
		o.ResponseChecksumValidation = aws.ResponseChecksumValidationWhenRequired // else it logs
		o.Logger, o.ClientLogMode = logging.Nop{}, 0
		o.ContinueHeaderThresholdBytes = -1 // no Expect, because two answers are harder to read than one
	})
	if cfg.ProofKey != "" {
		r.useProof(aws.ToString(r.client.Options().BaseEndpoint), cfg.ProofKey)
	}
	return r, nil
}

func (cfg Config) check() error {
	switch {
	case cfg.Bucket == "":
		return errors.New("it has no bucket; use s3://BUCKET/KEY")
	case strings.Trim(cfg.Bucket, "abcdefghijklmnopqrstuvwxyz0123456789.-") != "" ||
		len(cfg.Bucket) < 3 || len(cfg.Bucket) > 63:
		return errors.New("invalid bucket name: use 3 to 63 lower-case letters, digits, '.' and '-'")
	case strings.HasSuffix(cfg.Bucket, "--x-s3"):
		return errors.New("directory buckets are not supported; use a general purpose bucket")
	case cfg.Key == "":
		return errors.New("it has no key; use one for each pair, for example my-pair")
	case len(cfg.Key) > 900 || !utf8.ValidString(cfg.Key) ||
		strings.ContainsFunc(cfg.Key, func(c rune) bool { return c < ' ' || c == 0x7f }):
		return errors.New("the key must be at most 900 bytes of UTF-8 without control characters")
	case cfg.ProofKey == cfg.Key:
		return errors.New("the proof's key must differ from the value's key")
	case cfg.Timeout < 0:
		return fmt.Errorf("the timeout %v is negative", cfg.Timeout)
	}
	for _, segment := range strings.Split(cfg.Key, "/") {
		if segment == "" || segment == "." || segment == ".." {
			return fmt.Errorf("the key has the segment %q, which proxies and stores rewrite", segment)
		}
	}
	if cfg.Endpoint == "" {
		return nil
	}
	u, err := url.Parse(cfg.Endpoint)
	switch {
	case err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "":
		return errors.New("the endpoint must be http://HOST[:PORT] or https://HOST[:PORT]")
	case u.User != nil:
		return errors.New("the endpoint contains a user; credentials come from the AWS credential " +
			"chain: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_PROFILE")
	case u.RawQuery != "" || u.Fragment != "":
		return errors.New("the endpoint has a query or a fragment")
	}
	return nil
}

// String is the object as a URL.
func (r *Register) String() string { return r.shown }

// Read implements arbiter.Register.
func (r *Register) Read(ctx context.Context) ([]byte, arbiter.Version, error) {
	ctx, cancel := context.WithTimeout(ctx, r.timeout)
	defer cancel()
	r.learnForm() // beside the read, so that a swap does not have to wait for it
	var last string
	for range maxReads {
		value, tag, err := r.get(ctx)
		if err != nil {
			return nil, arbiter.Absent, fmt.Errorf("read %s: %w", r.shown, err)
		}
		if value == nil {
			return nil, arbiter.Absent, nil
		}
		// R8: the same pair twice is not torn, because the tag was read again after the value was seen.
		pair := tag + " " + string(value)
		if tagMatches(tag, value) || pair == last {
			return value, arbiter.At(tag), nil
		}
		last = pair
	}
	return nil, arbiter.Absent, fmt.Errorf("read %s: %w: the value keeps being overwritten, "+
		"and is returned with the ETag of another value", r.shown, arbiter.ErrUnavailable)
}

// maxReads is how often Read asks while the ETag does not match the value.
const maxReads = 4

// tagMatches is false if the tag looks like the MD5 of the content and is not.
func tagMatches(tag string, value []byte) bool {
	sum, err := hex.DecodeString(strings.Trim(tag, `"`))
	if err != nil || len(sum) != md5.Size {
		return true // not an MD5, so it cannot be checked
	}
	return md5.Sum(value) == [md5.Size]byte(sum)
}

// get makes one request. A nil value without an error is absent.
func (r *Register) get(ctx context.Context) (value []byte, tag string, err error) {
	fail := func(class error, format string, args ...any) ([]byte, string, error) {
		return nil, "", fmt.Errorf("%w: %w", class, fmt.Errorf(format, args...))
	}
	ctx, c := r.newCall(ctx)
	out, err := r.client.GetObject(ctx, &awss3.GetObjectInput{Bucket: &r.bucket, Key: &r.key})
	if err == nil {
		defer out.Body.Close()
	}
	header := c.header()
	v := classify(c.outcome(false, false, err))
	switch cached := once.RefuseCached(header); {
	case v.class == nil && cached != nil:
		return fail(arbiter.ErrMisconfigured, "%w", cached)
	case v.absent:
		return nil, "", nil
	case v.class == nil && err != nil: // 200, but the SDK could not read the answer
		return fail(arbiter.ErrUnavailable, "%w", describe(ctx, c, v, err))
	case v.class != nil:
		return fail(v.class, "%w", r.refusal(ctx, c, v, err))
	}
	if err := once.CheckValue(c.Outcome().Response); err != nil { // R3
		return fail(arbiter.ErrMisconfigured, "%w", err)
	}
	value, err = io.ReadAll(io.LimitReader(out.Body, MaxValue+1))
	if err != nil {
		return fail(arbiter.ErrUnavailable, "the response was truncated after %d bytes: %w",
			len(value), err)
	}
	if len(value) > MaxValue {
		return fail(arbiter.ErrMisconfigured, "the value has more than %d bytes; it is not a record",
			MaxValue)
	}
	r.lastRead.Store(&header)
	return value, header.Get("ETag"), nil
}

// CompareAndSwap implements arbiter.Register.
func (r *Register) CompareAndSwap(ctx context.Context, prev arbiter.Version, next []byte) error {
	fail := func(class error, format string, args ...any) error {
		return fmt.Errorf("swap %s: %w: %w", r.shown, class, fmt.Errorf(format, args...))
	}
	if len(next) > MaxValue {
		return fail(arbiter.ErrMisconfigured, "the new value has %d bytes, the limit is %d",
			len(next), MaxValue)
	}
	ctx, cancel := context.WithTimeout(ctx, r.timeout)
	defer cancel()
	in := &awss3.PutObjectInput{
		Bucket: &r.bucket, Key: &r.key, Body: bytes.NewReader(next),
		ContentLength: aws.Int64(int64(len(next))), ContentType: aws.String("application/json"),
	}
	if prev.Exists() {
		if err := arbiter.StrongETag(prev.Tag()); err != nil { // R2
			return fail(arbiter.ErrConflict, "version %.80q was not issued by this store: %w",
				prev.Tag(), err)
		}
		in.IfMatch = aws.String(r.ifMatch(ctx, prev.Tag()))
	} else {
		in.IfNoneMatch = aws.String("*")
	}
	ctx, c := r.newCall(ctx)
	_, err := r.client.PutObject(ctx, in)
	o := c.outcome(true, prev.Exists(), err)
	if o.status == http.StatusNotModified {
		return fail(arbiter.ErrMisconfigured, "%w: PUT answered 304", arbiter.ErrIntercepted)
	}
	if v := classify(o); v.class != nil {
		return fail(v.class, "%w", r.refusal(ctx, c, v, err))
	}
	if arbiter.IsWebPage(o.status, c.header()) {
		return fail(arbiter.ErrUnknown, "%w: PUT answered 200 with HTML and no ETag",
			arbiter.ErrIntercepted)
	}
	return nil
}

// refusal describes a request that failed, and notes what the next call has to do differently.
func (r *Register) refusal(ctx context.Context, c call, v result, err error) error {
	o := c.outcome(false, false, err)
	err = describe(ctx, c, v, err)
	switch {
	case v.class == arbiter.ErrConflict:
		r.invalidateForm()
	case v.class == arbiter.ErrForbidden && r.keeper != nil:
		return r.keeper.refused(err)
	case o.code == "SlowDown": // AWS's 429 is a 503 without Retry-After
		o.status = http.StatusTooManyRequests
	}
	return arbiter.Throttle(err, o.status, c.header())
}

// describe says what happened and what to do, and has the context's end in its chain.
func describe(ctx context.Context, c call, v result, err error) error {
	o := c.outcome(false, false, err)
	err = cmp.Or(o.Err, err) // after the context's end the SDK drops the transport's error
	var text string
	switch {
	case o.status == 0 && o.Connected:
		text = "no answer"
	case o.status == 0:
		text = "nothing was sent"
	default:
		text = fmt.Sprintf("the store answered %d %s", o.status, http.StatusText(o.status))
		if api, ok := errors.AsType[smithy.APIError](err); ok && api.ErrorCode() != "" {
			text += fmt.Sprintf(" (%s: %.200q)", api.ErrorCode(), api.ErrorMessage())
			err = nil
		}
	}
	if region := c.header().Get("X-Amz-Bucket-Region"); region != "" && o.status >= 300 {
		text += ", the bucket is in " + region
	}
	if re, ok := errors.AsType[*awshttp.ResponseError](o.err); ok && re.ServiceRequestID() != "" {
		text += ", request " + re.ServiceRequestID()
	}
	if v.remedy != "" {
		text += "; " + v.remedy
	}
	end := ctx.Err()
	switch {
	case err == nil && end == nil:
		return errors.New(text)
	case err == nil:
		return fmt.Errorf("%s: %w", text, end)
	case end == nil || errors.Is(err, end):
		return fmt.Errorf("%s: %w", text, err)
	}
	return fmt.Errorf("%s: %w: %w", text, end, err)
}
