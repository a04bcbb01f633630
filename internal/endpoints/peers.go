package endpoints

import (
	"context"
	"errors"
	"net/http"
	"net/netip"
	"time"

	"twok/internal/kube"
	"twok/internal/suspicion"
)

// peerInterval is the time between two probes of another node.
const peerInterval = interval / 2

// configurePeers sets how the other nodes' addresses are probed. That never makes a slice ready.
func configurePeers(p *suspicion.Prober, cfg Config) {
	p.Open = func(target netip.AddrPort) suspicion.Probe { return peerProbe{probeClient(cfg, target)} }
	p.Interval = func(netip.AddrPort) time.Duration { return peerInterval }
	p.Timeout = cfg.ProbeTimeout
}

type peerProbe struct{ *kube.Client }

func (p peerProbe) Ask(ctx context.Context) error {
	_, err := p.Do(ctx, http.MethodGet, suspicion.APIServerPath, nil)
	switch {
	case err == nil || kube.StatusCode(err) != 0:
		return nil
	case stateOf(err) == Unknown:
		return errors.Join(suspicion.ErrInconclusive, err)
	}
	return err
}
