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
	// reservedDescriptors are for pipes, probes, DNS and the health listener.
	reservedDescriptors = 2*maxPipes + 64
	// failbackInterval is the time between two connections that move to a nearer upstream.
	failbackInterval = 100 * time.Millisecond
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
	maxConns    int // --max-connections, or what the open-file limit allows
	// identity has the client certificate of the last probe, for the warning about its expiry.
	identity identity
	// detectedKind is that of the first listed upstream that answered. It is empty until then.
	detectedKind Kind
	clusters     clusters
	// awaitsExistingCluster is set after the start while the only cluster that answers may be a
	// newly bootstrapped one. No client gets an upstream meanwhile.
	awaitsExistingCluster bool
	stateErr              error     // of the last access to the state file
	directory             directory // resolves the entries of --servers, and discovery, to upstreams
	workers               []*upstreamWorker
	started               time.Time
	plan                  plan
	// failbackSince is when plan.failback began to name upstreams, or zero. The longer that lasts, the
	// shorter a pause counts as quiet.
	failbackSince time.Time
	// failbackAt is when a quiet connection was last sought. It spaces the closes.
	failbackAt time.Time
}

// New prepares a proxy. Run takes over the listener; after an error the caller closes it.
func New(cfg Config, l *net.TCPListener, log *zap.Logger) (*Proxy, error) {
	p := &Proxy{
		log: log, listener: l, listen: l.Addr().(*net.TCPAddr).AddrPort(),
		changed: make(chan struct{}, 1), events: make(chan func(), 16),
		lookup: net.DefaultResolver.LookupNetIP, refresh: refreshInterval,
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

// Reconfigure replaces the settings of a running proxy. It closes no connection: those to an
// upstream that is no longer listed move as they do to a nearer one. After an error the old
// settings stay.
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
	for _, spec := range cfg.Servers {
		if _, err := resolve(context.Background(), known, spec, p.listen); err != nil {
			return fmt.Errorf("the server %s: %w", spec, err)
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
			p.directory.discovery.upstreams, p.stateErr = loadDiscovered(path, p.listen)
		}
	}
	p.cfg = cfg
	p.maxConns = cfg.MaxConnections
	p.directory.setSpecs(cfg.Servers)
	var limit syscall.Rlimit
	err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit)
	if err != nil {
		return
	}
	files := int(min(limit.Cur, 1<<30))
	if fit := max((files-reservedDescriptors)/2, files/4); fit < p.maxConns {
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
		for _, w := range p.workers {
			close(w.probes)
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
		case addr := <-p.forward.dialFailures:
			if w := p.worker(addr); w != nil {
				w.recheck = true
			}
		case <-timer.C:
		}
		if ctx.Err() == nil {
			wake := p.step(ctx, time.Now())
			timer.Reset(min(time.Until(wake), time.Second))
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
	if p.cfg.Kind == Auto && p.detectedKind != "" {
		return p.detectedKind
	}
	return p.cfg.assumedKind()
}

// selectKind keeps the kind for as long as a listed upstream has it, and then takes another one's.
func (p *Proxy) selectKind() {
	var first Kind
	for _, w := range p.workers {
		if w.removed || w.kind == "" {
			continue
		}
		if w.kind == p.detectedKind {
			return
		}
		first = cmp.Or(first, w.kind)
	}
	p.detectedKind = first
}

// selectCluster chooses the cluster in use, and has the upstreams probed again that may not be of
// it.
func (p *Proxy) selectCluster(now time.Time) {
	all := make([]*upstreamState, len(p.workers))
	for i, w := range p.workers {
		all[i] = &w.upstreamState
	}
	before := p.clusters.cluster
	listed := p.directory.listed()
	clusterChanged := p.clusters.reselect(all, listed, p.plan.current == "", now)
	awaits := p.plan.current == "" && p.clusters.mayBeNew(all, listed)
	if awaits && !p.awaitsExistingCluster {
		p.log.Warn("a server gets no clients", zap.String("detail", whyNewClusterWaits))
	}
	p.awaitsExistingCluster = awaits
	if clusterChanged {
		p.log.Warn("switched to another cluster",
			zap.String("from", before), zap.String("to", p.clusters.cluster))
	}
	for _, s := range all {
		if clusterChanged || s.state.usable() && !s.pending &&
			p.clusters.unconfirmed(s.clusterRelation) {
			s.recheck = true
		}
	}
}

func (p *Proxy) worker(addr string) *upstreamWorker {
	for _, w := range p.workers {
		if w.addr == addr {
			return w
		}
	}
	return nil
}

func (p *Proxy) states() []upstreamState {
	all := make([]upstreamState, len(p.workers))
	for i, w := range p.workers {
		all[i] = p.clusters.effectiveState(w.upstreamState, p.plan.current == "")
		if p.awaitsExistingCluster && all[i].state.usable() {
			all[i].state = Unknown
			all[i].detail = whyNewClusterWaits
		}
	}
	return all
}

// step decides, carries the plan out, and returns the time of the next step.
func (p *Proxy) step(ctx context.Context, now time.Time) time.Time {
	p.reconcile()
	p.selectKind()
	p.selectCluster(now)
	v := view{
		now: now, started: p.started, kind: p.kind(), nodeName: p.cfg.Name, Timing: p.cfg.Timing,
		current: p.plan.current, resolving: p.directory.resolving(), states: p.states(),
	}
	old := p.plan
	p.plan = decide(v)
	closed := p.forward.setRoute(p.route())
	p.logPlan(old, closed)
	for _, addr := range p.plan.probe {
		p.startProbe(ctx, p.worker(addr), now)
	}
	p.startLookups(ctx, now)
	p.failBack(now)
	p.publish(now)
	return p.plan.wake
}

func (p *Proxy) route() *route {
	r := &route{
		order: p.plan.order, close: p.plan.close, maxConns: p.maxConns, maxHeld: p.cfg.MaxHeld,
	}
	if p.cfg.AddTLS {
		r.credentials, r.hosts = p.credentials, map[string]string{}
		for _, w := range p.workers {
			r.hosts[w.addr] = w.upstream.spec.Host
		}
	}
	if p.kind() == Etcd {
		r.hold = p.cfg.Hold
	}
	if p.plan.starting {
		r.hold = max(r.hold, maxStartWait+startWait)
		r.maxHeld = p.maxConns
	}
	return r
}

// logPlan logs and counts what a plan has changed.
func (p *Proxy) logPlan(old plan, closed map[string]int) {
	next := p.plan
	switch {
	case next.ready && (next.current != old.current || !old.ready):
		if old.current != "" && old.current != next.current {
			p.metrics.switches.Inc()
		}
		p.log.Info("new clients go to a ready server", zap.String("from", old.current),
			zap.String("to", next.current), zap.String("kind", string(p.kind())))
	case next.ready || next.starting || !old.ready && !old.starting:
	case p.kind() == Etcd && len(next.order) == 0 &&
		!slices.ContainsFunc(p.states(), upstreamState.onlyInconclusive):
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

// startProbe has an upstream's worker run a probe.
func (p *Proxy) startProbe(ctx context.Context, w *upstreamWorker, now time.Time) {
	probing, abort := context.WithCancel(ctx)
	creds := p.credentials
	req := probeRequest{began: now, kind: p.kind(), identify: p.cfg.Kind == Auto}
	req.allowance = allowance(p.states())
	req.minRevision = p.clusters.revision
	req.readCluster = w.recheck || w.foreign() || now.Sub(w.clusterReadAt) >= clusterReadInterval
	w.pending = true
	w.probeStart = now
	w.recheck = false
	w.abort = abort
	secure := w.upstream.spec.TLS || w.upstream.spec.Probe.TLS
	w.probes <- func(prober *prober) {
		defer abort()
		if secure {
			req.id, _ = creds.load() // it logs its error, and the probe goes with what there is
		}
		prober.probe(probing, req, func(r probeResult) {
			p.send(ctx, func() {
				if secure {
					p.identity = req.id
				}
				p.handleResult(w, r)
			})
		})
	}
}

// handleResult takes in the result of a probe, and logs a change of the upstream's state.
func (p *Proxy) handleResult(w *upstreamWorker, r probeResult) {
	w.kind = cmp.Or(r.kind, w.kind)
	if p.cfg.Kind == Auto && !w.removed {
		p.selectKind()
		r = rejectOtherKind(r, p.detectedKind)
	}
	if r.final && !r.localFailure && !w.removed {
		was := w.foreign()
		p.clusters.observe(&w.upstreamState, r)
		for _, o := range p.workers { // the others may have changed too, and then are a majority
			o.recheck = o.recheck || w.foreign() && !was
		}
	}
	r.allowance = allowance(p.states())
	old := w.health
	w.health = observe(old, r, p.kind(), p.cfg.Timing)
	if !r.final && w.state == Unreachable && w.machineSilent(r, p.cfg.Timing) {
		w.abort() // TCP's back-off would delay noticing that the upstream is back
	}
	if r.final && !r.localFailure {
		p.metrics.probes.Observe(r.at.Sub(r.began).Seconds())
	}
	if w.state == old.state && (w.detail == old.detail || w.state.usable()) {
		return
	}
	if w.state.usable() && w.foreign() {
		return // a warning names it
	}
	level := zap.WarnLevel
	message := "a server is not ready"
	if w.state.usable() {
		level = zap.InfoLevel
		message = "a server is ready"
		if old.state.usable() {
			level = zap.DebugLevel
		}
	}
	p.log.Log(level, message, zap.Stringer("server", w.upstream.spec), zap.String("address", w.addr),
		zap.String("state", string(w.state)), zap.String("detail", w.detail))
}

// failBack moves one quiet connection to the nearer upstream, by closing it.
func (p *Proxy) failBack(now time.Time) {
	if len(p.plan.failback) == 0 {
		p.failbackSince = time.Time{}
		return
	}
	if p.failbackSince.IsZero() {
		p.failbackSince = now
	}
	if now.Sub(p.failbackAt) >= failbackInterval {
		p.failbackAt = now
		for _, addr := range p.plan.failback {
			closed := p.forward.closeQuiet(addr, quietEnough(now.Sub(p.failbackSince)))
			if closed {
				p.metrics.closed.WithLabelValues("home").Inc()
				p.log.Info("closed an idle connection, so that its client moves",
					zap.String("from", addr), zap.String("to", p.plan.current))
				break
			}
		}
	}
	p.plan.wakeBy(p.failbackAt.Add(failbackInterval))
}

// quietEnough is the pause that counts as quiet. It shrinks, so that busy clients move too.
func quietEnough(waited time.Duration) time.Duration {
	return max(time.Second-waited/30, 20*time.Millisecond)
}
