package proxy

import (
	"context"
	"slices"
	"time"

	"go.uber.org/zap"
)

// upstreamWorker runs the health check of one upstream, in a goroutine of its own. Its fields
// belong to the goroutine of Run.
type upstreamWorker struct {
	upstreamState
	upstream upstream
	kind     Kind               // as the upstream has reported it
	probes   chan func(*prober) // for the worker's goroutine to run
	abort    context.CancelFunc // ends the probe that is under way
}

// startLookups starts the resolutions and the discovery that are due.
func (p *Proxy) startLookups(ctx context.Context, now time.Time) {
	var failed time.Time
	for _, w := range p.workers {
		if !w.state.usable() && w.suspectSince.After(failed) {
			failed = w.suspectSince
		}
	}
	start := func(s *source, what string, find func() ([]upstream, error), fields ...zap.Field) {
		if s.pending {
			return
		}
		minInterval := minRefreshInterval
		if s == p.directory.discovery {
			minInterval = minDiscoveryInterval
		}
		if due := s.due(p.refresh, minInterval, failed, p.plan.ready); now.Before(due) {
			p.plan.wakeBy(due)
			return
		}
		s.pending = true
		p.wg.Go(func() {
			upstreams, err := find()
			p.send(ctx, func() {
				if s.record(upstreams, err, time.Now()) {
					p.log.Warn(what, append(fields, zap.Error(err),
						zap.Int("addresses_kept", len(s.upstreams)))...)
				}
			})
		})
	}
	for _, t := range p.directory.specs {
		start(p.directory.sources[t], "a server's address is not usable",
			func() ([]upstream, error) { return resolve(ctx, p.lookup, t, p.listen) },
			zap.Stringer("server", t))
	}
	if p.cfg.Discover && p.plan.ready {
		start(p.directory.discovery, "server discovery failed", p.discovery(ctx))
	}
}

// discovery returns a function that asks the upstream in use, and stores the result.
func (p *Proxy) discovery(ctx context.Context) func() ([]upstream, error) {
	from := p.worker(p.plan.current).upstream
	creds := p.credentials
	known := p.directory.discovery.upstreams
	path := statePath(p.cfg.StateDir, p.listen)
	return func() ([]upstream, error) {
		id, err := creds.load()
		if err != nil {
			return nil, err
		}
		listed, err := discover(ctx, from, id, p.listen)
		if err != nil {
			return nil, err
		}
		all := mergeDiscovered(known, listed, time.Now())
		stateErr := storeDiscovered(path, all)
		p.send(ctx, func() { p.stateErr = stateErr })
		return all, nil
	}
}

// reconcile gives each upstream of the directory a worker. An upstream that is no longer listed is
// probed for as long as it has clients, so that they still leave it when it fails.
func (p *Proxy) reconcile() {
	upstreams := p.directory.upstreams()
	p.workers = slices.DeleteFunc(p.workers, func(w *upstreamWorker) bool {
		w.conns = p.forward.connections(w.addr)
		i := slices.IndexFunc(upstreams, func(u upstream) bool { return u.addr == w.addr })
		w.removed = i < 0
		if !w.removed && upstreams[i] != w.upstream {
			u := upstreams[i]
			if u.probe != w.upstream.probe || u.spec.Probe != w.upstream.spec.Probe {
				w.stop()
				return true // and a new worker takes its connections
			}
			w.upstream = u
		}
		if w.removed && w.conns == 0 && w.addr != p.plan.current {
			p.log.Info("a server is no longer listed", zap.String("address", w.addr))
			w.stop()
			return true
		}
		return false
	})
	for _, u := range upstreams {
		if p.worker(u.addr) != nil {
			continue
		}
		// A buffer of one is enough, because no probe is started until the last one has reported.
		w := &upstreamWorker{upstream: u, probes: make(chan func(*prober), 1), abort: func() {}}
		w.addr = u.addr
		w.state = Unknown
		w.conns = p.forward.connections(u.addr)
		p.workers = append(p.workers, w)
		p.wg.Go(func() {
			prober := newProber(u)
			defer prober.close()
			for probe := range w.probes {
				probe(prober)
			}
		})
	}
}

func (w *upstreamWorker) stop() {
	w.abort()
	close(w.probes)
}
