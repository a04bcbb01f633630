package gcs

import (
	"cmp"
	"context"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"sync/atomic"
	"time"

	"twok/arbiter"
	"twok/arbiter/internal/cloud"
)

// Config of a Register.
type Config struct {
	// Bucket and Object name the object.
	Bucket, Object string
	// Endpoint is the URL of the service. Empty: https://storage.googleapis.com.
	Endpoint string
	// Credentials returns the JSON key of a service account. It is asked for each request, so that
	// a changed file is noticed.
	Credentials func() (string, error)
	// Roots returns the CAs for a connection. nil: the system's.
	Roots func() *x509.CertPool
	// Proxy returns the proxy that tunnels to an https URL, or nil. It may be nil itself.
	Proxy func(*url.URL) (*url.URL, error)
	// Timeout of one call; 0 is five seconds.
	Timeout time.Duration
	// Unpaced sends a swap at once, however young the value is. That is for swaps that are to race.
	Unpaced bool
}

// Register is an arbiter.Register; see the package documentation.
type Register struct {
	cfg      Config
	endpoint *url.URL
	client   cloud.Client
	tokens   tokens
	pace     pace
	replaced atomic.Pointer[string] // the last generation that a swap has overwritten
}

var _ arbiter.Register = (*Register)(nil)

var (
	bucketName = regexp.MustCompile(`^[a-z0-9][a-z0-9._-]{1,220}[a-z0-9]$`)
	// generation excludes 0, which as a condition means "there is no object".
	generation = regexp.MustCompile(`^[1-9][0-9]{0,18}$`)
)

// New checks the configuration and the form of the credentials, and sends nothing. Its error is
// ErrMisconfigured.
func New(cfg Config) (*Register, error) {
	cfg.Timeout = cmp.Or(cfg.Timeout, cloud.DefaultTimeout)
	r := &Register{cfg: cfg, client: cloud.Client{Roots: cfg.Roots, Proxy: cfg.Proxy}}
	var err error
	r.endpoint, err = cloud.ParseEndpoint(cmp.Or(cfg.Endpoint, "https://storage.googleapis.com"))
	if err = cmp.Or(cfg.check(), err); err != nil {
		return nil, fmt.Errorf("%s: %w: %w", r, arbiter.ErrMisconfigured, err)
	}
	r.tokens = tokens{read: cfg.Credentials, issue: r.issue}
	if _, err := r.tokens.load(); err != nil {
		return nil, fmt.Errorf("%s: %w", r, err)
	}
	return r, nil
}

func (cfg Config) check() error {
	switch {
	case !bucketName.MatchString(cfg.Bucket):
		return errors.New("a bucket's name is 3 or more lower-case letters, digits, '.', '_' and '-'")
	case cfg.Credentials == nil:
		return errors.New("it has no credentials")
	case cfg.Timeout < 0:
		return fmt.Errorf("the timeout %v is negative", cfg.Timeout)
	}
	return cloud.CheckName(cfg.Object)
}

// String is the object as a URL.
func (r *Register) String() string { return "gs://" + r.cfg.Bucket + "/" + r.cfg.Object }

// Read implements arbiter.Register.
func (r *Register) Read(ctx context.Context) ([]byte, arbiter.Version, error) {
	value, version, err := r.read(ctx)
	if err != nil {
		return nil, arbiter.Absent, fmt.Errorf("read %s: %w", r, err)
	}
	return value, version, nil
}

func (r *Register) read(ctx context.Context) ([]byte, arbiter.Version, error) {
	a, err := r.get(ctx, "alt=media")
	tag := a.Header.Get("X-Goog-Generation")
	switch {
	case err != nil:
		return nil, arbiter.Absent, err
	case a.saysAbsent():
		return nil, arbiter.Absent, a.CheckRead()
	case a.Status != http.StatusOK:
		return nil, arbiter.Absent, a.refusal()
	case !generation.MatchString(tag):
		return nil, arbiter.Absent, cloud.Errorf(arbiter.ErrMisconfigured,
			"the reply has no generation; check the endpoint, and any proxy in front of it")
	}
	if mayBeYoung(a.Header) {
		r.pace.saw(tag)
	}
	return a.Body, arbiter.At(tag), a.CheckRead()
}

// CompareAndSwap implements arbiter.Register.
func (r *Register) CompareAndSwap(ctx context.Context, prev arbiter.Version, next []byte) error {
	if err := r.swap(ctx, prev, next); err != nil {
		return fmt.Errorf("swap %s: %w", r, err)
	}
	return nil
}

func (r *Register) swap(ctx context.Context, prev arbiter.Version, next []byte) error {
	if err := cloud.CheckSize(next); err != nil {
		return err
	}
	if prev.Exists() && !generation.MatchString(prev.Tag()) {
		return cloud.Errorf(arbiter.ErrConflict, "version %.80q was not issued by this store",
			prev.Tag())
	}
	ctx, cancel := context.WithTimeout(ctx, r.cfg.Timeout)
	defer cancel()
	if !r.cfg.Unpaced {
		r.pace.wait(ctx)
	}
	a, err := r.upload(ctx, cmp.Or(prev.Tag(), "0"), next)
	if err != nil {
		return err
	}
	if a.Status != http.StatusOK {
		return a.uploadRefusal()
	}
	var stored struct{ Generation string }
	if json.Unmarshal(a.Body, &stored) != nil || !generation.MatchString(stored.Generation) {
		return a.Unexpected("")
	}
	r.pace.saw(stored.Generation)
	if prev.Exists() {
		r.replaced.Store(new(prev.Tag()))
	}
	return nil
}

// Advice implements arbiter.Adviser. It asks for a generation that was overwritten, because no
// upload's answer shows versioning, and the bucket's settings would need another permission.
func (r *Register) Advice(ctx context.Context) ([]arbiter.Advice, error) {
	old := r.replaced.Load()
	if old == nil {
		return nil, nil
	}
	a, err := r.get(ctx, "generation="+*old)
	switch {
	case err != nil:
	case a.saysAbsent():
		return nil, nil
	case a.Status == http.StatusOK:
		return []arbiter.Advice{{
			What:   "the bucket keeps old versions, and a pair writes about 3,000 a day",
			Remedy: "turn versioning off, or expire old versions: docs/arbiters/gcs.md#old-versions",
		}}, nil
	default:
		err = a.refusal()
	}
	return nil, fmt.Errorf("look for old versions of %s: %w", r, err)
}
