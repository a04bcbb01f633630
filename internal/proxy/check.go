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

// checkStuckAfter is longer than a proxy's time. A check has only one probe, which opens all its
// connections, and knows nothing of the server's load.
const checkStuckAfter = 3 * time.Second

// Report is the result of Check.
type Report struct {
	// OK: the files can be read, each given server has a ready address, and discovery works.
	OK   bool `json:"ok"`
	Kind Kind `json:"kind"`
	// Current is the address that clients would go to. It is empty if no server is ready.
	Current  string         `json:"current"`
	Servers  []ServerStatus `json:"servers"`
	Problems []string       `json:"problems"`
	Warnings []Warning      `json:"warnings"`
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

// Check probes each server. It listens nowhere and writes nothing, so it may run beside a proxy
// with the same settings. listen is that proxy's address. cfg must be valid.
func Check(ctx context.Context, cfg Config, listen netip.AddrPort) Report {
	cfg.StuckAfter = max(cfg.StuckAfter, checkStuckAfter)
	c := checker{cfg: cfg, Report: Report{Kind: cfg.guess(), Problems: []string{}}}
	var err error
	c.id, err = newCredentials(cfg, func(error) {}).now()
	c.problem(err)
	d := directory{discovery: &source{}}
	d.retarget(cfg.Servers)
	var wg sync.WaitGroup
	for t, s := range d.sources {
		wg.Go(func() { s.members, s.err = resolve(ctx, net.DefaultResolver.LookupNetIP, t, listen) })
	}
	wg.Wait()
	if cfg.Discover {
		d.discovery.members, err = loadDiscovered(statePath(cfg.StateDir, listen), listen)
		c.problem(err)
	}
	c.probeNew(ctx, &d)
	if i := c.index(c.Current); cfg.Discover && i >= 0 {
		d.discovery.members, err = discover(ctx, c.members[i], c.id, listen)
		c.problem(err)
		c.probeNew(ctx, &d)
	}
	for _, t := range cfg.Servers {
		c.judgeGiven(t, d.sources[t])
	}
	c.Warnings = append([]Warning{}, expiryWarnings(c.id, time.Now())...)
	c.Warnings = append(c.Warnings, serverWarnings(c.Servers)...)
	if c.Current != "" && c.clusters.mayBeNew(c.servers, d.listed()) {
		c.Warnings = append(c.Warnings, Warning{OtherCluster, "only a minority answers, " +
			"and its cluster may be a new one: a proxy that has seen the others may send nobody there"})
	}
	c.OK = len(c.Problems) == 0
	return c.Report
}

// checker has the same order in members, servers and Report.Servers.
type checker struct {
	Report
	cfg      Config
	id       identity
	told     bool
	clusters clusters
	members  []member
	servers  []*server
}

func (c *checker) problem(err error) {
	if err != nil {
		c.Problems = append(c.Problems, err.Error())
	}
}

func (c *checker) index(addr string) int {
	return slices.IndexFunc(c.members, func(m member) bool { return m.addr == addr })
}

func (c *checker) judgeGiven(t Target, s *source) {
	if len(s.members) == 0 {
		c.Servers = append(c.Servers, unresolved(t, s.err))
	}
	ready, foreign := false, false
	for _, m := range s.members {
		st := c.Servers[c.index(m.addr)]
		ready = ready || st.Ready
		foreign = foreign || st.State == Foreign
	}
	if foreign {
		c.problem(fmt.Errorf("the server %s is of another cluster", t))
	} else if !ready {
		c.problem(fmt.Errorf("the server %s is not ready", t))
	}
}

// probeNew probes the servers that were not probed yet, and brings the report up to date.
func (c *checker) probeNew(ctx context.Context, d *directory) {
	for _, m := range d.members() {
		if c.index(m.addr) < 0 {
			c.members = append(c.members, m)
			c.servers = append(c.servers, &server{addr: m.addr, health: health{cond: Unknown}})
		}
	}
	c.probe(ctx, func(s *server) bool { return s.cond == Unknown })
	c.clusters.settle(c.servers, d.listed(), true, time.Now())
	c.probe(ctx, func(s *server) bool { return c.clusters.unconfirmed(s.membership) })
	v := view{name: c.cfg.Name}
	c.Servers = nil
	for i, s := range c.servers {
		v.servers = append(v.servers, c.clusters.apply(*s, false))
		c.Servers = append(c.Servers, serverStatus(c.members[i], *s, c.clusters.trust))
	}
	best, _ := v.best(func(s server) bool { return s.cond.usable() })
	c.Current = best.addr
}

func (c *checker) probe(ctx context.Context, due func(*server) bool) {
	seen := make([]sighting, len(c.servers))
	var wg sync.WaitGroup
	// The probes share what they measure, because each verdict depends on all distances.
	var mu sync.Mutex
	measured := make([]server, len(c.servers))
	for i, s := range c.servers {
		measured[i] = *s
	}
	for i, s := range c.servers {
		measure := func(d distance) time.Duration {
			mu.Lock()
			defer mu.Unlock()
			if d.measured {
				measured[i].distance = d
			}
			return allowance(measured)
		}
		if due(s) {
			wg.Go(func() { seen[i] = c.verdict(ctx, c.members[i], measure) })
		}
	}
	wg.Wait()
	for i, s := range c.servers {
		if seen[i].began.IsZero() {
			continue
		}
		if !c.told && seen[i].kind != "" {
			c.told, c.Kind = true, seen[i].kind
		}
		result := otherKind(seen[i], c.Kind)
		s.health = observe(health{cond: Unknown}, result, c.Kind, c.cfg.Timing)
		c.clusters.observe(s, result)
	}
}

// verdict returns the first report of a probe that says something about the server. measure takes
// the server's distance, and returns the allowance.
func (c *checker) verdict(ctx context.Context, m member, measure func(distance) time.Duration,
) (first sighting) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	p := newProber(m)
	defer p.close()
	q := question{began: time.Now(), id: c.id, kind: c.Kind, identify: c.cfg.Kind == Auto,
		floor: c.clusters.revision}
	first.blind = true
	p.probe(ctx, q, func(s sighting) {
		s.allowance = measure(s.distance)
		if first.blind && observe(health{cond: Unknown}, s, q.kind, c.cfg.Timing).cond != Unknown {
			first = s
			cancel()
		}
		if s.final {
			first.kind, first.distance = s.kind, s.distance
		}
	})
	return first
}
