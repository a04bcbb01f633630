package preflight

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"net/url"
	"time"

	"twok/internal/certfile"
	"twok/internal/redact"
)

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

// IsCertificateError says whether an error of ProbePort is about the port's or the client's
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
			c.Err = errors.New("the port presented no certificate")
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
	options := x509.VerifyOptions{Roots: cfg.RootCAs, Intermediates: intermediates,
		DNSName: u.Hostname(), CurrentTime: now}
	if !now.Before(leaf.NotBefore) && !now.After(leaf.NotAfter) {
		_, c.Invalid = leaf.Verify(options)
	}
	for _, chain := range lastChains(leaf, options) {
		c.CA = c.CA.Or(certfile.OfChain("", chain[1:]))
	}
	return c
}

// lastChains returns the chains that are valid, or else those that were until an expiry.
func lastChains(leaf *x509.Certificate, options x509.VerifyOptions) [][]*x509.Certificate {
	for {
		chains, err := leaf.Verify(options)
		invalid, ok := errors.AsType[x509.CertificateInvalidError](err)
		if !ok || invalid.Reason != x509.Expired || !invalid.Cert.NotAfter.Before(options.CurrentTime) ||
			invalid.Cert.NotAfter.IsZero() { // Verify takes that for the present
			return chains
		}
		options.CurrentTime = invalid.Cert.NotAfter
	}
}
