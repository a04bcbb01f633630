package steer

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"twok/internal/suspicion"
)

func TestDecide(t *testing.T) {
	// Each word is a round. A server is l(iving, and failing), r(eady), u(sed by the proxy), d(ead), g(one from
	// the Service) or n(ever reached).
	for rounds, want := range map[string]string{
		"ul":  "invalid AddrPort [] false",
		"ld":  "10.0.0.0:6443 [10.0.0.1] false",
		"ldu": "10.0.0.2:6443 [10.0.0.1] false",
		"lg":  "invalid AddrPort [10.0.0.1] false",
		"ln":  "invalid AddrPort [] false",
		"dd":  "invalid AddrPort [] false",

		// A partition heals, as the site that lost sees it.
		"dl ll":       "invalid AddrPort [] true",
		"dl ll dd ul": "10.0.0.0:6443 [10.0.0.1] false",
		"dl ll rl ul": "10.0.0.0:6443 [10.0.0.1] false",
		"dl ul ul":    "10.0.0.0:6443 [10.0.0.1] false",
		"dl ul ur":    "invalid AddrPort [] false",
		"dl ul dl":    "10.0.0.1:6443 [10.0.0.0] false",
		// No server becomes ready.
		"dl" + strings.Repeat(" ll", maxHealingRounds+1): "invalid AddrPort [] false",
		// At the survivor, and in a rolling restart.
		"ld ud ul": "invalid AddrPort [] false",
		"ud ul lu": "invalid AddrPort [] false",
		// One of two remaining servers is a little later after an election.
		"lld lud": "10.0.0.1:6443 [10.0.0.2] false",
	} {
		var p plan
		for states := range strings.FieldsSeq(rounds) {
			p = decideRound(states, p)
		}
		if got := fmt.Sprint(p.to, p.dead, p.isHealing()); got != want {
			t.Errorf("%s: %s, want %s", rounds, got, want)
		}
	}
}

func decideRound(states string, last plan) plan {
	var service Service
	var servers []Server
	reach := map[netip.AddrPort]suspicion.Reachability{}
	for i, state := range states {
		s := Server{Address: netip.MustParseAddrPort(fmt.Sprintf("10.0.0.%d:6443", i)),
			InUse: state == 'u', Failing: state == 'l'}
		if state != 'g' {
			service.Endpoints = append(service.Endpoints, s.Address)
		}
		servers = append(servers, s)
		reach[s.Address] = suspicion.Reachability{Misses: 2, EverReached: state != 'n'}
		if strings.ContainsRune("lru", state) {
			reach[s.Address] = suspicion.Reachability{LastProbeOK: true, EverReached: true}
		}
	}
	return decide(service, servers, reach, last)
}
