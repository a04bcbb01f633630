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
	tell                      func(error)

	mu          sync.Mutex
	pair        *certfile.Pair
	authorities *certfile.Authorities
	said        string
}

func newCredentials(cfg Config, tell func(error)) *credentials {
	return &credentials{
		cert: cfg.Cert, key: cmp.Or(cfg.Key, cfg.Cert), ca: cfg.CA, serverName: cfg.ServerName,
		tell: tell,
	}
}

// identity is what the files hold at one moment. It compares equal while they do not change.
type identity struct {
	cert       *tls.Certificate // nil: none
	roots      *x509.CertPool   // nil: servers are not verified
	noRoots    bool             // servers are to be verified, and the file cannot be read
	serverName string
}

// errNoAuthority fails a probe, because --ca must not be given up silently.
var errNoAuthority = errors.New("the file of --ca cannot be read yet")

// now returns what can be read, and an error for the files that never could be.
func (c *credentials) now() (identity, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	var certErr, caErr error
	if c.cert != "" && c.pair == nil {
		if pair, err := certfile.NewPair(c.cert, c.key, c.tell); err == nil {
			c.pair = pair
		} else {
			certErr = fmt.Errorf("--cert: %w", err)
		}
	}
	if c.ca != "" && c.authorities == nil {
		if a, err := certfile.NewAuthorities(c.ca, c.tell); err == nil {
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
	if err != nil && err.Error() != c.said {
		c.said = err.Error()
		c.tell(fmt.Errorf("%w; it is tried again at each probe", err))
	}
	return id, err
}

func (id identity) config(host string) *tls.Config {
	cfg := &tls.Config{
		MinVersion: tls.VersionTLS12, ServerName: cmp.Or(id.serverName, host), RootCAs: id.roots,
		// A probe carries no secret, and each client verifies its server by itself.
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
