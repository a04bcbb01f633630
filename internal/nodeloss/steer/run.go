package steer

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"time"

	"go.uber.org/zap"

	"twok/internal/suspicion"
	"twok/internal/ui"
)

const (
	probeInterval = time.Second
	// The time between two rounds: when a link has healed, while an apiserver is dead, and otherwise.
	healingInterval = 200 * time.Millisecond
	busyInterval    = 2 * time.Second
	restInterval    = 5 * time.Second
)

// Config says what is steered.
type Config struct {
	Service func() *Service
	Servers func(context.Context) ([]Server, error)
	// Done is told each act, by the label of its metric and in words.
	Done func(act, text string)
	// Enforce is false for an observer, which only logs what it would do.
	Enforce bool
}

type steerer struct {
	Config
	log      *zap.Logger
	prober   suspicion.Prober
	servers  []Server
	rules    rules
	last     plan
	ended    []netip.Addr   // the dead servers whose connections have been ended
	observed netip.AddrPort // where an observer would steer to, which is logged once
}

// Run steers until ctx ends.
func Run(ctx context.Context, cfg Config, log *zap.Logger) {
	changed := make(chan struct{}, 1)
	s := &steerer{Config: cfg, log: log}
	s.prober.Timeout = time.Second
	s.prober.Interval = func(netip.AddrPort) time.Duration { return probeInterval }
	s.prober.Open = func(target netip.AddrPort) suspicion.Probe {
		return suspicion.Anonymous(target, suspicion.APIServerPath)
	}
	s.prober.OnChange = func() {
		select {
		case changed <- struct{}{}:
		default:
		}
	}
	defer s.prober.Wait()
	for lastError := ""; ctx.Err() == nil; {
		wait, err := s.round(ctx)
		text := ""
		if err != nil && ctx.Err() == nil {
			text = ui.OneLine(err.Error())
		}
		if text != "" && text != lastError {
			log.Warn("pods may wait for a dead apiserver", zap.String("error", text))
		}
		lastError = text
		select {
		case <-ctx.Done():
		case <-changed:
		case <-time.After(wait):
		}
	}
	if err := s.rules.set(netip.AddrPort{}, netip.AddrPort{}); err != nil {
		log.Warn("the nftables table "+tableName+" remains, but has no effect", zap.Error(err))
	}
}

func (s *steerer) round(ctx context.Context) (wait time.Duration, err error) {
	servers, err := s.Servers(ctx)
	if err == nil { // else the last ones hold, as while the proxy restarts
		s.servers = servers
	} else {
		s.last = plan{} // an outdated state strands no server
	}
	var targets []netip.AddrPort
	for _, server := range s.servers {
		targets = append(targets, server.Address)
	}
	s.prober.SetTargets(ctx, targets)
	known := *s.Service()
	service := known.Address
	if !service.IsValid() {
		return busyInterval, err
	}
	p := decide(known, s.servers, s.prober.Results(), s.last)
	s.last = p
	if p.to.Addr().Is4() != service.Addr().Is4() {
		p.to = netip.AddrPort{}
	}
	if !s.Enforce {
		if p.to.IsValid() && p.to != s.observed {
			s.log.Info("skipped because the mode is observe", zap.String("refused", "steer"),
				zap.Stringer("to", p.to))
		}
		s.observed = p.to
		return restInterval, err
	}
	err = errors.Join(err, s.steer(service, p.to), s.endConnections(service, p.dead))
	if err == nil && p.isHealing() {
		return healingInterval, nil
	}
	if err != nil || p.to.IsValid() {
		return busyInterval, err
	}
	return restInterval, nil
}

func (s *steerer) steer(service, to netip.AddrPort) error {
	before := s.rules.to
	if err := s.rules.set(service, to); err != nil || to == before {
		return err
	}
	if to.IsValid() {
		s.Done("steer", "an apiserver is unavailable, so this node's pods now use "+to.String())
	} else {
		s.Done("end-steering", "kube-proxy chooses the apiserver for this node's pods again")
	}
	return nil
}

// endConnections comes after the rules, so that the clients' next connections find those.
func (s *steerer) endConnections(service netip.AddrPort, dead []netip.Addr) error {
	isNew := func(a netip.Addr) bool { return !slices.Contains(s.ended, a) }
	if slices.ContainsFunc(dead, isNew) {
		count, err := endConnections(service, dead)
		if err != nil {
			return err
		}
		if count > 0 {
			s.Done("end-connections", "closed the connections of this node's pods to a dead apiserver")
		}
	}
	s.ended = dead
	return nil
}
