package endpoints

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"syscall"
	"time"

	"twok/internal/kube"
)

// prober asks the server at the published address, which is on this machine. Asking at loopback
// would also pass a proxy that pods cannot reach.
type prober struct {
	cfg    Config
	client *client
}

func (p *prober) close() {
	if p.client != nil {
		p.client.close()
	}
}

// probe asks for /readyz without its checks of etcd, and reads an object in their place. Those
// checks are cached, so they go on saying yes for seconds after the quorum is lost, and no for a
// second after an election.
func (p *prober) probe(ctx context.Context, target netip.AddrPort) sample {
	if server := "https://" + target.String(); p.client == nil || p.client.server != server {
		p.close()
		p.client = &client{cfg: p.cfg, server: server, direct: true}
	}
	ctx, cancel := context.WithTimeout(ctx, p.cfg.ProbeTimeout)
	defer cancel()
	what := "/readyz"
	_, err := p.client.call(ctx, http.MethodGet, "/readyz?exclude=etcd&exclude=etcd-readiness", nil)
	if err == nil {
		what = "a read from its etcd"
		_, err = p.client.call(ctx, http.MethodGet, slicesPath+"/"+serviceName, nil)
		if statusOf(err) == http.StatusNotFound {
			err = nil
		}
	}
	s := sample{target: target, at: time.Now(), state: stateOf(err)}
	if errors.Is(err, context.DeadlineExceeded) {
		s.detail = fmt.Sprintf("%s: no answer within %v", what, p.cfg.ProbeTimeout)
	} else if err != nil {
		s.detail = fmt.Sprintf("%s: %v", what, err)
	}
	return s
}

// stateOf tells a failure of the server from one of the publisher's own.
func stateOf(err error) State {
	switch {
	case err == nil:
		return Ready
	case statusOf(err) != 0 && statusOf(err) < 500,
		errors.As(err, new(*kube.ConfigError)), errors.As(err, new(*tls.CertificateVerificationError)),
		errors.Is(err, syscall.EMFILE), errors.Is(err, syscall.ENFILE):
		return Unknown
	}
	return Unready
}
