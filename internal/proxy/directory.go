package proxy

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"time"

	"twok/internal/kube"
)

const (
	// refreshInterval is the time between two resolutions of a name, and between two discoveries.
	refreshInterval = 30 * time.Second
	// retryInterval replaces it after a failure, because DNS and apiservers are often late at boot.
	retryInterval = 2 * time.Second
	// minRefreshInterval replaces it just after an upstream has failed.
	minRefreshInterval = 250 * time.Millisecond
	// minDiscoveryInterval is longer, because all nodes then ask the apiservers that are left.
	minDiscoveryInterval = 10 * time.Second
	// lookupTimeout ends one resolution or discovery.
	lookupTimeout = 10 * time.Second

	endpointsPath  = "/api/v1/namespaces/default/endpoints/kubernetes"
	endpointsLimit = 256 << 10
	maxDiscovered  = 32
)

// upstream is one address that clients may be sent to. What the probes find out
// is in its upstreamState, and its upstreamWorker runs them.
type upstream struct {
	spec        UpstreamSpec
	addr, probe string // IP addresses with their ports
	discovered  bool
	// unlistedAt is when a discovered upstream left the Endpoints, in Unix seconds. Zero: it has not.
	unlistedAt int64
}

// lookup is net.Resolver.LookupNetIP.
type lookup func(ctx context.Context, network, host string) ([]netip.Addr, error)

// resolve returns the upstreams of an entry of --servers. It fails if one is the proxy itself.
func resolve(ctx context.Context, find lookup, spec UpstreamSpec, listen netip.AddrPort,
) ([]upstream, error) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	addresses := func(host string) ([]netip.Addr, error) {
		if ip, err := netip.ParseAddr(host); err == nil {
			return []netip.Addr{ip}, nil
		}
		ips, err := find(ctx, "ip", host)
		var dns *net.DNSError
		if errors.As(err, &dns) {
			err = fmt.Errorf("the name %s cannot be resolved: %s", host, dns.Err)
		}
		return ips, err
	}
	ips, err := addresses(spec.Host)
	var probes []netip.Addr
	if err == nil && spec.Probe.Host != spec.Host {
		probes, err = addresses(spec.Probe.Host)
	}
	if err != nil {
		return nil, err
	}
	var all []upstream
	for _, ip := range ips {
		addr := netip.AddrPortFrom(ip.Unmap(), spec.Port)
		probe := netip.AddrPortFrom(ip.Unmap(), spec.Probe.Port)
		if len(probes) > 0 {
			probe = netip.AddrPortFrom(probes[0].Unmap(), spec.Probe.Port)
		}
		if isSelf(addr, listen) || isSelf(probe, listen) {
			return nil, ErrSelf
		}
		all = append(all, upstream{spec: spec, addr: addr.String(), probe: probe.String()})
	}
	return all, nil
}

// discover asks an upstream for the addresses of all apiservers.
func discover(ctx context.Context, u upstream, id identity, listen netip.AddrPort,
) ([]upstream, error) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	l := probeConn{to: u.spec.HostPort, addr: u.addr}
	defer l.close()
	a, err := l.get(ctx, id, endpointsPath, endpointsLimit)
	var all []upstream
	switch {
	case err != nil:
	case a.status == http.StatusUnauthorized || a.status == http.StatusForbidden:
		err = fmt.Errorf("status %d: --cert must identify a user who is allowed to get it, "+
			"such as a kubelet", a.status)
	case a.status != http.StatusOK:
		err = fmt.Errorf("status %d", a.status)
	default:
		all, err = parseEndpoints(a.body, listen)
	}
	if err != nil {
		return nil, fmt.Errorf("read the Endpoints default/kubernetes at %s: %w", u.addr, err)
	}
	return all, nil
}

func parseEndpoints(body []byte, listen netip.AddrPort) ([]upstream, error) {
	var object kube.Endpoints
	if err := json.Unmarshal(body, &object); err != nil {
		return nil, err
	}
	var all []upstream
	for _, addr := range object.HTTPS() {
		if len(all) < maxDiscovered && !isSelf(addr, listen) {
			all = append(all, discoveredUpstream(addr))
		}
	}
	if len(all) == 0 {
		return nil, errors.New("it has no address")
	}
	return all, nil
}

// source yields upstreams, and is polled: an entry of --servers, or the discovery.
type source struct {
	upstreams []upstream // of the last success
	err       error      // of the last attempt
	tried     bool       // an attempt has ended; the first clients wait for that
	pending   bool       // an attempt is under way
	ended     time.Time  // the last attempt
}

// due is when a source is asked next. An upstream that has failed may come back at another address,
// so the pause is short after a failure, and grows with the time since. It stays short while no
// upstream is ready.
func (s *source) due(interval, minInterval time.Duration, failed time.Time, ready bool) time.Time {
	if len(s.upstreams) == 0 || !ready {
		interval = min(interval, retryInterval)
	}
	if !failed.IsZero() {
		interval = min(interval, max(minInterval, s.ended.Sub(failed)/8))
	}
	return s.ended.Add(interval)
}

// directory knows which addresses are upstreams.
type directory struct {
	specs     []UpstreamSpec
	sources   map[UpstreamSpec]*source
	discovery *source
}

// setSpecs replaces the entries of --servers. What is known about those that stay is kept.
func (d *directory) setSpecs(specs []UpstreamSpec) {
	old := d.sources
	d.specs = specs
	d.sources = map[UpstreamSpec]*source{}
	for _, spec := range specs {
		d.sources[spec] = old[spec]
		if old[spec] == nil {
			d.sources[spec] = &source{}
		}
	}
}

// record takes in a result, and says whether its error is a new one. After an error the last good
// addresses stay.
func (s *source) record(upstreams []upstream, err error, now time.Time) bool {
	newError := err != nil && (s.err == nil || s.err.Error() != err.Error())
	s.err = err
	s.tried = true
	s.pending = false
	s.ended = now
	if err == nil {
		s.upstreams = upstreams
	}
	return newError
}

// upstreams lists each address once. A given upstream comes before a discovered one.
func (d *directory) upstreams() []upstream {
	var all []upstream
	add := func(s *source) {
		for _, u := range s.upstreams {
			if !slices.ContainsFunc(all, func(o upstream) bool { return o.addr == u.addr }) {
				all = append(all, u)
			}
		}
	}
	for _, spec := range d.specs {
		add(d.sources[spec])
	}
	add(d.discovery)
	return all
}

// listed counts the upstreams that are meant to run. A name without an address counts as one.
func (d *directory) listed() (n int) {
	for _, u := range d.upstreams() {
		if u.unlistedAt == 0 {
			n++
		}
	}
	for _, s := range d.sources {
		if len(s.upstreams) == 0 {
			n++
		}
	}
	return n
}

func (d *directory) resolving() bool {
	return slices.ContainsFunc(d.specs, func(spec UpstreamSpec) bool { return !d.sources[spec].tried })
}
