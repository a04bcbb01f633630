package proxy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"text/tabwriter"
	"time"
)

// checkStuckAfter is longer than the --stuck-after of a running proxy. Check probes each upstream
// only once: that probe opens all its connections, and knows nothing of the upstream's load.
const checkStuckAfter = 3 * time.Second

// Report is the result of Check.
type Report struct {
	// OK: the files can be read, each given upstream has a ready address, and discovery works.
	OK   bool `json:"ok"`
	Kind Kind `json:"kind"`
	// Current is the address that clients would go to. It is empty if no upstream is ready.
	Current  string           `json:"current"`
	Servers  []UpstreamStatus `json:"servers"`
	Problems []string         `json:"problems"`
	Warnings []Warning        `json:"warnings"`
}

// Show implements daemon.Report.
func (r Report) Show(out io.Writer) error {
	w := tabwriter.NewWriter(out, 0, 8, 2, ' ', 0)
	fmt.Fprintln(w, "SERVER\tADDRESS\tSTATE\tDISTANCE\tDETAIL")
	for _, s := range r.Servers {
		distance := "-"
		if rtt := time.Duration(s.RoundTrip * float64(time.Second)); s.Local {
			distance = "local"
		} else if rtt > 0 {
			distance = rtt.Round(time.Microsecond).String()
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\n",
			s.Server, cmp.Or(s.Address, "-"), s.State, distance, cmp.Or(s.Detail, "-"))
	}
	if r.Current != "" {
		fmt.Fprintf(w, "\nclients would go to the %s at %s\n", r.Kind, r.Current)
	}
	for _, s := range r.Servers {
		if s.ClusterError != "" {
			fmt.Fprintf(w, "note: the cluster of %s is not known: %s\n", s.Address, s.ClusterError)
		}
	}
	for _, warning := range r.Warnings {
		fmt.Fprintf(w, "warning: %s\n", warning.Detail)
	}
	return w.Flush()
}

// Err has the problems.
func (r Report) Err() error {
	if r.OK {
		return nil
	}
	return errors.New(strings.Join(r.Problems, "; "))
}

// Check probes each upstream. It listens nowhere and writes nothing, so it may run beside a proxy
// with the same settings. listen is that proxy's address. cfg must be valid.
func Check(ctx context.Context, cfg Config, listen netip.AddrPort) Report {
	cfg.StuckAfter = max(cfg.StuckAfter, checkStuckAfter)
	c := checker{cfg: cfg, Report: Report{Kind: cfg.assumedKind(), Problems: []string{}}}
	var err error
	c.id, err = newCredentials(cfg, func(error) {}).load()
	c.problem(err)
	d := directory{discovery: &source{}}
	d.setSpecs(cfg.Servers)
	var wg sync.WaitGroup
	for spec, s := range d.sources {
		wg.Go(func() { s.upstreams, s.err = resolve(ctx, net.DefaultResolver.LookupNetIP, spec, listen) })
	}
	wg.Wait()
	if cfg.Discover {
		d.discovery.upstreams, err = loadDiscovered(statePath(cfg.StateDir, listen), listen)
		c.problem(err)
	}
	c.probeNew(ctx, &d)
	if i := c.index(c.Current); cfg.Discover && i >= 0 {
		d.discovery.upstreams, err = discover(ctx, c.upstreams[i], c.id, listen)
		c.problem(err)
		c.probeNew(ctx, &d)
	}
	for _, spec := range cfg.Servers {
		c.evaluateGiven(spec, d.sources[spec])
	}
	c.Warnings = append([]Warning{}, expiryWarnings(c.id, time.Now())...)
	c.Warnings = append(c.Warnings, upstreamWarnings(c.Servers)...)
	if c.Current != "" && c.clusters.mayBeNew(c.states, d.listed()) {
		c.Warnings = append(c.Warnings, Warning{OtherCluster, c.Current + ": " + whyNewClusterWaits})
	}
	c.OK = len(c.Problems) == 0
	return c.Report
}

// checker holds the work of one Check. upstreams, states and Report.Servers have the same order.
type checker struct {
	Report
	cfg          Config
	id           identity
	kindDetected bool
	clusters     clusters
	upstreams    []upstream
	states       []*upstreamState
}

func (c *checker) problem(err error) {
	if err != nil {
		c.Problems = append(c.Problems, err.Error())
	}
}

func (c *checker) index(addr string) int {
	return slices.IndexFunc(c.upstreams, func(u upstream) bool { return u.addr == addr })
}

// evaluateGiven adds a problem unless an entry of --servers has a ready address, and no foreign
// one.
func (c *checker) evaluateGiven(spec UpstreamSpec, s *source) {
	if len(s.upstreams) == 0 {
		c.Servers = append(c.Servers, unresolved(spec, s.err))
	}
	ready := false
	foreign := false
	for _, u := range s.upstreams {
		st := c.Servers[c.index(u.addr)]
		ready = ready || st.Ready
		foreign = foreign || st.State == Foreign
	}
	if foreign {
		c.problem(fmt.Errorf("the server %s belongs to another cluster", spec))
	} else if !ready {
		c.problem(fmt.Errorf("the server %s is not ready", spec))
	}
}

// probeNew probes the upstreams that were not probed yet, and brings the report up to date.
func (c *checker) probeNew(ctx context.Context, d *directory) {
	for _, u := range d.upstreams() {
		if c.index(u.addr) < 0 {
			c.upstreams = append(c.upstreams, u)
			c.states = append(c.states, &upstreamState{addr: u.addr, health: health{state: Unknown}})
		}
	}
	c.probe(ctx, func(s *upstreamState) bool { return s.state == Unknown })
	c.clusters.reselect(c.states, d.listed(), true, time.Now())
	c.probe(ctx, func(s *upstreamState) bool { return c.clusters.unconfirmed(s.clusterRelation) })
	v := view{nodeName: c.cfg.Name}
	c.Servers = nil
	for i, s := range c.states {
		v.states = append(v.states, c.clusters.effectiveState(*s, false))
		c.Servers = append(c.Servers, upstreamStatus(c.upstreams[i], *s, c.clusters.activeCluster))
	}
	best, _ := v.best(func(s upstreamState) bool { return s.state.usable() })
	c.Current = best.addr
}

func (c *checker) probe(ctx context.Context, due func(*upstreamState) bool) {
	results := make([]probeResult, len(c.states))
	var wg sync.WaitGroup
	// The probes share what they measure, because each result depends on all distances.
	var mu sync.Mutex
	measured := make([]upstreamState, len(c.states))
	for i, s := range c.states {
		measured[i] = *s
	}
	for i, s := range c.states {
		measure := func(d distance) time.Duration {
			mu.Lock()
			defer mu.Unlock()
			if d.measured {
				measured[i].distance = d
			}
			return allowance(measured)
		}
		if due(s) {
			wg.Go(func() { results[i] = c.firstResult(ctx, c.upstreams[i], measure) })
		}
	}
	wg.Wait()
	for i, s := range c.states {
		if results[i].began.IsZero() {
			continue
		}
		if !c.kindDetected && results[i].kind != "" {
			c.kindDetected = true
			c.Kind = results[i].kind
		}
		result := rejectOtherKind(results[i], c.Kind)
		s.health = observe(health{state: Unknown}, result, c.Kind, c.cfg.Timing)
		c.clusters.observe(s, result)
	}
}

// firstResult returns the first result of a probe that gives the upstream a state. measure takes
// the upstream's distance, and returns the allowance.
func (c *checker) firstResult(ctx context.Context, u upstream, measure func(distance) time.Duration,
) (first probeResult) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	p := newProber(u)
	defer p.close()
	req := probeRequest{began: time.Now(), id: c.id, kind: c.Kind, identify: c.cfg.Kind == Auto,
		minRevision: c.clusters.revision}
	first.localFailure = true
	p.probe(ctx, req, func(r probeResult) {
		r.allowance = measure(r.distance)
		h := observe(health{state: Unknown}, r, req.kind, c.cfg.Timing)
		if first.localFailure && h.state != Unknown {
			first = r
			cancel()
		}
		if r.final {
			first.kind = r.kind
			first.distance = r.distance
		}
	})
	return first
}
