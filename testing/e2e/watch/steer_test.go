package watch

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/zap/zaptest"
	"golang.org/x/sys/unix"

	"twok/internal/nodeloss/steer"
	"twok/testing/lab"
	"twok/testing/lab/translator"
)

const steerRequest = "GET / HTTP/1.1\r\nHost: kubernetes\r\n\r\n"

// dial opens an IPv6 socket for an IPv4-mapped address, as Java does and Go does not.
func (n *steeredNode) dial(from string, to netip.AddrPort, patience time.Duration) (conn net.Conn, err error) {
	err = n.in(from, func() error {
		if !to.Addr().Is4In6() {
			// bind() reserves the port. connect() may share one between the Service and its server,
			// and after a translation packet by packet those two are the same connection.
			dialer := net.Dialer{Timeout: patience, KeepAlive: -1, LocalAddr: &net.TCPAddr{}}
			conn, err = dialer.Dial("tcp", to.String())
			return err
		}
		fd, err := unix.Socket(unix.AF_INET6, unix.SOCK_STREAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
		if err != nil {
			return err
		}
		file := os.NewFile(uintptr(fd), "socket")
		defer file.Close()
		err = unix.Connect(fd, &unix.SockaddrInet6{Addr: to.Addr().As16(), Port: int(to.Port())})
		if errors.Is(err, unix.EINPROGRESS) {
			conn, err = net.FileConn(file)
		}
		return err
	})
	return conn, err
}

// connect fails unless a place answers.
func (n *steeredNode) connect(from string, to netip.AddrPort, want string) net.Conn {
	n.Helper()
	plain, err := n.dial(from, to, lab.WaitTimeout)
	n.must(err)
	n.Cleanup(func() { plain.Close() })
	config := n.ca.Client()
	config.ServerName = "kubernetes"
	conn := tls.Client(plain, config)
	n.expect(conn, want)
	return conn
}

func (n *steeredNode) expect(conn net.Conn, want string) {
	n.Helper()
	n.must(conn.SetDeadline(time.Now().Add(lab.WaitTimeout)))
	_, err := io.WriteString(conn, steerRequest)
	n.must(err)
	resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
	n.must(err)
	if got := resp.Header.Get("Place"); got != want {
		n.Fatalf("%s has answered, and not %s", got, want)
	}
}

func (n *steeredNode) through(place string) net.Conn {
	n.Helper()
	n.choose(place)
	return n.connect("pod", n.service, place)
}

func (n *steeredNode) awaitAbort(conn net.Conn) {
	n.Helper()
	if _, err := conn.Read(make([]byte, 1)); !errors.Is(err, unix.ECONNABORTED) {
		n.Fatalf("the connection to the dead server: %v", err)
	}
}

func (n *steeredNode) host() steer.Host {
	return steer.Host{CgroupRoot: n.cgroup, NetworkDirs: []string{"/run/pods"}}
}

func (n *steeredNode) listed() *steer.Service {
	return &steer.Service{Address: n.service, Endpoints: n.servers}
}

// steer prefers the first server. The result says whether an act has been reported.
func (n *steeredNode) steer(host steer.Host) func(act string) bool {
	var acts sync.Map
	cfg := steer.Config{Host: host, Enforce: true, Done: func(act, text string) { acts.Store(act, text) },
		Service: n.listed,
		Servers: func(context.Context) (all []steer.Server, _ error) {
			for i, address := range n.servers {
				all = append(all, steer.Server{Address: address, InUse: i == 0})
			}
			return all, nil
		}}
	var running sync.WaitGroup
	n.Cleanup(running.Wait)
	running.Go(func() { steer.Run(n.Context(), cfg, zaptest.NewLogger(n)) })
	lab.Until(n, "the server is probed", func() bool { return n.probes.Load() > 1 })
	return func(act string) bool {
		_, did := acts.Load(act)
		return did
	}
}

func TestSteerPair(t *testing.T) {
	for _, form := range []translator.Form{kubeProxy, translator.InConnect, translator.PerPacket} {
		for _, v6 := range []bool{false, true} {
			t.Run(fmt.Sprint(form, "/IPv6=", v6), func(t *testing.T) {
				n := newNode(t, form, v6, "node", "dead")
				living, dead := n.through("node"), n.through("dead")
				direct := n.connect("pod", n.address("dead"), "dead")
				n.must(n.host().Check(*n.listed()))
				did := n.steer(n.host())
				n.kill()
				n.awaitAbort(dead)
				n.awaitAbort(direct)
				n.connect("pod", n.service, "node")
				n.connect("pod", netip.AddrPortFrom(netip.AddrFrom16(n.service.Addr().As16()), 443), "node")
				if form != kubeProxy {
					n.connect("node", n.service, "node") // a pod in the node's network
				}
				if _, err := n.dial("pod", n.address("dead"), 200*time.Millisecond); err == nil {
					t.Error("the dead server's own address was rewritten")
				}
				n.revive()
				lab.Until(t, "the steering ends", func() bool { return did("end-steering") })
				n.through("dead")
				n.expect(living, "node")
			})
		}
	}
}

// conntrack keeps a flow after its socket has gone, and a connection can outlive kube-proxy.
func TestSteerAfterKubeProxy(t *testing.T) {
	for _, form := range []translator.Form{translator.InConnect, translator.PerPacket} {
		for _, from := range []string{"pod", "other"} {
			t.Run(fmt.Sprint(form, "/", from), func(t *testing.T) {
				n := newNode(t, kubeProxy, false, "node", "dead")
				n.choose("node")
				old := n.connect(from, n.service, "node")
				if from == "pod" {
					n.must(old.Close())
				}
				n.sh("nft insert rule ip services pods ip saddr %s accept", n.address("pod").Addr())
				n.translate(form)
				dead := n.through("dead")
				withoutProgram := n.host()
				withoutProgram.CgroupRoot = t.TempDir()
				if withoutProgram.Check(*n.listed()) == nil {
					t.Error("the check takes nftables for enough")
				}
				n.steer(n.host())
				n.kill()
				n.awaitAbort(dead)
				n.connect("pod", n.service, "node")
				if from == "other" {
					n.expect(old, "node")
					n.connect("other", n.service, "node")
				}
			})
		}
	}
}

// Nothing says which server a socket leads to, so only one that is stuck may end.
func TestSteerWorkerWithAMesh(t *testing.T) {
	n := newNode(t, translator.PerPacket, false, "far", "dead")
	n.addMesh()
	meshed := n.connect("meshed", n.service, "meshed")
	living, busy, idle := n.through("far"), n.through("dead"), n.through("dead")
	n.steer(n.host())
	n.kill()
	for _, conn := range []net.Conn{busy, idle} {
		_, err := io.WriteString(conn, steerRequest)
		n.must(err)
		n.awaitAbort(conn)
	}
	n.connect("pod", n.service, "far")
	n.expect(living, "far")
	n.expect(meshed, "meshed")
	n.connect("meshed", n.service, "meshed")
}

// Istio's proxy connects to an endpoint of the Service, past the rules of kube-proxy, and does so
// again until its control plane withdraws that endpoint.
func TestSteerMeshBesideKubeProxy(t *testing.T) {
	n := newNode(t, kubeProxy, false, "far", "dead")
	n.addMesh()
	n.through("far")
	application := n.connect("meshed", n.service, "meshed")
	living, dead := n.connect("meshed", n.address("far"), "far"), n.connect("meshed", n.address("dead"), "dead")
	n.steer(n.host())
	n.kill()
	n.awaitAbort(dead)
	if _, err := n.dial("meshed", n.address("dead"), lab.WaitTimeout); !errors.Is(err, unix.ECONNABORTED) {
		t.Errorf("a new connection to the dead server: %v", err)
	}
	n.expect(living, "far")
	n.expect(application, "meshed")
}

// This is also the control: nftables alone steers nothing here.
func TestSteerWithoutTheProgram(t *testing.T) {
	n := newNode(t, translator.InConnect, false, "node", "dead")
	host := n.host()
	host.CgroupRoot = t.TempDir()
	dead := n.through("dead")
	if err := host.Check(*n.listed()); err == nil || !strings.Contains(err.Error(), "no cgroup v2") {
		t.Errorf("the check says: %v", err)
	}
	did := n.steer(host)
	n.kill()
	n.awaitAbort(dead)
	if _, err := n.dial("pod", n.service, 500*time.Millisecond); err == nil || did("steer") {
		t.Errorf("a new connection has the error %v, and the steering is reported: %t", err, did("steer"))
	}
}

func TestSteerDisconnect(t *testing.T) {
	for _, form := range []translator.Form{kubeProxy, translator.InConnect} {
		t.Run(string(form), func(t *testing.T) {
			n := newNode(t, form, false, "far", "dead")
			living, dead := n.through("far"), n.through("dead")
			count, err := n.host().Disconnect([]netip.Addr{n.address("dead").Addr()})
			if err != nil || count != 1 {
				t.Errorf("%d connections, and %v", count, err)
			}
			n.awaitAbort(dead)
			n.expect(living, "far")
		})
	}
}
