package cluster

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"twok/internal/linkproxy"
	"twok/internal/pair/stores"
	"twok/testing/chaos/workload"
	"twok/testing/lab"
	"twok/testing/lab/disk"
	"twok/testing/lab/network"
)

// Arbiters are the kinds of arbiter.
var Arbiters = []string{"serve", "s3", "etcd", "configmap"}

// Modes of the agent, with or without etcd as its child.
var Modes = map[string]lab.Mode{"supervise": lab.Supervise, "signal": lab.External, "bare": lab.Plain}

// ErrNoNamespaces means that a feature needs network namespaces, but TWOK_HARNESS=proxy is set.
var ErrNoNamespaces = errors.New("needs network namespaces: run as root without TWOK_HARNESS=proxy")

// Proxy says whether the subset without namespaces was asked for.
func Proxy() bool { return os.Getenv("TWOK_HARNESS") == "proxy" }

// Options describe a cluster.
type Options struct {
	Dir     string // for all files; must exist
	Twok    string // the program; needed unless Mode is "bare"
	Minor   string // etcd's release line, or one of lab.Oldest; empty: the newest
	Arbiter string // of Arbiters; empty: "serve"
	Mode    string // of Modes; empty: "bare", which is etcd without agents
	// Members is their number, 2 to 5; zero means a pair. Their sites are a, b and so on.
	Members int
	// Sites are further sites without a member, for clients. A name has at most eight letters.
	Sites []string
	// BackUp is that of lab.Config.
	BackUp bool
	// Real selects etcd's default timing and the agents' default claim-after. Otherwise both are as
	// short as the links allow.
	Real bool
	// MinClaimAfter raises the agents' claim-after, if it would be shorter.
	MinClaimAfter time.Duration
	// Links names a profile of network.ProfileNames; empty: that of TWOK_LINKS, or links without delay.
	Links string
	BBR   bool // as network.Config.BBR
	// Keys is the size of the lab.DataSet that the members start with. It needs PrepareDataSet.
	Keys int
	// TLS makes etcd's ports ask for certificates. Auth turns authentication on, by their common names.
	TLS, Auth bool
	// Tokens is etcd's kind of auth token, "simple" or "jwt". If it is set, the workload's clients log
	// in with a user and a password, and their certificate has no common name. It requires Auth. The
	// agents still use their certificates.
	Tokens string
	// AgentsLogIn gives the agents a password too, in place of a certificate with a common name. It
	// requires Tokens, and JSON web tokens then last some seconds only.
	AgentsLogIn bool
	V6          bool
	// EtcdFlags and AgentFlags are added at all sites, AgentEnv to the agents' environment.
	EtcdFlags, AgentFlags, AgentEnv []string
	// MinorOf overrides Minor by site. SiteEtcdFlags are added by site, until lab.Site.EtcdFlags
	// replaces them.
	MinorOf       map[string]string
	SiteEtcdFlags map[string][]string
	// Names are the members' names by site; they are those of the sites otherwise.
	Names map[string]string
	// LocalPeer makes each agent poll its etcd's peer port on loopback, where no other site reaches
	// it. etcd still advertises the site's address.
	LocalPeer bool
	// SmallDisk mounts a file system of so many bytes for the data of this site.
	SmallDisk map[string]int64
	// Disks puts each member's data, and those of the arbiter "serve", on a disk of this kind. It
	// needs disk.Prepare. See Disk and PowerLoss.
	Disks disk.FS
	// Lies makes the arbiter a store that can misbehave (Liar), and overrides Arbiter. Lie is its
	// initial fault.
	Lies bool
	Lie  Lie
	// Syncs records which files the agents and the etcds sync. See Synced.
	Syncs bool
	// Unarmed is for a pair that will not become whole: Start does not wait for that.
	Unarmed bool
	// Log receives the progress of slow steps, such as building tools.
	Log io.Writer
}

// Cluster is a lab.Cluster with its network, its certificates and its store.
type Cluster struct {
	*lab.Cluster
	Options Options
	Liar    *Liar  // with Options.Lies
	Front   *Front // before the Liar

	net     *network.Network // nil: proxy
	tls     *lab.TLS
	store   *lab.Store
	kube    *lab.Kubernetes
	closers []func() error
	mounts  []string
	disks   map[string]*disk.Disk // by site

	ca    lab.Certificate // has signed the certificates in tls
	hosts []string        // the addresses that those certificates are valid for
}

// New makes networks, stores and directories. Start starts the members.
func New(ctx context.Context, o Options) (c *Cluster, err error) {
	o.Minor = cmp.Or(o.Minor, lab.Minors[len(lab.Minors)-1])
	o.Arbiter, o.Mode = cmp.Or(o.Arbiter, "serve"), cmp.Or(o.Mode, "bare")
	o.Links = cmp.Or(o.Links, os.Getenv(LinksVariable))
	c = &Cluster{Options: o}
	defer func() {
		if err != nil {
			err = errors.Join(fmt.Errorf("make the cluster in %s: %w", o.Dir, err), c.Close())
		}
	}()
	mode, ok := Modes[o.Mode]
	if !ok || !slices.Contains(Arbiters, o.Arbiter) {
		return c, fmt.Errorf("no mode %q, or no arbiter %q", o.Mode, o.Arbiter)
	}
	if o.Auth && !o.TLS {
		return c, errors.New("authentication goes by the names of certificates: Auth needs TLS")
	}
	if o.Tokens != "" && !o.Auth {
		return c, errors.New("tokens need Auth")
	}
	members, err := lab.SitesOf(o.Members)
	if err != nil {
		return c, err
	}
	cfg := lab.Config{
		Dir: o.Dir, Members: o.Members, Mode: mode, Twok: o.Twok, CutArbiter: true, BackUp: o.BackUp, EtcdFlags: o.EtcdFlags, AgentEnv: o.AgentEnv,
		// Failovers follow each other quickly in these tests.
		AgentFlags: append([]string{"--hold-down", "0", "--min-run", "3s", "--record-interval", "1s"}, o.AgentFlags...),
	}
	if cfg.Etcd, err = lab.Etcd(ctx, o.Minor, o.Log); err != nil {
		return c, err
	}
	cfg.EtcdOf = map[string]lab.Binaries{}
	for site, minor := range o.MinorOf {
		if cfg.EtcdOf[site], err = lab.Etcd(ctx, minor, o.Log); err != nil {
			return c, err
		}
	}
	links, err := network.ProfileNamed(o.Links)
	if err != nil {
		return c, err
	}
	if !o.Real {
		cfg.ClaimAfter = c.ClaimAfter()
	}
	cfg.Timing = c.Timing()
	hosts := []string{"127.0.0.1"}
	if !Proxy() {
		sites := slices.Concat(members, []string{lab.ArbiterSite}, o.Sites)
		if c.net, err = network.New(ctx, network.Config{Sites: sites, V6: o.V6, Links: links, BBR: o.BBR}); err != nil {
			return c, err
		}
		cfg.Place = c.net.Place()
		for _, site := range slices.Concat(members, o.Sites) {
			hosts = append(hosts, c.net.Host(site))
		}
	} else if links != nil {
		return c, fmt.Errorf("links with delay: %w", ErrNoNamespaces)
	} else if o.V6 {
		return c, fmt.Errorf("IPv6: %w", ErrNoNamespaces)
	} else if len(members) > len(lab.Sites) || len(o.Sites) > 0 {
		return c, fmt.Errorf("more than two sites: %w", ErrNoNamespaces)
	}
	if o.TLS {
		c.ca = lab.NewCA("twok test CA")
		c.hosts = hosts
		if err := c.Rotate(); err != nil {
			return c, err
		}
		cfg.TLS = c.tls
	}
	if o.Tokens != "" {
		flags, err := tokenFlags(filepath.Join(o.Dir, "tls"), o)
		if err != nil {
			return c, err
		}
		cfg.EtcdFlags = append(slices.Clone(cfg.EtcdFlags), flags...)
	}
	if o.AgentsLogIn {
		flags, err := c.loginFlags()
		if err != nil {
			return c, err
		}
		cfg.AgentFlags = append(cfg.AgentFlags, flags...)
	}
	if err := c.arbiter(ctx, &cfg); err != nil {
		return c, err
	}
	if o.Syncs {
		if err := c.strace(&cfg); err != nil {
			return c, err
		}
	}
	if c.Cluster, err = lab.NewCluster(cfg); err != nil {
		return c, err
	}
	for _, site := range members {
		flags := append(c.nameFlags(site), o.SiteEtcdFlags[site]...)
		if o.LocalPeer {
			local, err := c.localPeer(site)
			if err != nil {
				return c, err
			}
			flags = append(flags, "--listen-peer-urls", c.Site(site).PeerURL+","+local)
			c.Site(site).AgentFlags("--peer-url", local)
		}
		c.Site(site).EtcdFlags(flags...)
	}
	for site, size := range o.SmallDisk {
		if err := c.mount(site, size); err != nil {
			return c, err
		}
	}
	if err := c.mountDisks(ctx); err != nil {
		return c, err
	}
	return c, c.restoreDataSet(ctx)
}

// arbiter starts the store, unless it is the embedded arbiter, which package lab starts.
func (c *Cluster) arbiter(ctx context.Context, cfg *lab.Config) (err error) {
	dir := filepath.Join(c.Options.Dir, "store")
	if c.Options.Lies {
		return c.liar(cfg)
	}
	switch c.Options.Arbiter {
	case "serve":
		return nil
	case "configmap":
		if c.kube, err = lab.StartKubernetes(ctx, dir, "", c.Options.Log); err != nil {
			return err
		}
		if err := lab.Setenv(c.kube.Env); err != nil {
			return err
		}
		cfg.CutArbiter = false
		cfg.Arbiter, cfg.AgentEnv = c.kube.URL, append(slices.Clone(cfg.AgentEnv), c.kube.Env...)
		cfg.Register, err = stores.Open(c.kube.URL, nil)
		return errors.Join(err, c.apiserver(c.kube.Addr(), cfg.Members))
	}
	if c.store, err = lab.StartStoreAt(ctx, c.Options.Arbiter, dir, c.Options.Log, cfg.Place); err != nil {
		return err
	}
	cfg.Arbiter, cfg.AgentEnv = c.store.URL, append(slices.Clone(cfg.AgentEnv), c.store.Env...)
	if err := lab.Setenv(c.store.Env); err != nil {
		return err
	}
	cfg.Register, err = stores.Open(c.store.URL, nil)
	return err
}

// apiserver forwards the apiserver's port from each member site's loopback to the arbiter's site,
// and from there to the apiserver, because its certificate is only valid for loopback. Between the
// sites this is an ordinary connection.
func (c *Cluster) apiserver(addr string, members int) error {
	if c.net == nil {
		return nil
	}
	_, port, err := net.SplitHostPort(addr)
	if err != nil {
		return err
	}
	sites, err := lab.SitesOf(members)
	if err != nil {
		return err
	}
	proxy := linkproxy.NewNetwork() // never cut: the router between the sites does that
	c.closers = append(c.closers, func() error { proxy.Close(); return nil })
	forward := func(site, addr string, to linkproxy.Dialer) error {
		l, err := c.net.Listen(site, addr)
		if err != nil {
			return fmt.Errorf("forward %s of site %s: %w", addr, site, err)
		}
		_, err = proxy.LinkOn(site, "apiserver", l, to)
		return err
	}
	at := net.JoinHostPort(c.net.Host(lab.ArbiterSite), port)
	err = forward(lab.ArbiterSite, at, linkproxy.To(addr))
	for _, s := range sites {
		err = errors.Join(err, forward(s, net.JoinHostPort("127.0.0.1", port), func(ctx context.Context) (net.Conn, error) {
			ctx, cancel := context.WithTimeout(ctx, time.Minute)
			defer cancel()
			return c.net.Dial(ctx, s, at)
		}))
	}
	return err
}

func (c *Cluster) mount(site string, size int64) error {
	if c.net == nil {
		return fmt.Errorf("a small disk: %w", ErrNoNamespaces) // only there are mounts private
	}
	dir := c.Site(site).DataDir
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	if err := unix.Mount("tmpfs", dir, "tmpfs", 0, fmt.Sprintf("size=%d,mode=0700", size)); err != nil {
		return fmt.Errorf("mount a file system of %d bytes at %s: %w", size, dir, err)
	}
	c.mounts = append(c.mounts, dir)
	return nil
}

// Rotate replaces every certificate except the CA's.
func (c *Cluster) Rotate() (err error) {
	if c.hosts == nil {
		return errors.New("the cluster has no certificates")
	}
	dir := filepath.Join(c.Options.Dir, "tls")
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	c.tls, err = c.ca.TLS(dir, func(x *x509.Certificate) {
		lab.ValidAt(c.hosts...)(x)
		if x.Subject.CommonName != "" {
			// etcd requires a client whose certificate has addresses to connect from one of them, but the
			// harness connects from the router.
			x.IPAddresses = nil
		}
	})
	return err
}

// Start starts the members and waits until all serve. A pair with agents is whole then.
func (c *Cluster) Start(ctx context.Context) error {
	if err := c.Cluster.Start(ctx); err != nil {
		return err
	}
	if err := c.WaitServing(ctx); err != nil {
		return err
	}
	if c.Options.Auth {
		if err := c.enableAuth(ctx); err != nil {
			return fmt.Errorf("turn authentication on: %w", err)
		}
	}
	if c.Options.Mode == "bare" || c.Options.Unarmed || len(c.Members()) > len(lab.Sites) {
		return nil
	}
	_, err := c.WaitWhole(ctx, nil)
	return err
}

// Clients are the sites as the workload's clients use them.
func (c *Cluster) Clients() (sites []workload.Site, err error) {
	tc, err := c.clientTLS()
	if err != nil {
		return nil, err
	}
	for _, name := range c.Members() {
		s := workload.Site{Name: name, URL: c.Site(name).ClientURL, TLS: tc}
		if c.Options.Tokens != "" {
			s.User, s.Password = clientUser, clientPassword
		}
		if c.net != nil {
			s.Dial = c.From(name)
		}
		sites = append(sites, s)
	}
	return sites, nil
}

// KillArbiter ends the arbiter's process by SIGKILL. StartArbiter starts it again on its data.
func (c *Cluster) KillArbiter() error {
	switch {
	case c.kube != nil:
		return c.kube.Kill()
	case c.store != nil:
		return c.store.Kill()
	}
	return c.Cluster.KillArbiter()
}

// StartArbiter starts the arbiter after KillArbiter.
func (c *Cluster) StartArbiter(ctx context.Context) error {
	switch {
	case c.kube != nil:
		return c.kube.Start(ctx)
	case c.store != nil:
		return c.store.Start(ctx)
	}
	return c.Cluster.StartArbiter(ctx)
}

// SignalArbiter sends sig to the arbiter's process; not to an apiserver.
func (c *Cluster) SignalArbiter(sig syscall.Signal) error {
	switch {
	case c.kube != nil:
		return errors.New("an apiserver is not signalled")
	case c.store != nil:
		return c.store.Signal(sig)
	}
	return c.Cluster.SignalArbiter(sig)
}

// Close ends everything. It may be called more than once.
func (c *Cluster) Close() error {
	errs := []error{c.thawDisks()}
	if c.Cluster != nil {
		errs = append(errs, c.Cluster.Close())
	}
	for _, f := range c.closers {
		errs = append(errs, f())
	}
	if c.store != nil {
		errs = append(errs, c.store.Close())
	}
	if c.kube != nil {
		errs = append(errs, c.kube.Close())
	}
	errs = append(errs, c.closeDisks())
	for _, dir := range c.mounts {
		err := unix.Unmount(dir, 0)
		for range 100 { // a process that was killed a moment ago may not have let go of its files yet
			if !errors.Is(err, unix.EBUSY) {
				break
			}
			time.Sleep(50 * time.Millisecond)
			err = unix.Unmount(dir, 0)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("unmount %s: %w", dir, err))
		}
	}
	if c.net != nil {
		errs = append(errs, c.net.Close())
	}
	c.Cluster, c.closers, c.store, c.kube, c.mounts, c.net = nil, nil, nil, nil, nil, nil
	return errors.Join(errs...)
}
