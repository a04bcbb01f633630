package notify

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/net/http/httpproxy"

	"twok/internal/release"
	"twok/internal/ui"
)

const callTimeout = 10 * time.Second

// ProxyPrefix makes HTTPS_PROXY and NO_PROXY apply to this package alone. Without it, the requests
// to the API servers and to a cloud's store would take the proxy too.
const ProxyPrefix = "NOTIFY_"

// Hook is a URL in a file, and the route to it.
type Hook struct {
	File  string // empty: there is none
	proxy httpproxy.Config
}

// NewHook takes the proxy for an https URL from getenv. Plain HTTP stays direct, because a proxy
// would see the URL.
func NewHook(file string, getenv func(string) string) Hook {
	get := func(upper, lower string) string {
		return cmp.Or(getenv(ProxyPrefix+upper), getenv(upper), getenv(lower))
	}
	return Hook{file, httpproxy.Config{
		HTTPSProxy: get("HTTPS_PROXY", "https_proxy"), NoProxy: get("NO_PROXY", "no_proxy")}}
}

// Equal says whether both have the same usable URL, and the same route to it.
func (h Hook) Equal(other Hook) bool {
	a, errA := readURL(h.File)
	b, errB := readURL(other.File)
	return errA == nil && errB == nil && a.url.String() == b.url.String() && a.text == b.text &&
		h.proxy == other.proxy
}

// Post sends a message once. answer is the beginning of the response, even beside an error.
func (h Hook) Post(ctx context.Context, m Message) (answer string, err error) {
	e, err := awaitURL(ctx, h.File)
	if err != nil {
		return "", err
	}
	body, err := e.body(m)
	if err != nil { // its text may quote a key from the template
		return "", fmt.Errorf("%s: %w", h.File, errTemplate)
	}
	return h.call(ctx, http.MethodPost, e, body)
}

// Get calls the URL once, as a heartbeat.
func (h Hook) Get(ctx context.Context) (answer string, err error) {
	e, err := awaitURL(ctx, h.File)
	if err != nil {
		return "", err
	}
	return h.call(ctx, http.MethodGet, e, nil)
}

func (h Hook) call(ctx context.Context, method string, e endpoint, body []byte) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	fail := func(err error) error {
		return fmt.Errorf("call the URL in %s: %w", h.File, withoutURL(err))
	}
	req, err := http.NewRequestWithContext(ctx, method, e.url.String(), bytes.NewReader(body))
	if err != nil {
		return "", fail(err)
	}
	req.Header.Set("User-Agent", "twok/"+release.Version)
	if bytes.HasPrefix(body, []byte("{")) {
		req.Header.Set("Content-Type", "application/json; charset=UTF-8")
	} else if body != nil {
		req.Header.Set("Content-Type", "text/plain; charset=UTF-8")
	}
	if user := e.url.User; user != nil {
		password, _ := user.Password()
		req.SetBasicAuth(user.Username(), password)
	}
	resp, err := h.transport().RoundTrip(req)
	if err != nil {
		return "", fail(cmp.Or(ctx.Err(), err))
	}
	defer resp.Body.Close()
	answer := e.beginning(resp.Body, req.Header.Get("Authorization"))
	if resp.StatusCode/100 != 2 {
		return answer, fail(statusError{"the server", resp.StatusCode, retryAfter(resp.Header)})
	}
	return answer, nil
}

// words are what a secret consists of, however a server has quoted or escaped the rest.
var words = regexp.MustCompile(`[[:alnum:]]{4,}`)

// beginning leaves out each word of the URL, and each word of the template that may be a key.
func (e endpoint) beginning(body io.Reader, authorization string) string {
	const maxRead, maxShown, shortestKey = 4096, 200, 16
	data, _ := io.ReadAll(io.LimitReader(body, maxRead))    // the status alone says what has happened
	line := strings.Join(strings.Fields(string(data)), " ") // indented JSON begins with only "{"
	unescaped, _ := url.QueryUnescape(e.url.String())
	secrets := strings.ToLower(e.url.String() + " " + unescaped + " " + authorization)
	line = words.ReplaceAllStringFunc(line, func(word string) string {
		isKey := len(word) >= shortestKey && strings.Contains(e.text, word)
		hasSecret := slices.ContainsFunc(words.FindAllString(secrets, -1),
			func(secret string) bool { return strings.Contains(strings.ToLower(word), secret) })
		if isKey || hasSecret {
			return "\u2026"
		}
		return word
	})
	return ui.Printable(strings.ToValidUTF8(strings.TrimSpace(line[:min(len(line), maxShown)]), ""))
}

// retryAfter is zero without that header.
func retryAfter(header http.Header) time.Duration {
	value := header.Get("Retry-After")
	if at, err := http.ParseTime(value); err == nil {
		return time.Until(at)
	}
	seconds, _ := strconv.ParseFloat(value, 32) // Discord sends fractions
	return time.Duration(min(seconds, retryFor.Seconds()) * float64(time.Second))
}

func (h Hook) transport() *http.Transport {
	return &http.Transport{
		DisableKeepAlives: true,
		// net/http goes on connecting after a request has ended, so both steps need a limit.
		DialContext:         (&net.Dialer{Timeout: callTimeout}).DialContext,
		TLSHandshakeTimeout: callTimeout,

		Proxy: func(req *http.Request) (*url.URL, error) { return h.proxy.ProxyFunc()(req.URL) },
		OnProxyConnectResponse: func(_ context.Context, _ *url.URL, _ *http.Request,
			resp *http.Response) error {
			if resp.StatusCode != http.StatusOK {
				return statusError{from: "the proxy", code: resp.StatusCode}
			}
			return nil
		},
	}
}

type statusError struct {
	from       string
	code       int
	retryAfter time.Duration
}

// rejectsMessage says that a retry cannot help, while another message may pass.
func (e statusError) rejectsMessage() bool {
	return e.code == http.StatusBadRequest || e.code == http.StatusRequestEntityTooLarge ||
		e.code == http.StatusUnsupportedMediaType || e.code == http.StatusUnprocessableEntity
}

func (e statusError) Error() string {
	return fmt.Sprintf("%s responded with %d %s", e.from, e.code, http.StatusText(e.code))
}

// withoutURL keeps only the kind of an error. The texts of net/http quote the host, which is the
// secret at some services, and whatever the server has echoed.
func withoutURL(err error) error {
	if op, ok := errors.AsType[*net.OpError](err); ok && op.Op == "proxyconnect" {
		return fmt.Errorf("connect to the proxy: %w", withoutURL(op.Err))
	}
	var status statusError
	var errno syscall.Errno
	var network net.Error
	switch {
	case errors.As(err, &status):
		return status
	case errors.Is(err, context.Canceled):
		return context.Canceled
	case errors.As(err, new(*net.DNSError)):
		return errors.New("its host name cannot be resolved")
	case errors.As(err, new(*tls.CertificateVerificationError)):
		return errors.New("the server's certificate is expired, for another name, or from a CA that " +
			"this machine does not trust")
	case errors.As(err, &errno):
		return errno
	case errors.As(err, &network) && network.Timeout():
		return fmt.Errorf("no response within %v", callTimeout)
	}
	return errors.New("no valid response; check the URL's scheme and port")
}
