package steer

import (
	"context"
	"errors"
	"fmt"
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
	// sweepFor is how long after a death connections are ended, because a network plugin may lag.
	sweepFor = time.Minute
)

// Config says what is steered.
type Config struct {
	Host
	Service func() *Service
	Servers func(context.Context) ([]Server, error)
	// Done is told each act, by the label of its metric and in words.
	Done func(act, text string)
	// Enforce is false for an observer, which only logs what it would do.
	Enforce bool
}

type steerer struct {
	Config
	log       *zap.Logger
	prober    suspicion.Prober
	servers   []Server
	rules     rules
	hook      hook
	datapath  datapath
	diedAt    time.Time
	mustRetry bool           // not all connections were ended
	steered   netip.AddrPort // where new connections are known to go
	last      plan
	ended     []netip.Addr   // the dead servers whose connections have been ended
	observed  netip.AddrPort // where an observer would steer to, which is logged once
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
	err := errors.Join(s.hook.remove(), s.rules.set(netip.AddrPort{}, netip.AddrPort{}))
	if err != nil {
		log.Warn("the steering was not removed, but expires in a few seconds", zap.Error(err))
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
	err = errors.Join(err, s.act(fault{plan: p, service: service,
		servers: slices.Concat(targets, known.Endpoints)}))
	if err == nil && p.isHealing() {
		return healingInterval, nil
	}
	if err != nil || s.isBusy(p) {
		return busyInterval, err
	}
	return restInterval, nil
}

func (s *steerer) isBusy(p plan) bool {
	return p.to.IsValid() || len(p.dead) > 0 && time.Since(s.diedAt) < sweepFor
}

// act ends connections last, so that the clients' next ones are steered.
func (s *steerer) act(f fault) error {
	f.isNew = s.mustRetry && time.Since(s.diedAt) < sweepFor
	if slices.ContainsFunc(f.dead, func(a netip.Addr) bool { return !slices.Contains(s.ended, a) }) {
		f.isNew = true
		s.diedAt = time.Now()
	}
	s.ended = f.dead
	if len(f.dead) == 0 {
		s.datapath = datapath{}
	}
	rulesErr := s.rules.set(f.service, f.to)
	t, readErr := &traffic{}, error(nil)
	if s.isBusy(f.plan) && (f.isNew || s.datapath.mayReachDead()) {
		t, readErr = s.readTraffic(f.isNew)
		defer t.close()
	}
	s.datapath = t.datapathAfter(s.datapath, f.service, f.servers)
	isHooked, hookErr := s.setHook(f, t)
	if !f.to.IsValid() || isHooked || s.datapath.isOnlyNetfilter() && rulesErr == nil {
		s.report(f.to)
	}
	if isHooked && f.isNew { // a pod may have connected between the list and the program
		t, readErr = s.readTraffic(true)
		defer t.close()
	}
	endErr := errors.Join(readErr, s.endConnections(f, t))
	s.mustRetry = endErr != nil
	return errors.Join(rulesErr, hookErr, endErr)
}

func (s *steerer) setHook(f fault, t *traffic) (isHooked bool, err error) {
	var networks []uint64
	if f.to.IsValid() {
		networks = t.toHook(s.datapath)
	}
	err = s.hook.set(s.Host, f.service, f.to, networks)
	return len(networks) > 0 && err == nil, err
}

func (s *steerer) endConnections(f fault, t *traffic) error {
	f.datapath = s.datapath
	count, err := t.end(t.toDeadServers(f))
	if count > 0 {
		s.Done("end-connections",
			fmt.Sprintf("closed this node's connections to a dead apiserver: %d", count))
	}
	return err
}

func (s *steerer) report(to netip.AddrPort) {
	switch {
	case to == s.steered:
	case to.IsValid():
		s.Done("steer", "an apiserver is unavailable, so pods' new connections go to "+to.String())
	default:
		s.Done("end-steering", "the Service chooses the apiserver for this node's pods again")
	}
	s.steered = to
}
