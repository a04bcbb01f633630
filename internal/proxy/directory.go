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
)

const (
	// refreshEach is the time between two resolutions of a name, and between two discoveries.
	refreshEach = 30 * time.Second
	// retryEach replaces it after a failure, because DNS and apiservers are often late at boot.
	retryEach = 2 * time.Second
	// soonestRefresh replaces it just after a server has failed.
	soonestRefresh = 250 * time.Millisecond
	// soonestDiscovery is longer, because all nodes then ask the apiservers that are left.
	soonestDiscovery = 10 * time.Second
	// lookupTimeout ends one resolution or discovery.
	lookupTimeout = 10 * time.Second

	endpointsPath  = "/api/v1/namespaces/default/endpoints/kubernetes"
	endpointsLimit = 256 << 10
	maxDiscovered  = 32
)

// member is one address of a target.
type member struct {
	target      Target
	addr, probe string // IP addresses with their ports
	discovered  bool
	unlistedAt  int64 // when a discovered server left the Endpoints, in Unix seconds; zero: it has not
}

// lookup is net.Resolver.LookupNetIP.
type lookup func(ctx context.Context, network, host string) ([]netip.Addr, error)

// resolve returns the servers behind a target, without the proxy itself.
func resolve(ctx context.Context, find lookup, t Target, listen netip.AddrPort) ([]member, error) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	addresses := func(host string) ([]netip.Addr, error) {
		if ip, err := netip.ParseAddr(host); err == nil {
			return []netip.Addr{ip}, nil
		}
		ips, err := find(ctx, "ip", host)
		var dns *net.DNSError
		if errors.As(err, &dns) {
			err = fmt.Errorf("the name %s is not resolved: %s", host, dns.Err)
		}
		return ips, err
	}
	ips, err := addresses(t.Host)
	var probes []netip.Addr
	if err == nil && t.Probe.Host != t.Host {
		probes, err = addresses(t.Probe.Host)
	}
	if err != nil {
		return nil, err
	}
	var all []member
	for _, ip := range ips {
		addr := netip.AddrPortFrom(ip.Unmap(), t.Port)
		probe := netip.AddrPortFrom(ip.Unmap(), t.Probe.Port)
		if len(probes) > 0 {
			probe = netip.AddrPortFrom(probes[0].Unmap(), t.Probe.Port)
		}
		if isSelf(addr, listen) || isSelf(probe, listen) {
			return nil, ErrSelf
		}
		all = append(all, member{target: t, addr: addr.String(), probe: probe.String()})
	}
	return all, nil
}

// discover asks a server for the addresses of all apiservers.
func discover(ctx context.Context, m member, id identity, listen netip.AddrPort) ([]member, error) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	l := link{to: m.target.Endpoint, addr: m.addr}
	defer l.close()
	a, err := l.get(ctx, id, endpointsPath, endpointsLimit)
	var all []member
	switch {
	case err != nil:
	case a.status == http.StatusUnauthorized || a.status == http.StatusForbidden:
		err = fmt.Errorf("status %d: --cert must name a user who may get it, such as a kubelet", a.status)
	case a.status != http.StatusOK:
		err = fmt.Errorf("status %d", a.status)
	default:
		all, err = parseEndpoints(a.body, listen)
	}
	if err != nil {
		return nil, fmt.Errorf("read the Endpoints default/kubernetes at %s: %w", m.addr, err)
	}
	return all, nil
}

func parseEndpoints(body []byte, listen netip.AddrPort) ([]member, error) {
	var object struct {
		Subsets []struct {
			Addresses []struct{ IP netip.Addr }
			Ports     []struct {
				Name string
				Port uint16
			}
		}
	}
	if err := json.Unmarshal(body, &object); err != nil {
		return nil, err
	}
	var all []member
	for _, subset := range object.Subsets {
		for _, port := range subset.Ports {
			for _, a := range subset.Addresses {
				addr := netip.AddrPortFrom(a.IP.Unmap(), port.Port)
				if port.Name != "https" && len(subset.Ports) > 1 || !addr.IsValid() ||
					len(all) == maxDiscovered || isSelf(addr, listen) {
					continue
				}
				all = append(all, discoveredMember(addr))
			}
		}
	}
	if len(all) == 0 {
		return nil, errors.New("it has no address")
	}
	return all, nil
}

// source is a target or the discovery: something that yields servers, and is asked again and again.
type source struct {
	members []member // of the last success
	err     error    // of the last attempt
	tried   bool
	pending bool
	ended   time.Time // the last attempt
}

// due is when a source is asked next. A server that has failed may come back at another address, so
// the pause is short after a failure, and grows with the time since. It stays short while no server
// is ready.
func (s *source) due(each, soonest time.Duration, failed time.Time, ready bool) time.Time {
	if len(s.members) == 0 || !ready {
		each = min(each, retryEach)
	}
	if !failed.IsZero() {
		each = min(each, max(soonest, s.ended.Sub(failed)/8))
	}
	return s.ended.Add(each)
}

// directory knows which addresses are servers.
type directory struct {
	targets   []Target
	sources   map[Target]*source
	discovery *source
}

// retarget replaces the given servers. What is known about those that stay is kept.
func (d *directory) retarget(targets []Target) {
	old := d.sources
	d.targets, d.sources = targets, map[Target]*source{}
	for _, t := range targets {
		if d.sources[t] = old[t]; old[t] == nil {
			d.sources[t] = &source{}
		}
	}
}

// note takes in a result, and says whether its error is news. After an error the last good
// addresses stay.
func (s *source) note(members []member, err error, now time.Time) bool {
	news := err != nil && (s.err == nil || s.err.Error() != err.Error())
	s.err, s.tried, s.pending, s.ended = err, true, false, now
	if err == nil {
		s.members = members
	}
	return news
}

// members lists each address once. A given server comes before a discovered one.
func (d *directory) members() []member {
	var all []member
	add := func(s *source) {
		for _, m := range s.members {
			if !slices.ContainsFunc(all, func(o member) bool { return o.addr == m.addr }) {
				all = append(all, m)
			}
		}
	}
	for _, t := range d.targets {
		add(d.sources[t])
	}
	add(d.discovery)
	return all
}

// listed counts the servers that are meant to run. A name without an address counts as one.
func (d *directory) listed() (n int) {
	for _, m := range d.members() {
		if m.unlistedAt == 0 {
			n++
		}
	}
	for _, s := range d.sources {
		if len(s.members) == 0 {
			n++
		}
	}
	return n
}

func (d *directory) resolving() bool {
	return slices.ContainsFunc(d.targets, func(t Target) bool { return !d.sources[t].tried })
}
