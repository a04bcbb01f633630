package nodeloss

import (
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"

	"twok/internal/kube"
	"twok/internal/nodeloss"
	"twok/testing/lab"
)

var certificate = lab.NewCA("scenario", lab.ValidFor(24*time.Hour), lab.ValidAt("127.0.0.1"))

// machine has a port that is probed, and a real watcher. Only that of b runs the controller.
type machine struct {
	s      *scenario
	name   string
	runDir string

	silent atomic.Bool // to probes
	cutOff atomic.Bool // from the API
	hangs  atomic.Bool // its container runtime
	// holdsReports keeps its kubelet from correcting the readiness of running pods.
	holdsReports atomic.Bool

	watcher         *proxy
	stopWatcher     func()
	fence, switchOn *command
}

func (s *scenario) newMachine(name string) *machine {
	m := &machine{s: s, name: name, runDir: s.TempDir()}
	m.fence = m.newCommand("fence")
	m.switchOn = m.newCommand("on")
	ip := fmt.Sprint("127.0.77.", len(s.machines)+1)
	listener, err := net.Listen("tcp", fmt.Sprint(ip, ":", s.port))
	s.must(err)
	s.port = listener.Addr().(*net.TCPAddr).AddrPort().Port()
	server := s.serve(port{listener, m}, func(http.ResponseWriter, *http.Request) {
		if m.silent.Load() {
			panic(http.ErrAbortHandler)
		}
	})
	// The port stays taken for as long as it is probed.
	s.Cleanup(func() {
		s.machines["b"].killWatcher()
		server.Close()
	})
	role := ""
	if name == "a" || name == "b" {
		role = kube.ControlPlaneLabel + ": ''"
	}
	s.create(kube.NodesPath, fmt.Sprintf(`
metadata: {name: $ID-%[1]s, labels: {scenario: $ID, host: %[1]s, %s}}
status:
  addresses: [{type: InternalIP, address: %s}]
  daemonEndpoints: {kubeletEndpoint: {Port: %d}}
  capacity: {cpu: 1, pods: 250}
  %s`, name, role, ip, s.port, readyCondition("True")))
	s.create(leases, "metadata: {name: $ID-"+name+"}")
	return m
}

// port drops connections before the handshake while its machine is silent.
type port struct {
	net.Listener
	m *machine
}

func (p port) Accept() (net.Conn, error) {
	for {
		conn, err := p.Listener.Accept()
		if err != nil || !p.m.silent.Load() {
			return conn, err
		}
		conn.Close()
	}
}

// serve takes nil for any port of 127.0.0.1.
func (s *scenario) serve(listener net.Listener, handler http.HandlerFunc) *httptest.Server {
	pair, err := tls.X509KeyPair(certificate.PEM())
	s.must(err)
	if listener == nil {
		listener, err = net.Listen("tcp", "127.0.0.1:0")
		s.must(err)
	}
	server := &httptest.Server{Listener: listener,
		TLS:    &tls.Config{Certificates: []tls.Certificate{pair}},
		Config: &http.Server{Handler: handler, ErrorLog: quiet}}
	server.StartTLS()
	return server
}

func (m *machine) nodeName() string      { return m.s.id + "-" + m.name }
func (m *machine) path() string          { return kube.NodePath(m.nodeName()) }
func (m *machine) node() *corev1.Node    { return m.s.nodes.get(m.nodeName()) }
func (m *machine) state() nodeloss.State { return nodeloss.StateOf(m.node()) }

// isReached asks the controller's state file. A probe that the port has answered may have timed out.
func (m *machine) isReached() bool {
	text, err := os.ReadFile(filepath.Join(m.s.b.runDir, "boot.json"))
	address := netip.AddrPortFrom(kube.InternalIP(m.node()), m.s.port)
	return err == nil && bytes.Contains(text, []byte(address.String()))
}

func (m *machine) startWatcher() {
	s := m.s
	way := m.newProxy(s.anonymous)
	cfg := nodeloss.Config{Settings: s.settings, Node: m.nodeName(), RunDir: m.runDir,
		Responds: m.responds, Ways: []kube.Client{way.client(s.token)}}
	if m == s.b {
		cfg.APIServerPort = s.port
		cfg.Etcd = s.etcd
		cfg.Disconnect = func([]netip.Addr) (int, error) { return 0, nil } // these pods have no network
	}
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { nodeloss.Run(ctx, cfg, s.logger, nodeloss.NewMetrics(nil)) })
	m.watcher = way
	m.stopWatcher = sync.OnceFunc(func() {
		cancel()
		running.Wait()
		way.server.Close()
	})
}

func (m *machine) responds(context.Context) error {
	if m.hangs.Load() {
		return context.DeadlineExceeded
	}
	return nil
}

// killWatcher leaves it no last word.
func (m *machine) killWatcher() {
	if m.watcher != nil {
		m.watcher.dropsWrites.Store(true)
		m.stopWatcher()
	}
}

func (m *machine) restartWatcher() {
	m.killWatcher()
	m.startWatcher()
}

func (m *machine) cut() {
	m.cutOff.Store(true)
	m.silent.Store(true)
}

// heal lets the kubelet renew its Lease, and report that the node is ready.
func (m *machine) heal() {
	m.silent.Store(false)
	m.cutOff.Store(false)
	m.renew()
	if !kube.IsNodeReady(m.node()) {
		m.setReady("True")
	}
}

// boot ends a cut that was a loss of power.
func (m *machine) boot() {
	m.killWatcher()
	m.runDir = m.s.TempDir()
	m.heal()
	m.startWatcher()
}

// loseSite cuts off all nodes but b, and waits for the verdicts.
func (s *scenario) loseSite() {
	s.Helper()
	for _, m := range s.machines {
		if m != s.b {
			m.cut()
		}
	}
	for _, m := range s.machines {
		s.until(m.name+" is lost", func() bool { return m == s.b || m.state().Lost })
	}
}

func (m *machine) awaitFence(state nodeloss.FenceState) {
	m.s.Helper()
	m.s.until("the fence of "+m.name+" is "+string(state),
		func() bool { return m.state().Fence == state })
}
