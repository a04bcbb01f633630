package api

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"time"
)

// The kernel of a frozen member accepts each connection, and nobody answers the handshake.
func TestHandshakeWithAFrozenMemberEnds(t *testing.T) {
	probe := func(ctx context.Context, d *Dialer, url string) error { return d.Probe(ctx, url) }
	links := func(ctx context.Context, d *Dialer, url string) error {
		_, err := d.Links(ctx, url)
		return err
	}
	for name, c := range map[string]struct {
		dialer *Dialer
		ask    func(context.Context, *Dialer, string) error
	}{
		"peer port with a CA file": {&Dialer{PeerTLS: &tls.Config{}, PeerRoots: x509.NewCertPool}, probe},
		"peer port without one":    {&Dialer{PeerTLS: &tls.Config{}}, probe},
		"metrics":                  {&Dialer{ClientTLS: &tls.Config{}}, links},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			defer l.Close()
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
			defer cancel()
			if c.ask(ctx, c.dialer, "https://"+l.Addr().String()) == nil {
				t.Fatal("a frozen member has answered")
			}
			conn, err := l.Accept()
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			if err := conn.SetDeadline(time.Now().Add(30 * time.Second)); err != nil {
				t.Fatal(err)
			}
			if _, err := io.Copy(io.Discard, conn); errors.Is(err, os.ErrDeadlineExceeded) {
				t.Error("the connection stays open")
			}
		})
	}
}
