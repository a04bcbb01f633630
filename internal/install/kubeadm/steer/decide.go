package steer

import (
	"net/netip"
	"slices"

	"twok/internal/suspicion"
)

// Server is an apiserver, as this node's proxy knows it.
type Server struct {
	Address netip.AddrPort
	Listed  bool // the Service may still lead there
	InUse   bool // by the proxy, which finds it ready
}

// plan is the result of decide.
type plan struct {
	to   netip.AddrPort // gets all new connections; the zero value: kube-proxy decides
	dead []netip.Addr   // no connection to these may live
}

func decide(servers []Server, reach map[netip.AddrPort]suspicion.Reachability) (p plan) {
	living := slices.DeleteFunc(slices.Clone(servers),
		func(s Server) bool { return !reach[s.Address].LastProbeOK })
	if len(living) == 0 {
		return plan{} // it is this node that is cut off
	}
	// During a takeover none is ready.
	to := living[max(0, slices.IndexFunc(living, func(s Server) bool { return s.InUse }))]
	for _, s := range servers {
		if !reach[s.Address].Lost() {
			continue
		}
		p.dead = append(p.dead, s.Address.Addr())
		if s.Listed {
			p.to = to.Address
		}
	}
	return p
}
