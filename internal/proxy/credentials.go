package proxy

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"sync"

	"twok/internal/certfile"
)

// credentials are the files of the probes. Unlike an agent's they may be missing or broken at the
// start, because a kubelet gets its certificate through this proxy.
type credentials struct {
	cert, key, ca, serverName string
	onError                   func(error)

	mu          sync.Mutex
	pair        *certfile.Pair
	authorities *certfile.Authorities
	lastError   string // is reported only once
}

func newCredentials(cfg Config, onError func(error)) *credentials {
	return &credentials{
		cert: cfg.Cert, key: cmp.Or(cfg.Key, cfg.Cert), ca: cfg.CA, serverName: cfg.ServerName,
		onError: onError,
	}
}

// identity is what the files hold at one moment. It compares equal while they do not change.
type identity struct {
	cert       *tls.Certificate // nil: none
	roots      *x509.CertPool   // nil: upstreams are not verified
	noRoots    bool             // upstreams are to be verified, and the file cannot be read
	serverName string
}

// errNoAuthority fails a probe, because --ca must not be given up silently.
var errNoAuthority = errors.New("the --ca file cannot be read yet")

// load returns what can be read now, and an error for the files that never could be.
func (c *credentials) load() (identity, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	var certErr, caErr error
	if c.cert != "" && c.pair == nil {
		if pair, err := certfile.NewPair(c.cert, c.key, c.onError); err == nil {
			c.pair = pair
		} else {
			certErr = fmt.Errorf("--cert: %w", err)
		}
	}
	if c.ca != "" && c.authorities == nil {
		if a, err := certfile.NewAuthorities(c.ca, c.onError); err == nil {
			c.authorities = a
		} else {
			caErr = fmt.Errorf("--ca: %w", err)
		}
	}
	id := identity{noRoots: caErr != nil, serverName: c.serverName}
	if c.pair != nil {
		id.cert, _ = c.pair.ForClient(nil) // it never fails
	}
	if c.authorities != nil {
		id.roots = c.authorities.Pool()
	}
	err := errors.Join(certErr, caErr)
	if err != nil && err.Error() != c.lastError {
		c.lastError = err.Error()
		c.onError(fmt.Errorf("%w; retrying at each probe", err))
	}
	return id, err
}

func (id identity) config(host string) *tls.Config {
	cfg := &tls.Config{
		MinVersion: tls.VersionTLS12, ServerName: cmp.Or(id.serverName, host), RootCAs: id.roots,
		// A probe carries no secret, and each client verifies its upstream by itself.
		InsecureSkipVerify: id.roots == nil,
		NextProtos:         []string{"http/1.1"},
	}
	if id.cert != nil {
		cfg.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			return id.cert, nil
		}
	}
	return cfg
}
