package proxy

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"
)

// Report is the result of Check.
type Report struct {
	// OK: the files can be read, each given server has a ready address, and discovery works.
	OK   bool `json:"ok"`
	Kind Kind `json:"kind"`
	// Current is the address that clients would go to. It is empty if no server is ready.
	Current  string         `json:"current"`
	Servers  []ServerStatus `json:"servers"`
	Problems []string       `json:"problems"`
}

// Check probes each server once. It listens nowhere, so it may run beside a proxy with the same
// settings. listen is that proxy's address. cfg must be valid.
func Check(ctx context.Context, cfg Config, listen netip.AddrPort) Report {
	c := checker{cfg: cfg, Report: Report{Kind: cfg.guess(), Problems: []string{}}}
	var err error
	if c.id, err = newCredentials(cfg, func(error) {}).now(); err != nil {
		c.Problems = append(c.Problems, err.Error())
	}
	var d directory
	d.retarget(cfg.Servers)
	var wg sync.WaitGroup
	for t, s := range d.sources {
		wg.Go(func() { s.members, s.err = resolve(ctx, net.DefaultResolver.LookupNetIP, t, listen) })
	}
	wg.Wait()
	c.probe(ctx, d.members())
	if i := c.index(c.Current); cfg.Discover && i >= 0 {
		if d.discovery.members, err = discover(ctx, c.members[i], c.id, listen); err != nil {
			c.Problems = append(c.Problems, err.Error())
		}
		c.probe(ctx, d.members()[len(c.members):])
	}
	for _, t := range cfg.Servers {
		s := d.sources[t]
		if len(s.members) == 0 {
			c.Servers = append(c.Servers, unresolved(t, s.err))
		}
		if !slices.ContainsFunc(s.members, func(m member) bool {
			return c.Servers[c.index(m.addr)].Ready
		}) {
			c.Problems = append(c.Problems, fmt.Sprintf("the server %s is not ready", t))
		}
	}
	c.OK = len(c.Problems) == 0
	return c.Report
}

// checker has the same order in members, servers and Report.Servers.
type checker struct {
	Report
	cfg     Config
	id      identity
	told    bool
	members []member
	servers []server
}

func (c *checker) index(addr string) int {
	return slices.IndexFunc(c.members, func(m member) bool { return m.addr == addr })
}

func (c *checker) probe(ctx context.Context, members []member) {
	seen := make([]sighting, len(members))
	var wg sync.WaitGroup
	// The probes share what they measure, because each verdict depends on all distances.
	var mu sync.Mutex
	measured := append(make([]server, len(members)), c.servers...)
	for i, m := range members {
		measure := func(d distance) time.Duration {
			mu.Lock()
			defer mu.Unlock()
			if d.measured {
				measured[i].distance = d
			}
			return allowance(measured)
		}
		wg.Go(func() { seen[i] = c.verdict(ctx, m, measure) })
	}
	wg.Wait()
	for i, m := range members {
		if !c.told && seen[i].kind != "" {
			c.told, c.Kind = true, seen[i].kind
		}
		h := observe(health{cond: Unknown}, otherKind(seen[i], c.Kind), c.Kind, c.cfg.Timing)
		c.members = append(c.members, m)
		c.servers = append(c.servers, server{addr: m.addr, health: h})
		c.Servers = append(c.Servers, serverStatus(m, h))
	}
	v := view{name: c.cfg.Name, servers: c.servers}
	best, _ := v.best(func(s server) bool { return s.cond.usable() })
	c.Current = best.addr
}

// verdict returns the first report of a probe that says something about the server. measure takes
// the server's distance, and returns the allowance.
func (c *checker) verdict(ctx context.Context, m member, measure func(distance) time.Duration,
) (first sighting) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	p := newProber(m)
	defer p.close()
	q := question{began: time.Now(), id: c.id, kind: c.Kind, identify: c.cfg.Kind == Auto}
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
