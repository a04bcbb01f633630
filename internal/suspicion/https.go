package suspicion

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"net/netip"

	"twok/internal/connect"
)

// APIServerPath answers whether or not the apiserver's etcd does.
const APIServerPath = "/livez?exclude=etcd"

// Anonymous returns a probe that takes any answer over TLS for a sign of life. It sends no
// credentials and believes no content, so it verifies no certificate: a kubelet's is self-signed.
func Anonymous(target netip.AddrPort, path string) Probe {
	return anonymous{"https://" + target.String() + path, &http.Transport{
		DialContext:         (&net.Dialer{Timeout: connect.Timeout}).DialContext,
		TLSHandshakeTimeout: connect.Timeout,
		TLSClientConfig:     &tls.Config{InsecureSkipVerify: true},
	}}
}

type anonymous struct {
	url       string
	transport *http.Transport
}

func (p anonymous) Ask(ctx context.Context) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, p.url, nil)
	if err != nil {
		return errors.Join(ErrInconclusive, err)
	}
	req.Header.Set("User-Agent", "twok")
	resp, err := p.transport.RoundTrip(req)
	if alert, ok := errors.AsType[*net.OpError](err); ok && alert.Op == "remote error" {
		return nil // a kubelet that waits for its certificate
	}
	if err != nil {
		return err
	}
	_, _ = io.CopyN(io.Discard, resp.Body, 64<<10) // so that the connection can be used again
	return resp.Body.Close()
}

func (p anonymous) Close() { p.transport.CloseIdleConnections() }
