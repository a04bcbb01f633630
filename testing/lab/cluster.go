package lab

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"twok/arbiter"
	"twok/internal/linkproxy"
)

// Mode says who runs etcd.
type Mode string

// The modes.
const (
	Plain     Mode = "plain"     // etcd alone, no agent, no restarts
	Supervise Mode = "supervise" // the agent starts etcd
	External  Mode = "external"  // a loop restarts etcd, the agent signals it
)

// Timing is etcd's heartbeat interval and election timeout; zero: its defaults.
type Timing struct{ Heartbeat, Election time.Duration }

// The two profiles: etcd's defaults (100 ms, 1 s), and one for inner-loop tests.
var (
	Default = Timing{}
	Fast    = Timing{Heartbeat: 20 * time.Millisecond, Election: 200 * time.Millisecond}
)

// ArbiterSite is the site of the arbiter in the network.
const ArbiterSite = "arbiter"

// Sites are the two member sites of a pair. Each member is named after its site.
var Sites = [2]string{"a", "b"}

// SitesOf are the member sites of a cluster of n members: a, b and so on. Zero means a pair.
func SitesOf(n int) ([]string, error) {
	all := []string{"a", "b", "c", "d", "e"}
	n = cmp.Or(n, len(Sites))
	if n < len(Sites) || n > len(all) {
		return nil, fmt.Errorf("a cluster of %d members: choose %d to %d", n, len(Sites), len(all))
	}
	return all[:n:n], nil
}

// Config describes a cluster. Dir, Etcd and Mode are required; Twok for every Mode but Plain.
type Config struct {
	Dir    string   // data, logs and traces go there, one directory a site; must exist
	Etcd   Binaries // of all sites
	Mode   Mode
	Timing Timing

	// Members is their number, 2 to 5; zero means a pair. More than two need a Place.
	Members int
	// PollInterval is how often WaitWhole polls. Zero means 50 ms.
	PollInterval time.Duration
	// EtcdOf replaces Etcd at some site (mixed versions).
	EtcdOf map[string]Binaries
	// TLS makes etcd's ports https. Nil: plain text.
	TLS *TLS
	// Place is where the sites are. Nil: on loopback, with Network in between.
	Place *Place
	// EtcdFlags are added at all sites.
	EtcdFlags []string
	// AdvertiseLocalhost gives each member of a pair a second client URL, which leads the other site
	// back to itself, as the localhost of etcd's defaults does.
	AdvertiseLocalhost bool

	// Twok is the path of the twok binary.
	Twok string
	// Arbiter is the URL that the agents use. Empty: Start runs the embedded
	// arbiter from Twok.
	Arbiter string
	// Register reads the record for Whole. If it is nil, Arbiter must be an embedded arbiter without
	// TLS.
	Register arbiter.Register
	// CutArbiter routes the agents' connections to the arbiter through Network, so that
	// Network.Cut("a", ArbiterSite) and its reverse affect them. It does not work with https, and a
	// Place does not need it.
	CutArbiter bool
	// ClaimAfter, HeadStart and Tick of the agents; zero: their defaults.
	ClaimAfter, HeadStart, Tick time.Duration
	// BackUp has the agents keep their backups at the arbiter, which must be twok's own server.
	BackUp bool
	// AgentFlags are added at all sites, AgentEnv to the agents' environment.
	AgentFlags, AgentEnv []string
}

// Cluster is two to five etcd members and, except in mode Plain, their agents and an arbiter. On
// loopback, all traffic to the other site passes through Network; a site's own clients and its
// agent use the real ports. Package cluster puts each site into a network namespace instead.
type Cluster struct {
	// Network has the sites "a", "b" and ArbiterSite.
	Network *linkproxy.Network
	// Arbiter is the URL of the arbiter itself, not through the network.
	Arbiter string

	cfg   Config
	procs *Processes
	names []string
	sites map[string]*Site

	mu         sync.Mutex
	register   reader
	arbiter    *Process
	arbiterCmd []string // nil if the cluster does not run its own arbiter
	closeOnce  sync.Once
	closeErr   error
}

// NewCluster chooses ports and makes directories. It starts nothing.
func NewCluster(cfg Config) (*Cluster, error) {
	if cfg.Mode != Plain && cfg.Twok == "" {
		return nil, fmt.Errorf("lab cluster: mode %s needs Config.Twok", cfg.Mode)
	}
	dir, err := filepath.Abs(cfg.Dir)
	if err != nil {
		return nil, err
	}
	cfg.Dir = dir
	names, err := SitesOf(cfg.Members)
	if err != nil {
		return nil, err
	}
	if len(names) > len(Sites) && cfg.Place == nil {
		// A member has one address for all others, so a proxy cannot tell who connects.
		return nil, fmt.Errorf("lab cluster: %d members need network namespaces; use package cluster", len(names))
	}
	ports, err := Ports(3*len(names) + 1)
	if err != nil {
		return nil, err
	}
	p, err := NewProcesses(cfg.Place)
	if err != nil {
		return nil, err
	}
	c := &Cluster{cfg: cfg, procs: p, names: names, Network: linkproxy.NewNetwork(), Arbiter: cfg.Arbiter, sites: map[string]*Site{}}
	if err := c.layout(ports); err != nil {
		return nil, errors.Join(fmt.Errorf("lab cluster in %s: %w", dir, err), c.Close())
	}
	return c, nil
}

func (c *Cluster) layout(ports []int) error {
	if c.cfg.Mode != Plain && c.Arbiter == "" {
		addr := joinPort(c.cfg.Place.Host(ArbiterSite), ports[len(ports)-1])
		dir := filepath.Join(c.cfg.Dir, "arbiter")
		if err := os.MkdirAll(dir, 0o700); err != nil {
			return err
		}
		c.Arbiter = "http://" + addr + "/pair"
		c.arbiterCmd = OpenArbiter(c.cfg.Twok, addr, dir)
	}
	if c.cfg.Mode != Plain {
		c.register = embedded(c.Arbiter)
		if c.cfg.Register != nil {
			c.register = c.cfg.Register
		}
	}
	for i, name := range c.names {
		host := c.cfg.Place.Host(name)
		s := &Site{
			Name: name, c: c,
			Dir:       filepath.Join(c.cfg.Dir, name),
			DataDir:   filepath.Join(c.cfg.Dir, name, "data"),
			EtcdLog:   filepath.Join(c.cfg.Dir, name, "etcd.log"),
			AgentLog:  filepath.Join(c.cfg.Dir, name, "agent.log"),
			Trace:     filepath.Join(c.cfg.Dir, name, "trace.jsonl"),
			ClientURL: c.cfg.TLS.scheme() + "://" + joinPort(host, ports[3*i]),
			PeerURL:   c.cfg.TLS.scheme() + "://" + joinPort(host, ports[3*i+1]),
			HealthURL: "http://" + joinPort(host, ports[3*i+2]) + "/health",
			health:    joinPort(host, ports[3*i+2]),
			arbiter:   c.Arbiter,
		}
		if err := os.MkdirAll(s.Dir, 0o700); err != nil {
			return err
		}
		if c.cfg.Mode == External {
			s.restarter = newRestarter(s.runEtcd)
		}
		c.sites[name] = s
		if c.cfg.Place != nil {
			s.AdvertisedClientURL, s.AdvertisedPeerURL = s.ClientURL, s.PeerURL
			continue
		}
		other := Sites[1-i]
		for _, p := range []struct {
			own        string
			advertised *string
		}{{s.ClientURL, &s.AdvertisedClientURL}, {s.PeerURL, &s.AdvertisedPeerURL}} {
			k, err := c.Network.Link(other, name, p.own[len(c.cfg.TLS.scheme()+"://"):])
			if err != nil {
				return err
			}
			*p.advertised = c.cfg.TLS.scheme() + "://" + k.Addr()
		}
		if c.cfg.CutArbiter && c.Arbiter != "" {
			via, err := ArbiterVia(c.Arbiter, func(target string) (string, error) {
				k, err := c.Network.Link(name, ArbiterSite, target)
				if err != nil {
					return "", err
				}
				return k.Addr(), nil
			})
			if err != nil {
				return err
			}
			s.arbiter = via
		}
	}
	return nil
}

// Members are the names of the member sites.
func (c *Cluster) Members() []string { return slices.Clone(c.names) }

// Processes returns the cluster's processes. Close kills all of them.
func (c *Cluster) Processes() *Processes { return c.procs }

// Site returns a member's site.
func (c *Cluster) Site(name string) *Site {
	s := c.sites[name]
	if s == nil {
		panic("lab: no site " + name)
	}
	return s
}

// Other returns the other site of a pair.
func Other(name string) string {
	if name == Sites[0] {
		return Sites[1]
	}
	return Sites[0]
}

// Start starts the arbiter, if it is the cluster's own, and all sites. It does
// not wait until they serve; see WaitServing.
func (c *Cluster) Start(ctx context.Context) error {
	if err := c.StartArbiter(ctx); err != nil {
		return err
	}
	for _, name := range c.names {
		if err := c.sites[name].Start(); err != nil {
			return err
		}
	}
	return nil
}

// StartArbiter starts the embedded arbiter, if it is the cluster's own and not
// running, and waits for its port.
func (c *Cluster) StartArbiter(ctx context.Context) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.arbiterCmd == nil || c.arbiter.Alive() {
		return nil
	}
	var err error
	c.arbiter, err = c.procs.Start(ArbiterSite, c.ArbiterLog(), nil, c.arbiterCmd...)
	if err != nil {
		return err
	}
	u, err := url.Parse(c.Arbiter)
	if err != nil {
		return err
	}
	for {
		conn, err := net.Dial("tcp", u.Host)
		if err == nil {
			return conn.Close()
		}
		select {
		case <-c.arbiter.Done:
			return fmt.Errorf("the embedded arbiter ended at once; see %s", c.ArbiterLog())
		case <-ctx.Done():
			return fmt.Errorf("wait for the embedded arbiter: %w; see %s", ctx.Err(), c.ArbiterLog())
		case <-time.After(20 * time.Millisecond):
		}
	}
}

// ArbiterLog is the log file of the embedded arbiter.
func (c *Cluster) ArbiterLog() string { return filepath.Join(c.cfg.Dir, "arbiter.log") }

// KillArbiter ends the embedded arbiter by SIGKILL. StartArbiter brings it back.
func (c *Cluster) KillArbiter() error {
	if err := c.procs.Kill(ArbiterSite); err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.arbiter.Wait()
	return nil
}

// SignalArbiter sends sig to the embedded arbiter.
func (c *Cluster) SignalArbiter(sig syscall.Signal) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.arbiter.Alive() {
		return fmt.Errorf("send %s to the embedded arbiter: it does not run", sig)
	}
	return c.arbiter.cmd.Process.Signal(sig)
}

// WaitServing waits until all members answer a linearizable read.
func (c *Cluster) WaitServing(ctx context.Context) error {
	for _, name := range c.names {
		if err := c.sites[name].WaitServing(ctx); err != nil {
			return err
		}
	}
	return nil
}

// Close kills every process of the cluster and closes its network. The
// directory stays. It may be called more than once.
func (c *Cluster) Close() error {
	c.closeOnce.Do(func() {
		for _, s := range c.sites {
			if s.restarter != nil {
				s.restarter.close()
			}
		}
		c.closeErr = c.procs.Close()
		c.Network.Close()
	})
	return c.closeErr
}

// CutLink cuts both directions between the two sites.
func (c *Cluster) CutLink() {
	c.Network.Cut(Sites[0], Sites[1])
	c.Network.Cut(Sites[1], Sites[0])
}

// HealLink undoes CutLink, and any other cut between the two sites.
func (c *Cluster) HealLink() {
	c.Network.Heal(Sites[0], Sites[1])
	c.Network.Heal(Sites[1], Sites[0])
}

// Leader waits until all members name the same leader, and returns its site.
func (c *Cluster) Leader(ctx context.Context) (string, error) {
	for {
		site, err := c.leaderOnce(ctx)
		if err == nil {
			return site, nil
		}
		select {
		case <-ctx.Done():
			return "", fmt.Errorf("find the leader: %w: %w", ctx.Err(), err)
		case <-time.After(50 * time.Millisecond):
		}
	}
}

func (c *Cluster) leaderOnce(ctx context.Context) (string, error) {
	ids := map[uint64]string{}
	var leader uint64
	for i, name := range c.names {
		st, err := c.sites[name].Status(ctx)
		if err != nil {
			return "", fmt.Errorf("status of %s: %w", name, err)
		}
		ids[st.Header.MemberId] = name
		if i > 0 && st.Leader != leader {
			return "", fmt.Errorf("the members name different leaders, %x and %x", leader, st.Leader)
		}
		leader = st.Leader
	}
	if leader == 0 {
		return "", errors.New("the members know no leader")
	}
	if ids[leader] == "" {
		return "", fmt.Errorf("the leader %x is no member", leader)
	}
	return ids[leader], nil
}

// Status asks a site's member through its real client port.
func (s *Site) Status(ctx context.Context) (*clientv3.StatusResponse, error) {
	cl, err := s.Client()
	if err != nil {
		return nil, err
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	return cl.Status(ctx, s.ClientURL)
}

func joinPort(host string, port int) string { return net.JoinHostPort(host, strconv.Itoa(port)) }
