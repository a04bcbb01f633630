package proxy

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"go.uber.org/zap"
)

const (
	// reserved descriptors are for pipes, probes, DNS and the health listener.
	reserved = 2*maxPipes + 64
	// homeEach is the time between two connections that move to a nearer server.
	homeEach = 100 * time.Millisecond
)

// Proxy forwards the clients of one listener.
type Proxy struct {
	log      *zap.Logger
	listener *net.TCPListener
	listen   netip.AddrPort
	metrics  *metrics
	forward  *forwarder
	status   atomic.Pointer[Status]
	next     atomic.Pointer[Config] // for the loop to take
	changed  chan struct{}
	lookup   lookup
	refresh  time.Duration

	// All below belongs to the goroutine of Run. Other goroutines send it functions by events.
	events      chan func()
	wg          sync.WaitGroup
	cfg         Config
	credentials *credentials
	maxConns    int
	identity    identity // of the last probe
	told        Kind     // by the first listed server that answered
	clusters    clusters
	waits       bool  // no client has got a server, because the cluster that answers may be a new one
	stateErr    error // of the last access to the state file
	directory   directory
	backends    []*backend
	started     time.Time
	plan        plan
	homeSince   time.Time // when plan.home began to name servers
	homeAt      time.Time // when a quiet connection was last looked for
}

// backend is a server with its prober.
type backend struct {
	server
	member    member
	kind      Kind // as the server has told it
	questions chan func(*prober)
	abort     context.CancelFunc // ends the probe that is under way
}

// New prepares a proxy. Run takes over the listener; after an error the caller closes it.
func New(cfg Config, l *net.TCPListener, log *zap.Logger) (*Proxy, error) {
	p := &Proxy{
		log: log, listener: l, listen: l.Addr().(*net.TCPAddr).AddrPort(),
		changed: make(chan struct{}, 1), events: make(chan func(), 16),
		lookup: net.DefaultResolver.LookupNetIP, refresh: refreshEach,
	}
	if err := p.validate(cfg); err != nil {
		return nil, err
	}
	p.configure(cfg)
	p.metrics = newMetrics()
	p.plan.starting = true
	p.forward = newForwarder(log, p.metrics, p.route())
	p.publish(time.Now())
	return p, nil
}

// Reconfigure replaces the settings of a running proxy. It closes no connection: those to a server
// that is no longer listed move as they do to a nearer one. After an error the old settings stay.
func (p *Proxy) Reconfigure(cfg Config) error {
	if err := p.validate(cfg); err != nil {
		return err
	}
	p.next.Store(&cfg)
	select {
	case p.changed <- struct{}{}:
	default:
	}
	return nil
}

func (p *Proxy) validate(cfg Config) error {
	// The start must not wait for DNS, so other names are checked when they are resolved.
	known := func(_ context.Context, _, host string) ([]netip.Addr, error) {
		if host == "localhost" {
			return []netip.Addr{netip.AddrFrom4([4]byte{127, 0, 0, 1})}, nil
		}
		return nil, nil
	}
	for _, t := range cfg.Servers {
		if _, err := resolve(context.Background(), known, t, p.listen); err != nil {
			return fmt.Errorf("the server %s: %w", t, err)
		}
	}
	return cfg.Validate()
}

func (p *Proxy) configure(cfg Config) {
	if old := p.cfg; p.credentials == nil || old.Cert != cfg.Cert || old.Key != cfg.Key ||
		old.CA != cfg.CA || old.ServerName != cfg.ServerName {
		p.credentials = newCredentials(cfg, func(err error) {
			p.log.Warn("a certificate cannot be read", zap.Error(err))
		})
	}
	if p.directory.discovery == nil || cfg.Discover != p.cfg.Discover {
		p.directory.discovery = &source{}
		p.stateErr = nil
		if cfg.Discover {
			path := statePath(cfg.StateDir, p.listen)
			p.directory.discovery.members, p.stateErr = loadDiscovered(path, p.listen)
		}
	}
	p.cfg, p.maxConns = cfg, cfg.MaxConnections
	p.directory.retarget(cfg.Servers)
	var limit syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit) != nil {
		return
	}
	files := int(min(limit.Cur, 1<<30))
	if fit := max((files-reserved)/2, files/4); fit < p.maxConns {
		p.maxConns = fit
		p.log.Warn("the open-file limit allows fewer connections than --max-connections",
			zap.Int("open_files", files), zap.Int("connections", fit))
	}
}

// Run forwards until ctx ends. Then it closes the listener and all connections, and returns nil.
func (p *Proxy) Run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	served := make(chan error, 1)
	p.wg.Go(func() { served <- p.forward.serve(ctx, p.listener) })
	defer func() {
		cancel()
		for _, b := range p.backends {
			close(b.questions)
		}
		p.wg.Wait()
	}()
	p.log.Info("listening", zap.Stringer("address", p.listener.Addr()))
	p.started = time.Now()
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case err := <-served:
			return err
		case event := <-p.events:
			event()
		case <-p.changed:
			p.configure(*p.next.Load())
		case addr := <-p.forward.doubts:
			if b := p.backend(addr); b != nil {
				b.doubted = true
			}
		case <-timer.C:
		}
		if ctx.Err() == nil {
			timer.Reset(min(time.Until(p.step(ctx, time.Now())), time.Second))
		}
	}
}

// send has the loop run an event.
func (p *Proxy) send(ctx context.Context, event func()) {
	select {
	case p.events <- event:
	case <-ctx.Done():
	}
}

func (p *Proxy) kind() Kind {
	if p.cfg.Kind == Auto && p.told != "" {
		return p.told
	}
	return p.cfg.guess()
}

// settleKind keeps the kind for as long as a listed server has it, and then takes another one's.
func (p *Proxy) settleKind() {
	var first Kind
	for _, b := range p.backends {
		if b.retired || b.kind == "" {
			continue
		}
		if b.kind == p.told {
			return
		}
		first = cmp.Or(first, b.kind)
	}
	p.told = first
}

// settleCluster chooses the cluster in use, and has the servers probed again that may not be of it.
func (p *Proxy) settleCluster(now time.Time) {
	all := make([]*server, len(p.backends))
	for i, b := range p.backends {
		all[i] = &b.server
	}
	before := p.clusters.cluster
	listed := p.directory.listed()
	moved := p.clusters.settle(all, listed, p.plan.current == "", now)
	p.waits = p.plan.current == "" && now.Sub(p.started) < restoreAfter &&
		p.clusters.mayBeNew(all, listed)
	if moved {
		p.log.Warn("another cluster is in use from now on",
			zap.String("from", before), zap.String("to", p.clusters.cluster))
	}
	for _, s := range all {
		if moved || s.cond.usable() && !s.pending && p.clusters.unconfirmed(s.membership) {
			s.doubted = true
		}
	}
}

func (p *Proxy) backend(addr string) *backend {
	for _, b := range p.backends {
		if b.addr == addr {
			return b
		}
	}
	return nil
}

func (p *Proxy) servers() []server {
	all := make([]server, len(p.backends))
	for i, b := range p.backends {
		all[i] = p.clusters.apply(b.server, p.plan.current == "")
		if p.waits && all[i].cond.usable() {
			all[i].cond = Unknown
		}
	}
	return all
}

// step decides, carries the plan out, and returns the time of the next step.
func (p *Proxy) step(ctx context.Context, now time.Time) time.Time {
	p.reconcile()
	p.settleKind()
	p.settleCluster(now)
	v := view{
		now: now, started: p.started, kind: p.kind(), name: p.cfg.Name, Timing: p.cfg.Timing,
		current: p.plan.current, resolving: p.directory.resolving(), servers: p.servers(),
	}
	old := p.plan
	p.plan = decide(v)
	closed := p.forward.follow(p.route())
	p.announce(old, closed)
	for _, addr := range p.plan.probe {
		p.ask(ctx, p.backend(addr), now)
	}
	p.lookUp(ctx, now)
	p.goHome(now)
	p.publish(now)
	return p.plan.wake
}

func (p *Proxy) route() *route {
	r := &route{
		order: p.plan.order, close: p.plan.close, maxConns: p.maxConns, maxHeld: p.cfg.MaxHeld,
	}
	if p.kind() == Etcd {
		r.hold = p.cfg.Hold
	}
	if p.plan.starting {
		r.hold, r.maxHeld = max(r.hold, longestStartWait+startWait), p.maxConns
	}
	return r
}

// announce logs and counts what a plan has changed.
func (p *Proxy) announce(old plan, closed map[string]int) {
	switch now := p.plan; {
	case now.ready && (now.current != old.current || !old.ready):
		if old.current != "" && old.current != now.current {
			p.metrics.switches.Inc()
		}
		p.log.Info("new clients go to a ready server", zap.String("from", old.current),
			zap.String("to", now.current), zap.String("kind", string(p.kind())))
	case now.ready || now.starting || !old.ready && !old.starting:
	case p.kind() == Etcd && len(now.order) == 0 &&
		!slices.ContainsFunc(p.servers(), server.mayServe):
		p.log.Warn("no server is known to be ready: new clients wait")
	default:
		p.log.Warn("no server is known to be ready: clients go to any that accepts them")
	}
	for addr, n := range closed {
		p.metrics.closed.WithLabelValues("unready").Add(float64(n))
		p.log.Warn("closed the connections to a server that cannot serve",
			zap.String("address", addr), zap.Int("connections", n))
	}
}

// ask starts a probe.
func (p *Proxy) ask(ctx context.Context, b *backend, now time.Time) {
	probing, abort := context.WithCancel(ctx)
	q, creds := question{began: now, kind: p.kind(), identify: p.cfg.Kind == Auto}, p.credentials
	q.allowance = allowance(p.servers())
	q.floor = p.clusters.revision
	q.locate = b.doubted || b.foreign() || now.Sub(b.locatedAt) >= locateInterval
	b.pending, b.asked, b.doubted, b.abort = true, now, false, abort
	secure := b.member.target.TLS || b.member.target.Probe.TLS
	b.questions <- func(prober *prober) {
		defer abort()
		if secure {
			q.id, _ = creds.now() // it logs its error, and the probe goes with what there is
		}
		prober.probe(probing, q, func(s sighting) {
			p.send(ctx, func() {
				if secure {
					p.identity = q.id
				}
				p.saw(b, s)
			})
		})
	}
}

// saw takes in the report of a probe.
func (p *Proxy) saw(b *backend, s sighting) {
	b.kind = cmp.Or(s.kind, b.kind)
	if p.cfg.Kind == Auto && !b.retired {
		p.settleKind()
		s = otherKind(s, p.told)
	}
	if s.final && !s.blind && !b.retired {
		was := b.foreign()
		p.clusters.observe(&b.server, s)
		for _, o := range p.backends { // the others may have changed too, and then are a majority
			o.doubted = o.doubted || b.foreign() && !was
		}
	}
	s.allowance = allowance(p.servers())
	old := b.health
	b.health = observe(old, s, p.kind(), p.cfg.Timing)
	if !s.final && b.cond == Unreachable && b.lost(s, p.cfg.Timing) {
		b.abort() // TCP's back-off would delay the news that the server is back
	}
	if s.final && !s.blind {
		p.metrics.probes.Observe(s.at.Sub(s.began).Seconds())
	}
	if b.cond == old.cond && (b.detail == old.detail || b.cond.usable()) {
		return
	}
	if b.cond.usable() && b.foreign() {
		return // a warning names it
	}
	level, message := zap.WarnLevel, "a server is not ready"
	if b.cond.usable() {
		if level, message = zap.InfoLevel, "a server is ready"; old.cond.usable() {
			level = zap.DebugLevel
		}
	}
	p.log.Log(level, message, zap.Stringer("server", b.member.target), zap.String("address", b.addr),
		zap.String("state", string(b.cond)), zap.String("detail", b.detail))
}

// goHome moves one quiet connection to the nearer server, by closing it.
func (p *Proxy) goHome(now time.Time) {
	if len(p.plan.home) == 0 {
		p.homeSince = time.Time{}
		return
	}
	if p.homeSince.IsZero() {
		p.homeSince = now
	}
	if now.Sub(p.homeAt) >= homeEach {
		p.homeAt = now
		for _, addr := range p.plan.home {
			if p.forward.closeQuiet(addr, quietEnough(now.Sub(p.homeSince))) {
				p.metrics.closed.WithLabelValues("home").Inc()
				p.log.Info("closed a quiet connection, so that its client moves",
					zap.String("from", addr), zap.String("to", p.plan.current))
				break
			}
		}
	}
	p.plan.wakeBy(p.homeAt.Add(homeEach))
}

// quietEnough is the pause that counts as quiet. It shrinks, so that busy clients move too.
func quietEnough(waited time.Duration) time.Duration {
	return max(time.Second-waited/30, 20*time.Millisecond)
}
