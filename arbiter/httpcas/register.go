package httpcas

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"twok/arbiter"
	"twok/arbiter/internal/once"
	"twok/internal/connect"
)

const (
	// DefaultTimeout bounds a call whose context has no earlier deadline.
	DefaultTimeout = 5 * time.Second
	// MaxValue is the largest value in bytes, of Register and Server.
	MaxValue = 64 << 10

	// HeaderApplied with the value "no" is how Server marks a 503 that did nothing.
	HeaderApplied = "Twok-Applied"
)

// Config of a Register.
type Config struct {
	// URL of the value: http or https, with a path. A user in it is refused.
	URL string
	// TLS of an https URL; nil trusts the system's authorities.
	TLS *tls.Config
	// Roots are the authorities of an https URL, asked for each connection, so that a changed file is
	// noticed. nil: those of TLS.
	Roots func() *x509.CertPool
	// Authorization returns the value of that header ("Basic …", "Bearer …"), and
	// is asked for each request, so that a changed file is noticed. nil: none is sent.
	Authorization func() (string, error)
	// Timeout of one call; 0 is DefaultTimeout.
	Timeout time.Duration
	// Proxy returns the proxy that tunnels to an https URL, or nil. It may be nil itself.
	Proxy func(*url.URL) (*url.URL, error)
	// UnreachableHint is added to the error of a read that got no connection.
	UnreachableHint string
}

// Register is an arbiter.Register; see the package documentation.
type Register struct {
	url     string
	auth    func() (string, error)
	shown   string // for messages: no query
	timeout time.Duration
	address string             // host:port
	secure  func() *tls.Config // of the next connection; nil: plain text
	sender  arbiter.Sender
	proxy   connect.Proxy
	hint    string // Config.UnreachableHint

	lastRead atomic.Pointer[http.Header] // of the last value that was read
}

var _ arbiter.Register = (*Register)(nil)

// New checks the configuration and sends nothing. Its error is ErrMisconfigured.
func New(cfg Config) (*Register, error) {
	u, err := url.Parse(cfg.URL)
	fail := func(format string, args ...any) (*Register, error) {
		why := fmt.Sprintf(format, args...)
		return nil, fmt.Errorf("the arbiter's URL %s: %w: %s", shown(u), arbiter.ErrMisconfigured, why)
	}
	switch {
	case err != nil:
		// url.Error repeats the URL, and with it the password.
		if ue, ok := errors.AsType[*url.Error](err); ok {
			err = ue.Err
		}
		return nil, fmt.Errorf("the arbiter's URL: %w: %w", arbiter.ErrMisconfigured, err)
	case u.Scheme != "http" && u.Scheme != "https":
		return fail("scheme %q, want http or https", u.Scheme)
	case u.Hostname() == "":
		return fail("no host")
	case strings.Trim(u.Path, "/") == "":
		return fail("no path; the path is the record's name, for example %s/my-pair",
			strings.TrimRight(shown(u), "/"))
	case u.Fragment != "":
		return fail("it has a fragment (#%s), which is never sent", u.Fragment)
	case u.User != nil:
		return fail("it contains a user; set TWOK_ARBITER_USER and TWOK_ARBITER_PASSWORD_FILE instead")
	case cfg.TLS != nil && u.Scheme != "https":
		return fail("certificates are set but the URL is not https")
	case cfg.Timeout < 0:
		return nil, fmt.Errorf("the arbiter's timeout: %w: %v is negative",
			arbiter.ErrMisconfigured, cfg.Timeout)
	}
	r := &Register{url: u.String(), auth: cfg.Authorization, shown: shown(u),
		timeout: cmp.Or(cfg.Timeout, DefaultTimeout), proxy: cfg.Proxy, hint: cfg.UnreachableHint}
	port := "80"
	if u.Scheme == "https" {
		port = "443"
		r.secure = func() *tls.Config { return cfg.tlsFor(u.Hostname()) }
	}
	r.address = net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), port))
	return r, nil
}

// tlsFor is the TLS configuration of one connection, with the authorities as they are now.
func (cfg Config) tlsFor(host string) *tls.Config {
	c := cfg.TLS.Clone()
	if c == nil {
		c = &tls.Config{MinVersion: tls.VersionTLS12}
	}
	if cfg.Roots != nil {
		c.RootCAs = cfg.Roots()
	}
	c.ServerName = cmp.Or(c.ServerName, host)
	return c
}

// transport serves one request. It follows no redirect.
func (r *Register) transport() *http.Transport {
	t := once.Transport(&http.Transport{})
	if r.secure != nil {
		t.TLSClientConfig = r.secure()
	}
	r.proxy.Apply(t)
	return t
}

// shown is u for messages: no user, no query (it may hold a signature).
func shown(u *url.URL) string {
	c := *u
	c.User, c.RawQuery, c.Fragment, c.RawFragment = nil, "", "", ""
	return c.String()
}

// String is the URL, without its query.
func (r *Register) String() string { return r.shown }

// Reach makes a connection to the store and sends no request.
func (r *Register) Reach(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, r.timeout)
	defer cancel()
	t := r.transport()
	t.DialContext = func(ctx context.Context, _, address string) (net.Conn, error) {
		return arbiter.Dial(ctx, address)
	}
	scheme, _, _ := strings.Cut(r.url, ":")
	c, err := connect.Open(ctx, t, scheme, r.address)
	if err != nil {
		return fmt.Errorf("connect to %s: %w: %w", r.shown, arbiter.ErrUnavailable, err)
	}
	return c.Close()
}

// WriteError returns why the store takes no write, if it is a [Server] and its /healthz says so.
// Any other answer, and none, gives nil.
func (r *Register) WriteError(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, r.timeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, r.url, nil)
	if err != nil {
		return nil
	}
	req.URL = req.URL.ResolveReference(&url.URL{Path: "/healthz"})
	resp, err := r.sender.RoundTrip(r.transport(), req)
	if err != nil {
		return nil
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusServiceUnavailable || resp.Header.Get(HeaderApplied) != "no" {
		return nil
	}
	reason, _ := io.ReadAll(io.LimitReader(resp.Body, 1024)) // the status is the answer
	return errors.New(cmp.Or(strings.TrimSpace(string(reason)), resp.Status))
}

// Read implements arbiter.Register.
func (r *Register) Read(ctx context.Context) ([]byte, arbiter.Version, error) {
	noCache := func(h http.Header) { h.Set("Cache-Control", "no-cache") }
	a, err := r.do(ctx, http.MethodGet, nil, noCache)
	fail := func(class error, format string, args ...any) ([]byte, arbiter.Version, error) {
		return nil, arbiter.Absent, fmt.Errorf("read %s: %w: %w",
			r.shown, class, fmt.Errorf(format, args...))
	}
	if err != nil {
		remedy, class := transportClass(false, a.Connected, err)
		if class == arbiter.ErrUnavailable && !a.Connected && r.hint != "" {
			remedy += "; " + r.hint
		}
		return fail(class, "%w%s", err, remedy)
	}
	switch class := readClass(a.status); {
	case a.status == http.StatusNotFound || a.status == http.StatusGone:
		if err := once.RefuseCached(a.header); err != nil {
			return fail(arbiter.ErrMisconfigured, "%w", err)
		}
		return nil, arbiter.Absent, nil
	case class != nil:
		return fail(class, "%w", a.refusal())
	}
	if err := once.CheckValue(a.Response); err != nil { // R3
		return fail(arbiter.ErrMisconfigured, "%w", err)
	}
	if a.bodyErr != nil {
		return fail(arbiter.ErrUnavailable, "the response was truncated after %d bytes: %w",
			len(a.body), a.bodyErr)
	}
	if len(a.body) > MaxValue {
		return fail(arbiter.ErrMisconfigured, "the value has more than %d bytes; it is not a record",
			MaxValue)
	}
	r.lastRead.Store(&a.header)
	return a.body, arbiter.At(a.header.Get("ETag")), nil
}

// Advice implements arbiter.Adviser. It sends nothing.
func (r *Register) Advice(context.Context) ([]arbiter.Advice, error) {
	if header := r.lastRead.Load(); header != nil {
		return arbiter.AdviceOfServer(*header), nil
	}
	return nil, nil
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
	if prev.Exists() {
		if err := arbiter.StrongETag(prev.Tag()); err != nil { // R2
			return fail(arbiter.ErrConflict, "version %.80q was not issued by this store: %w",
				prev.Tag(), err)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, r.timeout) // for the PUT and the read that may follow
	defer cancel()
	a, err := r.do(ctx, http.MethodPut, next, func(h http.Header) {
		if prev.Exists() {
			h.Set("If-Match", prev.Tag())
		} else {
			h.Set("If-None-Match", "*")
		}
		h.Set("Content-Type", "application/json")
	})
	if err != nil {
		remedy, class := transportClass(true, a.Connected, err)
		if !a.Connected {
			err = fmt.Errorf("nothing was sent: %w", err)
		}
		return fail(class, "%w%s", err, remedy)
	}
	if a.status == http.StatusConflict && !prev.Exists() && r.absent(ctx) {
		return fail(arbiter.ErrMisconfigured, "%w, and there is no value: the directory %s is missing "+
			"on the server; create it there, or use a name without a directory", a.refusal(), r.directory())
	}
	if a.status == http.StatusNotModified {
		return fail(arbiter.ErrMisconfigured, "%w: PUT answered 304", arbiter.ErrIntercepted)
	}
	if class := putClass(a.status, prev.Exists(), a.header.Get(HeaderApplied) == "no"); class != nil {
		return fail(class, "%w", a.refusal())
	}
	if a.isWebPage() {
		return fail(arbiter.ErrUnknown, "%w: %s", arbiter.ErrIntercepted, a.describe())
	}
	return nil
}

// isWebPage looks at the body too, because a script that stores values may label a plain "OK" as
// HTML.
func (a answer) isWebPage() bool {
	return arbiter.IsWebPage(a.status, a.header) &&
		strings.HasPrefix(http.DetectContentType(a.body), "text/html")
}

// absent says whether a read shows that there is no value. It tells the two meanings of a 409 to a
// create apart: some stores say so if the value exists, WebDAV says so if its directory does not.
func (r *Register) absent(ctx context.Context) bool {
	_, v, err := r.Read(ctx)
	return err == nil && !v.Exists()
}

// directory is the URL of the directory that holds the value.
func (r *Register) directory() string {
	value := strings.TrimRight(r.shown, "/")
	return value[:strings.LastIndex(value, "/")+1]
}

// answer is what came back for one request.
type answer struct {
	once.Outcome
	method  string
	status  int
	header  http.Header
	body    []byte
	bodyErr error
	pasted  bool // the secret that was sent has quotes, or the word Bearer
}

// do sends one request. After an error only answer.Connected is meaningful.
func (r *Register) do(ctx context.Context, method string, body []byte,
	set func(http.Header)) (answer, error) {
	ctx, cancel := context.WithTimeout(ctx, r.timeout)
	defer cancel()
	a := answer{method: method}
	req, err := http.NewRequestWithContext(ctx, method, r.url, bytes.NewReader(body))
	if err != nil {
		return a, err
	}
	if method == http.MethodGet {
		req.Body, req.ContentLength = nil, 0
	}
	set(req.Header)
	if r.auth != nil {
		value, err := r.auth()
		if err != nil {
			return a, &authError{err}
		}
		req.Header.Set("Authorization", value)
		_, secret := credentials(value)
		a.pasted = bare(secret) != secret
	}
	trip := once.New(&r.sender, r.transport()) // R1
	resp, err := trip.RoundTrip(req)
	a.Outcome = trip.Outcome()
	if err != nil {
		return a, err
	}
	defer resp.Body.Close()
	a.status, a.header = resp.StatusCode, resp.Header
	a.body, a.bodyErr = io.ReadAll(io.LimitReader(resp.Body, MaxValue+1))
	return a, nil
}

// refusal is the error for a status that is no success.
func (a answer) refusal() error {
	return arbiter.Throttle(errors.New(a.describe()), a.status, a.header)
}

// describe is the status with the beginning of the body, and for some a remedy.
func (a answer) describe() string {
	s := fmt.Sprintf("%s answered %d %s", a.method, a.status, http.StatusText(a.status))
	start := strings.ToValidUTF8(string(a.body[:min(len(a.body), 160)]), "?")
	if text := strings.Join(strings.Fields(start), " "); text != "" {
		s += fmt.Sprintf(" (%q)", text)
	}
	if a.status/100 == 3 {
		s += fmt.Sprintf(", to %q; redirects are not followed: use the final URL",
			a.header.Get("Location"))
	}
	switch a.status {
	case http.StatusBadRequest:
		if strings.Contains(strings.ToUpper(string(a.body)), "HTTPS") { // Go and nginx say so
			s += "; the server speaks TLS: the URL has to begin with https://"
		}
	case http.StatusUnauthorized, http.StatusForbidden:
		s += "; check the credentials and the store's access rules"
		if a.pasted {
			s += "; the secret's file has quotes or the word Bearer, which are sent too"
		}
	case http.StatusMethodNotAllowed, http.StatusNotImplemented:
		s += "; does this store accept PUT?"
	}
	return s
}
