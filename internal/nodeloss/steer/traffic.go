package steer

import (
	"maps"
	"net/netip"
	"slices"

	"github.com/ti-mo/conntrack"
	"golang.org/x/sys/unix"
)

// This file has the pure functions that decide from the node's connections. A pod's connection to
// the Service appears in one of three ways:
//
//	Translated          The socket's peer   Its apiserver is named by
//	by netfilter        the Service         conntrack
//	in connect()        an apiserver        the socket
//	packet by packet    the Service         nothing, unless that apiserver is on this node

// traffic is a moment's view of the node's TCP connections.
type traffic struct {
	networks  []*network                     // of the host and its pods
	others    []*network                     // they may be of a nested cluster
	flows     map[connection]*conntrack.Flow // nil: not read
	addresses []netip.Addr                   // of the node
	conntrack *conntrack.Conn
}

// stuckAfter is more retries than a link that merely loses packets usually needs.
const stuckAfter = 2

// setFlows keeps the flow that translates a connection. With conntrack zones, as Antrea uses them,
// a connection has a flow in each zone that it passes.
func (t *traffic) setFlows(flows []conntrack.Flow) {
	t.flows = map[connection]*conntrack.Flow{}
	for i, f := range flows {
		sent := f.TupleOrig
		c := connection{netip.AddrPortFrom(sent.IP.SourceAddress, sent.Proto.SourcePort),
			netip.AddrPortFrom(sent.IP.DestinationAddress, sent.Proto.DestinationPort)}
		_, isTranslated := t.translationOf(c)
		if sent.Proto.Protocol == unix.IPPROTO_TCP && !isTranslated {
			t.flows[c] = &flows[i]
		}
	}
}

func (t *traffic) translationOf(c connection) (backend netip.Addr, isTranslated bool) {
	f, has := t.flows[c]
	if !has {
		return backend, false
	}
	backend = f.TupleReply.IP.SourceAddress
	return backend, backend != c.remote.Addr()
}

// farEnds has, by the client's end, where the connections arrive that end in a network.
func (n *network) farEnds() map[netip.AddrPort][]netip.AddrPort {
	ends := map[netip.AddrPort][]netip.AddrPort{}
	for _, s := range n.sockets {
		ends[s.remote] = append(ends[s.remote], s.local)
	}
	return ends
}

// intercepted are a pod's connections that a service mesh has diverted to its proxy in that pod.
func (n *network) intercepted() map[connection]bool {
	found := map[connection]bool{}
	ends := n.farEnds()
	for _, s := range n.sockets {
		// The two sockets of an ordinary connection within the pod mirror each other.
		lacksMirror := func(far netip.AddrPort) bool { return !slices.Contains(ends[far], s.local) }
		if !n.isHost && slices.ContainsFunc(ends[s.local], lacksMirror) {
			found[s.connection] = true
		}
	}
	return found
}

// isMeshed knows an idle pod by the port to which Istio or Linkerd diverts its connections.
func (n *network) isMeshed() bool {
	const istio, linkerd = 15001, 4140
	listens := slices.Contains(n.listening, istio) || slices.Contains(n.listening, linkerd)
	return !n.isHost && listens || len(n.intercepted()) > 0
}

// datapath is what the connections have shown of the node. It is kept for as long as the steering
// lasts, because that ends those connections.
type datapath struct {
	// netfilter translates the Service's address for pods, and for the host. Beside Cilium,
	// kube-proxy does only the second.
	netfilter, netfilterOnHost bool
	// bypassed says that a pod reaches the API without netfilter. That outweighs netfilter, because
	// a connection can outlive the kube-proxy that has translated it.
	bypassed bool
	meshed   []uint64 // the cookies of pods in a service mesh
}

func (d datapath) isOnlyNetfilter() bool { return d.netfilter && !d.bypassed }

// mayReachDead says that a new connection can pass the rules. The proxy of a mesh chooses an
// endpoint itself, and connects to its address.
func (d datapath) mayReachDead() bool { return !d.isOnlyNetfilter() || len(d.meshed) > 0 }

func (t *traffic) datapathAfter(d datapath, service netip.AddrPort,
	servers []netip.AddrPort) datapath {
	isTranslated := func(c connection) bool {
		_, is := t.translationOf(c)
		return is && c.remote == service
	}
	isToAPI := func(c connection) bool {
		return c.remote == service || slices.Contains(servers, c.remote)
	}
	// conntrack keeps a flow after its connection has ended, so flows alone are the last resort.
	if seesNoPod := len(t.networks) == 1; seesNoPod {
		d.netfilter = d.netfilter || slices.ContainsFunc(slices.Collect(maps.Keys(t.flows)), isTranslated)
	}
	d.meshed = slices.Clone(d.meshed)
	for _, n := range t.networks {
		if n.isMeshed() && !slices.Contains(d.meshed, n.cookie) {
			d.meshed = append(d.meshed, n.cookie)
		}
		switch {
		case n.isHost:
			d.netfilterOnHost = d.netfilterOnHost || n.has(isTranslated)
		case n.has(isTranslated):
			d.netfilter = true
		case n.has(isToAPI) && t.flows != nil && !n.isMeshed():
			d.bypassed = true
		}
	}
	return d
}

func (n *network) has(matches func(connection) bool) bool {
	return slices.ContainsFunc(n.sockets, func(s socket) bool { return matches(s.connection) })
}

// toHook are the networks in which connect() has to be rewritten. A mesh may refuse any address but
// that of a Service.
func (t *traffic) toHook(d datapath) (cookies []uint64) {
	for _, n := range t.networks {
		hasRules := d.isOnlyNetfilter() || n.isHost && d.netfilterOnHost
		if !hasRules && !slices.Contains(d.meshed, n.cookie) {
			cookies = append(cookies, n.cookie)
		}
	}
	return cookies
}

// fault is what decides whether a connection to the API ends.
type fault struct {
	plan
	datapath
	service netip.AddrPort
	servers []netip.AddrPort // all to which the Service may have led
	// isNew says that a server has died since the last round. Afterwards only what is stuck ends.
	isNew bool
}

func (f fault) isDead(server netip.AddrPort) bool { return slices.Contains(f.dead, server.Addr()) }

// toDeadServers keeps invariant 3.
func (t *traffic) toDeadServers(f fault) map[connection]bool {
	found := map[connection]bool{}
	for c := range t.flows {
		backend, _ := t.translationOf(c)
		if f.isNew && c.remote == f.service && slices.Contains(f.dead, backend) {
			found[c] = true
		}
	}
	host := slices.IndexFunc(t.networks, func(n *network) bool { return n.isHost })
	if host < 0 {
		return found
	}
	accepted := t.networks[host].farEnds()
	for _, n := range t.networks {
		intercepted := n.intercepted() // the proxy has a connection of its own
		for _, s := range n.sockets {
			if !intercepted[s.connection] && t.ends(f, n, s, t.serversOf(s, f, accepted[s.local])) {
				found[s.connection] = true
			}
		}
	}
	return found
}

// serversOf are the apiservers to which a socket may lead without netfilter.
func (t *traffic) serversOf(s socket, f fault, acceptedAt []netip.AddrPort) []netip.AddrPort {
	if slices.Contains(f.servers, s.remote) {
		return []netip.AddrPort{s.remote}
	}
	if _, isTranslated := t.translationOf(s.connection); isTranslated || s.remote != f.service {
		return nil
	}
	var remote []netip.AddrPort
	for _, server := range f.servers {
		if slices.Contains(acceptedAt, server) {
			return []netip.AddrPort{server}
		}
		if !slices.Contains(t.addresses, server.Addr()) {
			remote = append(remote, server)
		}
	}
	return remote
}

func (t *traffic) ends(f fault, n *network, s socket, servers []netip.AddrPort) bool {
	if !slices.ContainsFunc(servers, f.isDead) {
		return false
	}
	living := slices.DeleteFunc(slices.Clone(servers), f.isDead)
	isKnown := len(living) == 0 && (s.remote != f.service || t.flows != nil)
	// The host also has twok's probes, and the proxy's requests that a stopping server still answers.
	return f.isNew && isKnown && !n.isHost || s.retries >= stuckAfter
}

// toPods cannot find a connection through a Service that is translated packet by packet.
func (t *traffic) toPods(pods []netip.Addr) map[connection]bool {
	found := map[connection]bool{}
	for c := range t.flows {
		if backend, _ := t.translationOf(c); slices.Contains(pods, backend) {
			found[c] = true
		}
	}
	for _, n := range t.networks {
		for _, s := range n.sockets {
			_, isIncoming := t.flows[connection{s.remote, s.local}]
			if !isIncoming && slices.Contains(pods, s.remote.Addr()) {
				found[s.connection] = true
			}
		}
	}
	return found
}
