package proxy

import (
	"context"
	"slices"
	"time"

	"go.uber.org/zap"
)

// lookUp starts the resolutions and the discovery that are due.
func (p *Proxy) lookUp(ctx context.Context, now time.Time) {
	var failed time.Time
	for _, b := range p.backends {
		if !b.cond.usable() && b.suspect.After(failed) {
			failed = b.suspect
		}
	}
	start := func(s *source, what string, find func() ([]member, error), fields ...zap.Field) {
		if s.pending {
			return
		}
		soonest := soonestRefresh
		if s == p.directory.discovery {
			soonest = soonestDiscovery
		}
		if due := s.due(p.refresh, soonest, failed, p.plan.ready); now.Before(due) {
			p.plan.wakeBy(due)
			return
		}
		s.pending = true
		p.wg.Go(func() {
			members, err := find()
			p.send(ctx, func() {
				if s.note(members, err, time.Now()) {
					p.log.Warn(what, append(fields, zap.Error(err),
						zap.Int("addresses_kept", len(s.members)))...)
				}
			})
		})
	}
	for _, t := range p.directory.targets {
		start(p.directory.sources[t], "a server's address is not usable",
			func() ([]member, error) { return resolve(ctx, p.lookup, t, p.listen) },
			zap.Stringer("server", t))
	}
	if p.cfg.Discover && p.plan.ready {
		start(p.directory.discovery, "servers are not discovered", p.discovery(ctx))
	}
}

// discovery returns a function that asks the server in use, and stores the result.
func (p *Proxy) discovery(ctx context.Context) func() ([]member, error) {
	from, creds := p.backend(p.plan.current).member, p.credentials
	known, path := p.directory.discovery.members, statePath(p.cfg.StateDir, p.listen)
	return func() ([]member, error) {
		id, err := creds.now()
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

// reconcile gives each address of the directory a backend. A backend that is no longer listed is
// probed for as long as it has clients, so that they still leave it when it fails.
func (p *Proxy) reconcile() {
	members := p.directory.members()
	p.backends = slices.DeleteFunc(p.backends, func(b *backend) bool {
		b.conns = p.forward.connections(b.addr)
		i := slices.IndexFunc(members, func(m member) bool { return m.addr == b.addr })
		if b.retired = i < 0; !b.retired && members[i] != b.member {
			m := members[i]
			if m.probe != b.member.probe || m.target.Probe != b.member.target.Probe {
				b.end()
				return true // and a new backend takes its connections
			}
			b.member = m
		}
		if b.retired && b.conns == 0 && b.addr != p.plan.current {
			p.log.Info("a server is no longer listed", zap.String("address", b.addr))
			b.end()
			return true
		}
		return false
	})
	for _, m := range members {
		if p.backend(m.addr) != nil {
			continue
		}
		// One place is enough, because no probe is asked for until the last one has reported.
		b := &backend{member: m, questions: make(chan func(*prober), 1), abort: func() {}}
		b.addr, b.cond, b.conns = m.addr, Unknown, p.forward.connections(m.addr)
		p.backends = append(p.backends, b)
		p.wg.Go(func() {
			prober := newProber(m)
			defer prober.close()
			for ask := range b.questions {
				ask(prober)
			}
		})
	}
}

func (b *backend) end() {
	b.abort()
	close(b.questions)
}
