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
	"twok/internal/roundtrip"
)

// prober asks the server at the published address, which is on this machine. Asking at loopback
// would also pass a proxy that pods cannot reach.
type prober struct {
	cfg    Config
	target netip.AddrPort // of client
	client *kube.Client
	meter  roundtrip.Meter // of the server's etcd to its quorum
}

func (p *prober) close() {
	if p.client != nil {
		p.client.Close()
	}
}

// probe asks for /readyz without its checks of etcd, and reads an object in their place. Those
// checks are cached, so they go on saying yes for seconds after the quorum is lost, and no for a
// second after an election.
func (p *prober) probe(ctx context.Context, target netip.AddrPort) probeResult {
	if p.client == nil || p.target != target {
		p.close()
		p.target = target
		p.client = probeClient(p.cfg, target)
	}
	timeout := p.meter.Timeout(p.cfg.ProbeTimeout)
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	what := "/readyz"
	_, err := p.client.Do(ctx, http.MethodGet, "/readyz?exclude=etcd&exclude=etcd-readiness", nil)
	if err == nil {
		what = "a read from its etcd"
		err = p.read(ctx)
	}
	s := probeResult{
		target: target, at: time.Now(), state: stateOf(err), roundTrip: p.meter.RoundTrip(),
	}
	if errors.Is(err, context.DeadlineExceeded) {
		p.meter.Miss()
		s.detail = fmt.Sprintf("%s: no response within %v", what, timeout.Round(time.Millisecond))
	} else if err != nil {
		s.detail = fmt.Sprintf("%s: %v", what, err)
	}
	return s
}

// read makes a linearizable read. A follower needs two round trips for it, one to the leader and
// one from there to a majority.
func (p *prober) read(ctx context.Context) error {
	began := time.Now()
	_, err := p.client.Do(ctx, http.MethodGet, slicesPath+"/"+serviceName, nil)
	if err != nil && kube.StatusCode(err) != http.StatusNotFound {
		return err
	}
	p.meter.Add(time.Since(began) / 2)
	return nil
}

// stateOf distinguishes a failure of the server from one of the publisher's own.
func stateOf(err error) State {
	switch {
	case err == nil:
		return Ready
	case kube.StatusCode(err) != 0 && kube.StatusCode(err) < 500,
		errors.As(err, new(*kube.ConfigError)),
		errors.As(err, new(*tls.CertificateVerificationError)),
		errors.Is(err, syscall.EMFILE), errors.Is(err, syscall.ENFILE):
		return Unknown
	}
	return Unready
}
