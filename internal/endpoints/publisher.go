package endpoints

import (
	"context"
	"io"
	"math/rand/v2"
	"net/http"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"twok/internal/daemon"
	"twok/internal/kube"
	"twok/internal/suspicion"
)

const (
	// interval is the time between two probes, and between two rounds.
	interval = time.Second
	// The next round comes at once after a write, and retryInterval after an error, but only maxBurst
	// times in a row.
	retryInterval = 100 * time.Millisecond
	maxBurst      = 5
)

// Publisher keeps one node's slice. It is a [daemon.Daemon].
type Publisher struct {
	log      *zap.Logger
	out      io.Writer
	writes   *prometheus.CounterVec
	peers    *suspicion.Prober
	reloads  chan configWithClient // of size one: for the loop to take before its next round
	probeNow chan struct{}         // the loop asks for a probe ahead of its interval
	wakeLoop chan struct{}         // a probe has found a change, so the loop is not to pause

	// Only the loop uses these.
	cfg         Config // the probes read it too, and do not run while it changes
	reader      reader
	history     history
	burstRounds int    // rounds in a row with a write or an error
	conflicts   int    // rounds in a row that lost a race
	printed     string // the last output in observe mode, so that it is not repeated

	// The loop shares these with the probes and the health listener.
	mu           sync.Mutex
	target       netip.AddrPort // the published address, which the loop chooses
	health       health         // of target
	status       Status
	roundEndedAt time.Time // for Live
}

// configWithClient is a configuration with its client for the API.
type configWithClient struct {
	cfg Config
	api *client
}

// New checks the settings and loads the credentials. In the mode observe the objects go to out.
func New(cfg Config, log *zap.Logger, out io.Writer) (*Publisher, error) {
	p := &Publisher{
		log: log, out: out, writes: newWriteCounter(), roundEndedAt: time.Now(),
		reloads:  make(chan configWithClient, 1),
		probeNow: make(chan struct{}, 1),
		wakeLoop: make(chan struct{}, 1),
	}
	first, err := prepare(cfg)
	if err != nil {
		return nil, err
	}
	p.peers = &suspicion.Prober{OnChange: p.wake}
	p.configure(first)
	p.status = statusAfter(first.cfg, nil, plan{})
	return p, nil
}

func prepare(cfg Config) (configWithClient, error) {
	if err := cfg.Complete(); err != nil {
		return configWithClient{}, err
	}
	api, err := connect(cfg)
	return configWithClient{cfg, api}, err
}

// Reload checks the settings, which count from the next round on. What the publisher has observed
// stays, so that a dead node is withdrawn no later because of a reload.
func (p *Publisher) Reload(_ context.Context, cfg Config) error {
	next, err := prepare(cfg)
	if err != nil {
		return err
	}
	select {
	case <-p.reloads: // the loop has not taken it, and it has no connection yet
	default:
	}
	p.reloads <- next
	return nil
}

func (p *Publisher) configure(c configWithClient) {
	p.cfg = c.cfg
	configurePeers(p.peers, c.cfg)
	p.reader = reader{api: c.api, local: localAddresses}
	p.printed = ""
}

// Run publishes until ctx ends. It leaves the slice as it is, so that a restart moves no pod. It
// fails only if it cannot print in the mode observe.
func (p *Publisher) Run(ctx context.Context) error {
	p.log.Info("started", zap.String("node", p.cfg.Node), zap.String("api", p.reader.api.URL()),
		zap.String("mode", string(p.cfg.Mode)))
	for {
		next, err := p.publishUntilReload(ctx)
		if next == nil {
			return err
		}
		p.configure(*next)
	}
}

// publishUntilReload returns the next configuration, or nil if Run is to end.
func (p *Publisher) publishUntilReload(ctx context.Context) (*configWithClient, error) {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer p.peers.Wait()
	defer cancel()
	defer p.reader.api.Close()
	wg.Go(func() { p.keepProbing(ctx) })
	for {
		pause, throttled, err := p.runRound(ctx)
		if err != nil {
			return nil, err
		}
		wakeLoop := p.wakeLoop
		if throttled {
			wakeLoop = nil
		}
		select {
		case <-ctx.Done():
			return nil, nil
		case next := <-p.reloads:
			return &next, nil
		case <-wakeLoop:
		case <-time.After(pause):
		}
	}
}

// wake ends the pause before the next round.
func (p *Publisher) wake() { signal(p.wakeLoop) }

func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// keepProbing runs apart from the loop, whose requests hang just when the server fails.
func (p *Publisher) keepProbing(ctx context.Context) {
	pr := prober{cfg: p.cfg}
	defer pr.close()
	for pause := retryInterval; ; {
		awaited := false
		select {
		case <-ctx.Done():
			return
		case <-p.probeNow:
			awaited = true
		case <-time.After(pause):
		}
		p.mu.Lock()
		target := p.target
		prev := p.health
		p.mu.Unlock()
		if !target.IsValid() {
			pause = retryInterval
			continue
		}
		began := time.Now()
		next := prev.after(pr.probe(ctx, target))
		if ctx.Err() != nil {
			return
		}
		p.mu.Lock()
		p.health = next
		p.mu.Unlock()
		if awaited || next.failing() || next.state != prev.state {
			p.wake()
		}
		pause = interval - time.Since(began)
	}
}

// runRound reads, decides and writes. It returns the pause before the next round, and whether the
// API has asked for that pause.
func (p *Publisher) runRound(ctx context.Context) (pause time.Duration, throttled bool, _ error) {
	var (
		seen *view
		pl   plan
	)
	v, problems, err := p.reader.read(ctx)
	denied, mayWrite := p.reader.permissions()
	if err == nil {
		v.reachability = p.peers.Results()
		v.dryRun = p.cfg.Mode == daemon.Observe
		p.mu.Lock()
		v.localHealth = p.health
		pl, p.history = decide(p.cfg, p.history, v)
		p.target = pl.target
		seen = &v
		p.mu.Unlock()
	}
	wrote := false
	if err == nil && p.cfg.Mode == daemon.Observe {
		p.peers.SetTargets(ctx, nil)
		if err := p.print(v); err != nil {
			return 0, false, err
		}
	} else if err == nil && mayWrite {
		p.peers.SetTargets(ctx, pl.peers)
		if pl.probeNow {
			signal(p.probeNow)
		}
		wrote = len(pl.writes) > 0
		err = p.apply(ctx, pl.writes)
	}
	if ctx.Err() != nil {
		return 0, false, nil
	}
	if kube.StatusCode(err) != http.StatusConflict {
		p.conflicts = 0
	} else {
		p.conflicts++
	}
	// Publishers race for the same writes, so only a series of conflicts is a problem.
	if err != nil && (p.conflicts == 0 || p.conflicts >= maxBurst) {
		problems = append(problems, apiProblem(err))
	}
	pl.problems = slices.Concat(denied, problems, pl.problems)
	p.report(statusAfter(p.cfg, seen, pl))

	if !wrote && err == nil {
		p.burstRounds = 0
		return pl.pause, false, nil
	}
	p.burstRounds++
	if wrote {
		p.reader.forceFullRead()
	}
	if pause, isThrottled := kube.Throttled(err); isThrottled {
		return max(pause, interval), true, nil
	}
	if p.burstRounds > maxBurst {
		return interval, false, nil
	}
	if err == nil {
		return 0, false, nil
	}
	// The jitter separates two publishers that keep spoiling each other's write.
	return retryInterval + rand.N(retryInterval), false, nil
}

// apply makes the writes in their order, and ends at the first one that fails.
func (p *Publisher) apply(ctx context.Context, writes []write) error {
	for _, w := range writes {
		fields := []zap.Field{zap.String("object", w.name()), zap.String("reason", w.why)}
		if s := w.slice; s != nil && s.managedByTwok() {
			fields = append(fields, zap.Bool("ready", s.ready()), zap.Strings("zones", s.hints()))
		}
		err := p.reader.api.write(ctx, w)
		switch {
		case err == nil && w.deletes:
			p.writes.WithLabelValues("ok").Inc()
			p.log.Info("deleted", fields...)
		case err == nil:
			p.writes.WithLabelValues("ok").Inc()
			p.log.Info("written", fields...)
		case kube.StatusCode(err) == http.StatusConflict,
			kube.StatusCode(err) == http.StatusNotFound && w.deletes:
			p.writes.WithLabelValues("conflict").Inc()
			p.log.Info("write skipped because of a conflict with another writer", fields...)
			return err
		default:
			p.writes.WithLabelValues("error").Inc()
			return err
		}
	}
	return nil
}

func (w write) name() string {
	if w.slice != nil {
		return "endpointslice/" + w.slice.Meta.Name
	}
	return "endpoints/" + w.legacy.Meta.Name
}

// report keeps the status, and logs each kind of problem when it comes and when it goes.
func (p *Publisher) report(next Status) {
	p.mu.Lock()
	prev := p.status
	p.status = next
	p.roundEndedAt = time.Now()
	p.mu.Unlock()
	for _, x := range next.Problems {
		// The remedy distinguishes the causes. A detail may hold a port number that changes each time.
		same := func(o Problem) bool { return o.Code == x.Code && o.Remedy == x.Remedy }
		if !slices.ContainsFunc(prev.Problems, same) {
			p.log.Warn(x.Detail, zap.String("problem", string(x.Code)), zap.String("remedy", x.Remedy))
		}
	}
	for _, code := range Codes {
		if prev.Has(code) && !next.Has(code) && next.Read {
			p.log.Info("a problem is resolved", zap.String("problem", string(code)))
		}
	}
}
