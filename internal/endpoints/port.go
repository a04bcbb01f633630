package endpoints

import (
	"net/netip"
	"slices"
	"strconv"
)

// A probe from the same machine passes a firewall that pods on other nodes do not. So a port other
// than the apiserver's is first only announced, and is published when another node has reached it.

// choosePort returns the port to publish now.
func (r *round) choosePort(address netip.Addr) int {
	wanted := netip.AddrPortFrom(address, uint16(r.cfg.Port))
	apiserver, err := strconv.Atoi(r.apiserverPort())
	current := apiserver
	if r.ownSlice != nil && len(r.ownSlice.Ports) > 0 {
		current = r.ownSlice.Ports[0].Port
	}
	confirms := func(s slice) bool {
		return slices.Contains(s.list(confirmedPortsAnnotation), wanted.String())
	}
	fails := int(r.localHealth.target.Port()) == current && r.failsWhileAPIWorks(r.localHealth)
	if fails && !slices.ContainsFunc(r.others(), slice.ready) {
		r.lastResortPort = r.cfg.Port // the Service has nothing to lose
	}
	known := err != nil || slices.Contains([]int{current, apiserver, r.lastResortPort}, r.cfg.Port)
	if known || r.dryRun || r.alone(address) || slices.ContainsFunc(r.others(), confirms) {
		return r.cfg.Port
	}
	r.addProblem(PortUnconfirmed,
		"listen on that port at this address, and open the port in the firewall",
		"no other publisher has reached %v, so the port %d stays published", wanted, current)
	return current
}

// alone says whether the cluster has no other control-plane node that could confirm a port.
func (r *round) alone(address netip.Addr) bool {
	another := func(a string) bool { return a != address.String() }
	defaultSlice := r.newestDefaultSlice()
	return len(r.others()) == 0 &&
		(defaultSlice == nil || !slices.ContainsFunc(defaultSlice.readyAddresses(), another))
}

// nextPort is what this node's slice announces.
func (r *round) nextPort() string {
	if len(r.ownSlice.Ports) > 0 && r.ownSlice.Ports[0].Port == r.cfg.Port {
		return ""
	}
	return strconv.Itoa(r.cfg.Port)
}

// pendingTarget is the address that a slice's publisher wants confirmed. It is not valid without
// one.
func (s slice) pendingTarget() netip.AddrPort {
	port, err := strconv.ParseUint(s.Meta.Annotations[nextPortAnnotation], 10, 16)
	if err != nil || !s.target().IsValid() {
		return netip.AddrPort{}
	}
	return netip.AddrPortFrom(s.target().Addr(), uint16(port))
}

// confirmed returns the announced addresses that answer from here.
func (r *round) confirmed() (entries []string) {
	for _, s := range r.others() {
		if r.reachability[s.pendingTarget()].LastProbeOK {
			entries = append(entries, s.pendingTarget().String())
		}
	}
	return entries
}
