package api

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"net"

	"google.golang.org/grpc/credentials"
)

// WithRoots is cfg with the CAs as they are now; cfg itself if it is nil, or roots is.
func WithRoots(cfg *tls.Config, roots func() *x509.CertPool) *tls.Config {
	if cfg == nil || roots == nil {
		return cfg
	}
	c := cfg.Clone()
	c.RootCAs = roots()
	return c
}

// reloadingCredentials are the credentials of a long-lived client. Each handshake asks for the CAs.
type reloadingCredentials struct {
	cfg   *tls.Config
	roots func() *x509.CertPool
	credentials.TransportCredentials
}

func (h reloadingCredentials) ClientHandshake(ctx context.Context, authority string,
	raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	return credentials.NewTLS(WithRoots(h.cfg, h.roots)).ClientHandshake(ctx, authority, raw)
}

func (h reloadingCredentials) Clone() credentials.TransportCredentials { return h }
