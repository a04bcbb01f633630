package proxy

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"twok/internal/daemon"
	"twok/internal/ui"
)

// This file makes a Proxy the daemon of `twok proxy`.

// complete fills in the host name, checks the settings, and returns the address to listen at.
func (c *Config) complete() (*net.TCPAddr, error) {
	if c.Name == "" {
		name, err := os.Hostname()
		if err != nil {
			return nil, ui.Hint(err, "set --name")
		}
		c.Name = name
	}
	if err := c.Validate(); err != nil {
		return nil, ui.WithCode(err, ui.ExitUsage)
	}
	listen, err := ListenAddress(c.Listen)
	if err != nil {
		return nil, ui.UsageError("--listen %s: %w", c.Listen, err)
	}
	return listen, nil
}

// Listen opens Config.Listen, and prepares a proxy for it.
func Listen(cfg Config, p daemon.Process) (*Proxy, error) {
	address, err := cfg.complete()
	if err != nil {
		return nil, err
	}
	l, err := net.ListenTCP("tcp", address)
	if err != nil {
		return nil, ui.Hint(err, "--listen must be HOST:PORT with an address of this machine")
	}
	proxy, err := New(cfg, l, p.Log)
	if err != nil {
		return nil, errors.Join(ui.WithCode(err, ui.ExitUsage), l.Close())
	}
	return proxy, nil
}

// Reload implements daemon.Daemon by Reconfigure.
func (p *Proxy) Reload(_ context.Context, cfg Config) error {
	if _, err := cfg.complete(); err != nil {
		return err
	}
	return p.Reconfigure(cfg)
}

// Ready fails unless new clients go to an upstream that can serve.
func (p *Proxy) Ready(context.Context) error {
	st := p.Status()
	if st.Ready {
		return nil
	}
	var states []string
	for _, s := range st.Servers {
		states = append(states, fmt.Sprintf("%s is %s", s.Server, s.State))
	}
	if slices.ContainsFunc(st.Servers, func(s UpstreamStatus) bool { return s.Ready && !s.removed }) {
		return errors.New("no ready server is chosen yet: " + strings.Join(states, ", "))
	}
	return errors.New("no server is known to be ready: " + strings.Join(states, ", "))
}

// Collectors implements daemon.Daemon.
func (p *Proxy) Collectors() []prometheus.Collector { return p.metrics.collectors }

// Healthy implements daemon.Status.
func (st Status) Healthy() bool { return st.Ready }

// WithReload implements daemon.Status.
func (st Status) WithReload(r daemon.Reload) Status {
	st.Reload = r
	st.SettingsError = r.Refusal()
	return st
}

// CheckSettings is `twok proxy --check`.
func CheckSettings(ctx context.Context, cfg Config, _ daemon.Process) (daemon.Report, error) {
	listen, err := cfg.complete()
	if err != nil {
		return nil, err
	}
	report := Check(ctx, cfg, listen.AddrPort())
	return report, ctx.Err()
}
