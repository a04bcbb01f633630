package steer

import (
	"net/netip"
	"slices"

	"twok/internal/suspicion"
)

// Service is default/kubernetes. It is the zero value while that is not known.
type Service struct {
	Address   netip.AddrPort
	Endpoints []netip.AddrPort
}

func (s Service) leadsTo(server Server) bool {
	return slices.ContainsFunc(s.Endpoints,
		func(e netip.AddrPort) bool { return e.Addr() == server.Address.Addr() })
}

// Server is an apiserver, as this node's proxy knows it.
type Server struct {
	Address netip.AddrPort
	InUse   bool // by the proxy, which finds it ready
	Failing bool // it answers, and cannot serve. That is neither a shutdown nor an overload
}

// maxHealingRounds limits the fast rounds, in case no apiserver becomes ready.
const maxHealingRounds = 150

// plan is the result of decide.
type plan struct {
	to   netip.AddrPort // gets all new connections; the zero value: kube-proxy decides
	dead []netip.Addr   // no connection to these may live

	// missed were lost while this node had no ready apiserver. If one of them is the first to be
	// ready, then this site has lost a partition.
	missed []netip.AddrPort
	// healingRounds counts the rounds since one of missed is reached again.
	healingRounds int
	// stranded have no etcd until their member has rejoined. The pods were steered to one of them
	// during the partition, and would not leave it by themselves.
	stranded []netip.AddrPort
}

func (p plan) isHealing() bool { return p.healingRounds > 0 && p.healingRounds <= maxHealingRounds }

func decide(service Service, servers []Server,
	reach map[netip.AddrPort]suspicion.Reachability, last plan) (p plan) {
	living := slices.DeleteFunc(slices.Clone(servers),
		func(s Server) bool { return !reach[s.Address].LastProbeOK || !service.leadsTo(s) })
	if len(living) == 0 {
		return plan{missed: last.missed} // it is this node that is cut off
	}
	// During a takeover none is ready.
	to := living[max(0, slices.IndexFunc(living, func(s Server) bool { return s.InUse }))]
	for _, s := range servers {
		lost := reach[s.Address].Lost()
		if !to.InUse && (lost || slices.Contains(last.missed, s.Address)) {
			p.missed = append(p.missed, s.Address)
			if !lost {
				p.healingRounds = last.healingRounds + 1
			}
		}
		stranded := last.strands(s, to)
		if !lost && !stranded {
			continue
		}
		p.dead = append(p.dead, s.Address.Addr())
		if !service.leadsTo(s) {
			continue
		}
		p.to = to.Address
		if stranded {
			p.stranded = append(p.stranded, s.Address)
		}
	}
	return p
}

// strands says whether pods have to leave s for the server to, in the round after p.
func (p plan) strands(s, to Server) bool {
	afterPartition := slices.Contains(p.missed, to.Address) || slices.Contains(p.stranded, s.Address)
	return afterPartition && to.InUse && s.Failing
}
