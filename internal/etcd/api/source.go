package api

import (
	"crypto/tls"
	"crypto/x509"
	"net"
	"net/netip"
	"syscall"

	"twok/internal/connect"
)

// peerDialer returns the dialer for a peer port at HOST:PORT.
//
// etcd accepts a peer only from an address that its certificate has, or that one of the
// certificate's names resolves to. Debian resolves a machine's own name to 127.0.1.1, and Linux
// would connect there from 127.0.0.1. So such a connection comes from the address that it goes to.
func (d *Dialer) peerDialer(addr string) *net.Dialer {
	dialer := &net.Dialer{Timeout: connect.Timeout}
	host, _, err := net.SplitHostPort(addr)
	if err == nil && net.ParseIP(host) == nil && presents(d.PeerTLS, host) {
		dialer.Control = bindToLoopbackTarget
	}
	return dialer
}

// presents says whether the certificate that cfg shows to a server is valid for a host.
func presents(cfg *tls.Config, host string) bool {
	var pair *tls.Certificate
	switch {
	case cfg == nil:
	case cfg.GetClientCertificate != nil: // the handshake reports an error
		pair, _ = cfg.GetClientCertificate(&tls.CertificateRequestInfo{Version: tls.VersionTLS13})
	case len(cfg.Certificates) > 0:
		pair = &cfg.Certificates[0]
	}
	if pair == nil || len(pair.Certificate) == 0 {
		return false
	}
	leaf, err := x509.ParseCertificate(pair.Certificate[0])
	return err == nil && leaf.VerifyHostname(host) == nil
}

func bindToLoopbackTarget(_, target string, c syscall.RawConn) error {
	to, err := netip.ParseAddrPort(target)
	if err != nil || !to.Addr().Is4() || !to.Addr().IsLoopback() {
		return err
	}
	var bindErr error
	if err := c.Control(func(fd uintptr) {
		bindErr = syscall.Bind(int(fd), &syscall.SockaddrInet4{Addr: to.Addr().As4()})
	}); err != nil {
		return err
	}
	return bindErr
}
