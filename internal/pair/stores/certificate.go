package stores

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"

	"twok/arbiter"
	"twok/internal/certfile"
	"twok/internal/connect"
)

// Certificates connects to an https store as its register does, and sends no request. It returns
// the store's certificate, followed by the CAs that this machine trusts it by. A certificate that
// has expired is returned alone. Any other store has none.
func Certificates(ctx context.Context, raw string) ([]*x509.Certificate, error) {
	if !strings.HasPrefix(Normalize(raw), "https://") {
		return nil, nil
	}
	u, err := url.Parse(raw)
	if err != nil {
		return nil, parseError(err)
	}
	env := secrets{getenv: os.Getenv}
	proxy, err := env.chosenProxy(u.Scheme)
	if err != nil {
		return nil, err
	}
	cfg, _, err := env.tls(true)
	if err != nil {
		return nil, err
	}
	cfg = cmp.Or(cfg, &tls.Config{MinVersion: tls.VersionTLS12})
	cfg.ServerName = u.Hostname()
	t := &http.Transport{TLSClientConfig: cfg,
		DialContext: func(ctx context.Context, _, address string) (net.Conn, error) {
			return arbiter.Dial(ctx, address)
		}}
	proxy.Apply(t)
	var chains [][]*x509.Certificate
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		TLSHandshakeDone: func(s tls.ConnectionState, _ error) { chains = s.VerifiedChains }})
	address := net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), "443"))
	conn, err := connect.Open(ctx, t, u.Scheme, address)
	if refused, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		if leaf := refused.UnverifiedCertificates[:1]; time.Now().After(leaf[0].NotAfter) {
			return leaf, nil
		}
	}
	if err != nil {
		return nil, fmt.Errorf("connect to %s: %w", u.Host, err)
	}
	defer conn.Close() // nothing was written that could be lost
	// During a rotation the old and the new CA are both trusted, and one valid chain is enough.
	return slices.MaxFunc(chains, func(a, b []*x509.Certificate) int {
		return certfile.OfChain("", a).End.Compare(certfile.OfChain("", b).End)
	}), nil
}
