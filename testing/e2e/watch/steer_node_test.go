package watch

import (
	"crypto/tls"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/netip"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"

	"golang.org/x/sys/unix"

	"twok/testing/lab"
	"twok/testing/lab/translator"
)

var enabled = os.Getenv("TWOK_KUBERNETES") != ""

const kubeProxy translator.Form = "kube-proxy"

// places are the last parts of addresses. Each but the node is a network namespace.
var places = map[string]int{"node": 1, "pod": 2, "meshed": 3, "dead": 4, "far": 5, "other": 6}

type steeredNode struct {
	*testing.T
	v6         bool
	cgroup     string
	service    netip.AddrPort
	servers    []netip.AddrPort
	translator *translator.Translator // nil with kube-proxy
	ca         lab.Certificate
	probes     atomic.Int32 // of the server that will be dead
}

func (n *steeredNode) must(err error) {
	n.Helper()
	if err != nil {
		n.Fatal(err)
	}
}

func (n *steeredNode) sh(format string, args ...any) {
	n.Helper()
	if out, err := exec.Command("sh", "-ec", fmt.Sprintf(format, args...)).CombinedOutput(); err != nil {
		n.Fatalf("%v: %s", err, out)
	}
}

func (n *steeredNode) either(v4, v6 string) string {
	if n.v6 {
		return v6
	}
	return v4
}

func (n *steeredNode) address(place string) netip.AddrPort {
	return netip.MustParseAddrPort(fmt.Sprintf(n.either("198.18.0.%d:6443", "[fd18::%d]:6443"), places[place]))
}

func newNode(t *testing.T, form translator.Form, v6 bool, servers ...string) *steeredNode {
	if !enabled {
		t.Skip("make check STEP=test-steer runs this")
	}
	n := &steeredNode{T: t, v6: v6, ca: lab.NewCA("kubernetes")}
	n.service = netip.MustParseAddrPort(n.either("10.96.0.1:443", "[fd96::1]:443"))
	n.enterCgroup()
	n.sh(`mount -t tmpfs tmpfs /run; mkdir /run/pods; ip link set lo up
		echo 1 | tee /proc/sys/net/ipv4/ip_forward /proc/sys/net/ipv6/conf/all/forwarding
		echo 0 >/proc/sys/net/ipv6/conf/default/accept_dad`)
	t.Cleanup(func() { n.sh("umount -l /run; nft flush ruleset") })
	for place := range places {
		if place != "node" {
			n.addPlace(place)
		}
	}
	n.sh("ln -s /run/netns/pod /run/netns/meshed /run/netns/other /run/pods")
	for _, place := range servers {
		n.servers = append(n.servers, n.address(place))
		n.serve(place)
	}
	if form != kubeProxy {
		n.translate(form)
	}
	return n
}

// translate lets a BPF program implement the Service.
func (n *steeredNode) translate(form translator.Form) {
	var err error
	n.translator, err = translator.New(form, n.cgroup)
	n.must(err)
	n.Cleanup(func() { n.must(n.translator.Close()) })
	veth, err := net.InterfaceByName("to-pod")
	n.must(err)
	n.must(n.translator.Attach(veth.Index))
}

// enterCgroup makes each new socket of this process that of a pod.
func (n *steeredNode) enterCgroup() {
	groups, err := os.ReadFile("/proc/self/cgroup")
	n.must(err)
	_, own, _ := strings.Cut(string(groups), "0::")
	if !lab.HasCgroupV2() {
		own = "/unified" + own
	}
	own = "/sys/fs/cgroup" + strings.TrimSpace(own)
	n.cgroup, err = os.MkdirTemp(own, "twok-steer-")
	n.must(err)
	n.must(os.Mkdir(n.cgroup+"/kubepods", 0o755))
	n.must(os.WriteFile(n.cgroup+"/kubepods/cgroup.procs", []byte("0"), 0))
	n.Cleanup(func() {
		n.must(os.WriteFile(own+"/cgroup.procs", []byte("0"), 0))
		n.must(os.Remove(n.cgroup + "/kubepods"))
		n.must(os.Remove(n.cgroup))
	})
}

func (n *steeredNode) addPlace(place string) {
	n.sh(`ip netns add %[1]s
		ip link add to-%[1]s up type veth peer name eth0 netns %[1]s
		ip -n %[1]s link set lo up; ip -n %[1]s link set eth0 up
		ip address add %[2]s dev to-%[1]s %[4]s; ip route add %[3]s dev to-%[1]s
		ip -n %[1]s address add %[3]s dev eth0 %[4]s
		ip -n %[1]s route add %[2]s dev eth0; ip -n %[1]s route add default via %[2]s`,
		place, n.address("node").Addr(), n.address(place).Addr(), n.either("", "nodad"))
	n.Cleanup(func() { n.sh("ip link delete to-%s", place) })
}

// in calls f on a thread that ends afterwards.
func (n *steeredNode) in(place string, f func() error) error {
	if place == "node" {
		return f()
	}
	namespace, err := os.Open("/run/netns/" + place)
	n.must(err)
	defer namespace.Close()
	result := make(chan error)
	go func() {
		runtime.LockOSThread()
		err := unix.Setns(int(namespace.Fd()), unix.CLONE_NEWNET)
		if err == nil {
			err = f()
		}
		result <- err
	}()
	return <-result
}

// serve answers each request with the name of the place.
func (n *steeredNode) serve(place string) {
	server := &http.Server{ErrorLog: log.New(io.Discard, "", 0),
		TLSConfig: &tls.Config{Certificates: []tls.Certificate{
			n.ca.Issue("apiserver", lab.ValidAt("kubernetes")).Certificate}},
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if place == "dead" && r.UserAgent() == "twok" {
				n.probes.Add(1)
			}
			w.Header().Set("Place", place)
		})}
	n.Cleanup(func() { server.Close() })
	var listener net.Listener
	n.must(n.in(place, func() (err error) {
		listener, err = net.Listen("tcp", ":6443")
		return err
	}))
	go server.ServeTLS(listener, "", "")
}

// choose lets the Service send new connections to one server.
func (n *steeredNode) choose(place string) {
	if n.translator != nil {
		n.must(n.translator.Set(n.service, n.servers, []netip.AddrPort{n.address(place)}))
		return
	}
	n.sh(`nft 'add table %[1]s services; flush table %[1]s services
		add chain %[1]s services pods { type nat hook prerouting priority -100; }
		add rule %[1]s services pods %[1]s daddr %s tcp dport 443 dnat to %s'`,
		n.either("ip", "ip6"), n.service.Addr(), n.address(place))
}

// addMesh diverts a pod's connections for the Service to a server in that pod.
func (n *steeredNode) addMesh() {
	n.serve("meshed")
	n.sh(`ip netns exec meshed nft 'add table inet mesh
		add chain inet mesh out { type nat hook output priority -100; }
		add rule inet mesh out tcp dport 443 redirect to :6443'`)
}

// kill silences the server "dead", and revive takes that back.
func (n *steeredNode) kill() {
	n.sh(`ip netns exec dead nft 'add table inet cut
		add chain inet cut out { type filter hook output priority 0; }
		add rule inet cut out meta l4proto tcp drop'`)
}

func (n *steeredNode) revive() { n.sh("ip netns exec dead nft delete table inet cut") }
