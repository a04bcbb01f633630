package steer

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/ti-mo/conntrack"
	"golang.org/x/sys/unix"
)

// networkOf takes sockets as LOCAL>REMOTE, without the 10.0.0. of each address.
func networkOf(sockets string) *network {
	n := &network{}
	for text := range strings.FieldsSeq(sockets) {
		local, remote, _ := strings.Cut(text, ">")
		n.sockets = append(n.sockets, socket{connection: connection{endAt(local), endAt(remote)}})
	}
	return n
}

func endAt(text string) netip.AddrPort { return netip.MustParseAddrPort("10.0.0." + text) }

func TestWhatIsAMesh(t *testing.T) {
	for sockets, want := range map[string]bool{
		"5:4000>9:443 5:7000>5:4000":          true,
		"5:4000>5:80 5:80>5:4000 5:80>6:4000": false, // it calls itself, and has another client
	} {
		if got := networkOf(sockets).isMeshed(); got != want {
			t.Errorf("%s: %t", sockets, got)
		}
	}
	if idle := (network{listening: []uint16{15001}}); !idle.isMeshed() {
		t.Error("an idle pod with Istio is not known")
	}
}

// The node is 1, the dead server 2, the pod 5 and the Service 9.
func TestIdleConnectionsThatEnd(t *testing.T) {
	for name, c := range map[string]struct {
		pod, host          string
		noFlows, netfilter bool
		ends               bool
	}{
		"not accepted here":       {pod: "5:1>9:443", ends: true},
		"accepted here":           {pod: "5:1>9:443", host: "1:6443>5:1"},
		"conntrack is not read":   {pod: "5:1>9:443", noFlows: true},
		"another port":            {pod: "5:1>2:22"},
		"of the host":             {host: "1:1>2:6443"},
		"direct, with kube-proxy": {pod: "5:1>2:6443", netfilter: true, ends: true},
	} {
		own, dead, host := endAt("1:6443"), endAt("2:6443"), networkOf(c.host)
		host.isHost = true
		all := traffic{networks: []*network{networkOf(c.pod), host}, addresses: []netip.Addr{own.Addr()}}
		if !c.noFlows {
			all.flows = map[connection]*conntrack.Flow{}
		}
		got := all.toDeadServers(fault{plan: plan{dead: []netip.Addr{dead.Addr()}}, isNew: true,
			service: endAt("9:443"), servers: []netip.AddrPort{own, dead},
			datapath: datapath{netfilter: c.netfilter}})
		if (len(got) > 0) != c.ends {
			t.Errorf("%s: %v", name, got)
		}
	}
}

func TestConnectionInTwoZones(t *testing.T) {
	c, server := connection{endAt("5:4000"), endAt("9:443")}, endAt("2:6443").Addr()
	plain := conntrack.NewFlow(unix.IPPROTO_TCP, 0, c.local.Addr(), c.remote.Addr(), 4000, 443, 0, 0)
	translated := plain
	translated.Zone, translated.TupleReply.IP.SourceAddress = 65520, server
	for _, flows := range [][]conntrack.Flow{{plain, translated}, {translated, plain}} {
		var seen traffic
		seen.setFlows(flows)
		if backend, _ := seen.translationOf(c); backend != server || seen.flows[c].Zone != 65520 {
			t.Errorf("with the zone %d first, it leads to %v", flows[0].Zone, backend)
		}
	}
}
