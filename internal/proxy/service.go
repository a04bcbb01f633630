package proxy

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus/promhttp"
	"go.uber.org/zap"

	"twok/internal/daemon"
)

// Runner keeps one Proxy through all the services that package daemon makes, so that a change of
// the settings closes no connection.
type Runner struct {
	Listener *net.TCPListener
	Log      *zap.Logger

	proxy *Proxy
	start sync.Once
	stop  context.CancelFunc // nil until the proxy runs
	done  chan struct{}
	err   error
}

// Service checks the settings. They take effect when the service runs.
func (r *Runner) Service(cfg Config) (_ daemon.Service, err error) {
	if r.proxy == nil {
		r.proxy, err = New(cfg, r.Listener, r.Log)
	} else {
		err = r.proxy.validate(cfg)
	}
	if err != nil {
		return nil, err
	}
	s := &service{runner: r, cfg: cfg, yield: make(chan struct{})}
	s.Health = daemon.Health{
		Live: r.proxy.live, Ready: r.proxy.ready, Status: http.HandlerFunc(s.status),
		Metrics: promhttp.HandlerFor(r.proxy.metrics.registry,
			promhttp.HandlerOpts{DisableCompression: true}), // a compressor takes a megabyte
	}
	return s, nil
}

// Close ends the proxy, and returns when all its connections are closed.
func (r *Runner) Close() error {
	if r.stop == nil {
		return r.Listener.Close()
	}
	r.stop()
	<-r.done
	return r.err
}

type service struct {
	daemon.Health
	runner  *Runner
	cfg     Config
	yield   chan struct{}
	refused atomic.Value // string
}

func (s *service) Run(ctx context.Context) error {
	r, first := s.runner, false
	r.start.Do(func() {
		var life context.Context
		life, r.stop = context.WithCancel(context.WithoutCancel(ctx))
		first, r.done = true, make(chan struct{})
		r.Log.Info("listening", zap.Stringer("address", r.Listener.Addr()))
		go func() {
			defer close(r.done)
			r.err = r.proxy.Run(life)
		}()
	})
	if !first {
		if err := r.proxy.Reconfigure(s.cfg); err != nil {
			return err
		}
	}
	select {
	case <-ctx.Done():
	case <-s.yield:
	case <-r.done: // Close returns its error
	}
	return nil
}

func (s *service) Yield() { close(s.yield) }

func (s *service) Refused(why string) { s.refused.Store(why) }

func (s *service) status(w http.ResponseWriter, _ *http.Request) {
	st := s.runner.proxy.Status()
	st.SettingsError, _ = s.refused.Load().(string)
	w.Header().Set("Content-Type", "application/json")
	if !st.Ready {
		w.WriteHeader(http.StatusServiceUnavailable)
	}
	enc := json.NewEncoder(w)
	enc.SetIndent("", "  ")
	_ = enc.Encode(st) // it fails only if the reader has gone
}

func (p *Proxy) ready(context.Context) error {
	st := p.Status()
	if st.Ready {
		return nil
	}
	var states []string
	for _, s := range st.Servers {
		states = append(states, fmt.Sprintf("%s is %s", s.Server, s.State))
	}
	return errors.New("no server is known to be ready: " + strings.Join(states, ", "))
}
