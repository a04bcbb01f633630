package preflight

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/url"
	"strings"
	"time"

	"twok/internal/daemon/check"
	"twok/internal/redact"
)

// expiryWarning is how long before its expiry a certificate causes a warning.
const expiryWarning = 30 * 24 * time.Hour

// checkCertificates evaluates the certificates of one kind of port. The worst finding decides.
func checkCertificates(f *Facts, c Certificates, kind string) check.Result {
	if !c.TLS {
		return ok("no TLS on the %s port", kind)
	}
	if c.Unverified {
		return warn("give etcd certificates of a CA, unless only the two sites reach this port",
			"etcd makes its own certificates for the %s port (auto-tls): "+
				"the traffic is encrypted, but nobody can verify who answers", kind)
	}
	var refused, warned []string
	remedy := ""
	add := func(list *[]string, fix, format string, args ...any) {
		*list = append(*list, fmt.Sprintf(format, args...))
		if remedy == "" {
			remedy = fix
		}
	}
	var expiry time.Time
	var first string
	bars := false // by the other member's certificate only that member is lost
	evaluate := func(x Certificate, own bool) {
		defer func(n int) { bars = bars || len(refused) > n && (own || x.Local) }(len(refused))
		left := x.NotAfter.Sub(f.Now)
		switch {
		case x.Err != nil && own:
			add(&refused, "give a PEM certificate and its key", "%s: %v", x.What, x.Err)
		case x.Err != nil:
			add(&warned, "let the port answer", "%s: not checked: %v", x.What, x.Err)
		case f.Now.Before(x.NotBefore):
			add(&refused, "check this machine's clock, then the certificate",
				"%s: not valid before %s, this clock says %s", x.What,
				x.NotBefore.UTC().Format(time.RFC3339), f.Now.UTC().Format(time.RFC3339))
		case left <= 0:
			add(&refused, "", "%s: expired on %s", x.What, x.NotAfter.UTC().Format(time.RFC3339))
		case x.Invalid != nil:
			add(&refused, fmt.Sprintf("check --%s-ca and the names in the certificate", kind),
				"%s: %v", x.What, x.Invalid)
		case left < expiryWarning:
			add(&warned, "", "%s: %s left, until %s",
				x.What, days(left), x.NotAfter.UTC().Format(time.RFC3339))
		}
		if x.Err == nil && (expiry.IsZero() || x.NotAfter.Before(expiry)) {
			expiry = x.NotAfter
			first = x.What
		}
	}
	if c.Own != nil {
		evaluate(*c.Own, true)
	}
	for _, s := range c.Served {
		evaluate(s, false)
	}
	switch {
	case bars:
		return refuse(remedy, "%s", strings.Join(append(refused, warned...), "; "))
	case len(refused) > 0:
		return refuseWithoutBarring(remedy, "%s", strings.Join(append(refused, warned...), "; "))
	case len(warned) > 0:
		return warn(remedy, "%s", strings.Join(warned, "; "))
	case expiry.IsZero():
		return unchecked("let etcd answer", "no certificate was seen")
	}
	return ok("valid for %s or more, until %s (%s)",
		days(expiry.Sub(f.Now)), expiry.UTC().Format(time.DateOnly), first)
}

func days(d time.Duration) string {
	if d < 48*time.Hour {
		return d.Round(time.Minute).String()
	}
	return fmt.Sprintf("%d days", d/(24*time.Hour))
}

// InspectOwnCertificate is the certificate that cfg presents to servers now; nil: none.
func InspectOwnCertificate(cfg *tls.Config, what string) *Certificate {
	if cfg == nil {
		return nil
	}
	var pair *tls.Certificate
	var err error
	switch {
	case cfg.GetClientCertificate != nil:
		pair, err = cfg.GetClientCertificate(&tls.CertificateRequestInfo{Version: tls.VersionTLS13})
	case len(cfg.Certificates) > 0:
		pair = &cfg.Certificates[0]
	default:
		return nil
	}
	c := &Certificate{What: what, Local: true, Err: err}
	if err != nil {
		return c
	}
	if len(pair.Certificate) == 0 {
		c.Err = errors.New("no certificate")
		return c
	}
	leaf, err := x509.ParseCertificate(pair.Certificate[0])
	if err != nil {
		c.Err = err
		return c
	}
	c.NotBefore = leaf.NotBefore
	c.NotAfter = leaf.NotAfter
	return c
}

// ProbePort says why a port, http://HOST:PORT or https://HOST:PORT, cannot be used: the port does
// not answer, its certificate is wrong, or it rejects the client's. Otherwise it returns nil.
func ProbePort(ctx context.Context, cfg *tls.Config, rawURL string) error {
	u, err := url.Parse(rawURL)
	if err != nil {
		return err
	}
	conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", u.Host)
	if err != nil {
		return err
	}
	defer conn.Close()
	if u.Scheme != "https" {
		return nil
	}
	clientCfg := &tls.Config{MinVersion: tls.VersionTLS12}
	if cfg != nil {
		clientCfg = cfg.Clone()
	}
	clientCfg.ServerName = u.Hostname()
	clientCfg.NextProtos = []string{"h2", "http/1.1"}
	secure := tls.Client(conn, clientCfg)
	began := time.Now()
	if err := secure.HandshakeContext(ctx); err != nil {
		return err
	}
	// With TLS 1.3 the server refuses a certificate only after the client is done. That takes one
	// more round trip, as the handshake did.
	wait := 300*time.Millisecond + time.Since(began)
	if err := secure.SetReadDeadline(time.Now().Add(wait)); err != nil {
		return err
	}
	_, err = secure.Read(make([]byte, 1))
	var timeout net.Error
	if errors.As(err, &timeout) && timeout.Timeout() {
		return nil
	}
	return err
}

// IsCertificateError says whether an error of LookPort is about the port's or the client's
// certificate.
func IsCertificateError(err error) bool {
	var verify *tls.CertificateVerificationError
	var op *net.OpError // an alert of the other side
	return errors.As(err, &verify) || (errors.As(err, &op) && op.Op == "remote error")
}

// InspectServedCertificate dials https://HOST:PORT and reports when the port's certificate is
// valid. If the certificate is valid now, it also reports whether cfg would accept it. It does not
// report whether the port accepts cfg's own certificate.
func InspectServedCertificate(ctx context.Context, cfg *tls.Config, rawURL string,
	now time.Time) Certificate {
	c := Certificate{What: redact.URLs(rawURL)}
	u, err := url.Parse(rawURL)
	if err != nil {
		c.Err = err
		return c
	}
	host := u.Host
	if u.Port() == "" {
		host = net.JoinHostPort(u.Hostname(), "443")
	}
	if cfg == nil {
		cfg = &tls.Config{MinVersion: tls.VersionTLS12}
	}
	var seen []*x509.Certificate
	dialCfg := cfg.Clone()
	dialCfg.ServerName = u.Hostname()
	dialCfg.InsecureSkipVerify = true // verified below; no data are sent to this port
	dialCfg.VerifyConnection = func(s tls.ConnectionState) error {
		seen = s.PeerCertificates
		return nil
	}
	conn, err := (&tls.Dialer{Config: dialCfg}).DialContext(ctx, "tcp", host)
	if err == nil {
		err = conn.Close()
	}
	if len(seen) == 0 {
		c.Err = err
		if err == nil {
			c.Err = errors.New("the port showed no certificate")
		}
		return c
	}
	leaf := seen[0]
	c.NotBefore = leaf.NotBefore
	c.NotAfter = leaf.NotAfter
	intermediates := x509.NewCertPool()
	for _, s := range seen[1:] {
		intermediates.AddCert(s)
	}
	if !now.Before(leaf.NotBefore) && !now.After(leaf.NotAfter) {
		_, c.Invalid = leaf.Verify(x509.VerifyOptions{Roots: cfg.RootCAs,
			Intermediates: intermediates, DNSName: u.Hostname(), CurrentTime: now})
	}
	return c
}
