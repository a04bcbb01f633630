package proxy

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/zap"
	logs "go.uber.org/zap/zaptest/observer"
	"golang.org/x/sys/unix"

	"twok/testing/lab"
)

// fake is an upstream whose answers a test sets. The tests with real upstreams are below testing/.
type fake struct {
	*httptest.Server
	kind   Kind
	socket *net.TCPListener // of Server, without TLS
	// GET /raw answers with a line that names the upstream, and then gives raw the connection.
	raw    func(net.Conn)
	probes atomic.Int64

	mu     sync.Mutex
	routes map[string]http.HandlerFunc
}

func newFake(t testing.TB, kind Kind, secure *tls.Config) *fake {
	f := &fake{kind: kind, routes: map[string]http.HandlerFunc{}}
	f.raw = func(c net.Conn) { io.Copy(struct{ io.Writer }{c}, struct{ io.Reader }{c}) }
	f.Server = httptest.NewUnstartedServer(f)
	f.socket = f.Listener.(*net.TCPListener)
	f.Config.ErrorLog = log.New(io.Discard, "", 0)
	f.TLS = secure
	if secure != nil {
		f.StartTLS()
	} else {
		f.Start()
	}
	t.Cleanup(func() { f.CloseClientConnections(); f.Close() })
	return f
}

// Close makes the port refuse connections at once. Closing the listener alone does not: while
// another test starts an etcd, the child has a copy of the socket until its exec.
func (f *fake) Close() {
	// These fail only if the listener is closed already.
	if raw, err := f.socket.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { _ = unix.Shutdown(int(fd), unix.SHUT_RD) })
	}
	f.Server.Close()
}

func (f *fake) addr() string { return f.Listener.Addr().String() }

// set replaces the answer at a path. nil is the healthy one.
func (f *fake) set(path string, h http.HandlerFunc) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.routes[path] = h
}

func (f *fake) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	f.mu.Lock()
	h := f.routes[r.URL.Path]
	f.mu.Unlock()
	if r.URL.Path == "/readyz" {
		f.probes.Add(1)
	}
	switch {
	case h != nil:
		h(w, r)
	case r.URL.Path == "/version" && f.kind == Etcd:
		io.WriteString(w, `{"etcdserver":"3.6.0","etcdcluster":"3.6.0"}`)
	case r.URL.Path == "/version":
		io.WriteString(w, `{"major":"1","gitVersion":"v1.34.0"}`)
	case r.URL.Path == "/raw":
		if c, _, err := http.NewResponseController(w).Hijack(); err == nil {
			defer c.Close()
			fmt.Fprintln(c, f.addr())
			f.raw(c)
		}
	}
}

// awaitProbes waits until the proxy has had n more results.
func (f *fake) awaitProbes(t *testing.T, n int64) {
	t.Helper()
	n += f.probes.Load() + 1
	lab.Until(t, "the server is probed again", func() bool { return f.probes.Load() >= n })
}

func answers(status int, body string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) { http.Error(w, body, status) }
}

func takes(d time.Duration) http.HandlerFunc {
	return func(_ http.ResponseWriter, r *http.Request) {
		select {
		case <-time.After(d):
		case <-r.Context().Done():
		}
	}
}

// noQuorum hangs as a real /readyz does, and then fails.
func noQuorum(w http.ResponseWriter, r *http.Request) {
	takes(4*time.Second)(w, r)
	http.Error(w, "[-]etcd failed: reason withheld", http.StatusInternalServerError)
}

func configOf(t testing.TB, list string) Config {
	t.Helper()
	cfg := Defaults()
	var err error
	cfg.Servers, err = ParseUpstreams(list)
	if err != nil {
		t.Fatal(err)
	}
	cfg.Interval = 2 * answerMargin
	return cfg
}

// testProxy is a proxy in a test.
type testProxy struct {
	*Proxy
	t    testing.TB
	logs *logs.ObservedLogs
	stop func()
}

func start(t testing.TB, cfg Config, edits ...func(*Proxy)) *testProxy {
	t.Helper()
	return startAt(t, netip.MustParseAddrPort("127.0.0.1:0"), cfg, edits...)
}

func startAt(t testing.TB, listen netip.AddrPort, cfg Config, edits ...func(*Proxy)) *testProxy {
	t.Helper()
	l, err := net.ListenTCP("tcp", net.TCPAddrFromAddrPort(listen))
	if err != nil {
		t.Fatal(err)
	}
	core, lines := logs.New(zap.DebugLevel)
	p, err := New(cfg, l, zap.New(core))
	if err != nil {
		t.Fatal(err)
	}
	for _, edit := range edits {
		edit(p)
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error)
	go func() { done <- p.Run(ctx) }()
	s := &testProxy{p, t, lines, sync.OnceFunc(func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})}
	t.Cleanup(func() {
		s.stop()
		if t.Failed() {
			t.Log(s.logText())
		}
	})
	return s
}

// startPair starts a proxy before two upstreams, and returns the one in use first.
func startPair(t *testing.T, kind Kind, edits ...func(*Config)) (p *testProxy, first, second *fake) {
	t.Helper()
	first = newFake(t, kind, nil)
	second = newFake(t, kind, nil)
	cfg := configOf(t, first.URL+","+second.URL)
	for _, edit := range edits {
		edit(&cfg)
	}
	if rendezvousWeight(cfg.Name, first.addr()) < rendezvousWeight(cfg.Name, second.addr()) {
		first, second = second, first
	}
	p = start(t, cfg)
	p.until("the first server is in use", func(st Status) bool { return st.Current == first.addr() })
	return p, first, second
}

func (s *testProxy) until(what string, ok func(Status) bool) {
	s.t.Helper()
	lab.Until(s.t, what, func() bool { return ok(s.Status()) })
}

// awaitState waits until the proxy has an upstream in a state.
func (s *testProxy) awaitState(f *fake, want HealthState) (found UpstreamStatus) {
	s.t.Helper()
	s.until(fmt.Sprint(f.addr(), " is ", want), func(st Status) bool {
		for _, found = range st.Servers {
			if found.Address == f.addr() {
				return found.State == want
			}
		}
		return false
	})
	return found
}

func (s *testProxy) logText() string {
	var b strings.Builder
	for _, line := range s.logs.All() {
		fmt.Fprintln(&b, line.Time.Format("05.000"), line.Message, line.ContextMap())
	}
	return b.String()
}

func (s *testProxy) awaitLog(text string) {
	s.t.Helper()
	lab.Until(s.t, "the log says "+text, func() bool { return strings.Contains(s.logText(), text) })
}

// client is a connection through the proxy that has asked for /raw.
type client struct {
	*net.TCPConn
	t testing.TB
	r *bufio.Reader
}

// open connects, and leaves errors to the first read.
func (s *testProxy) open() *client {
	c := &client{t: s.t}
	conn, err := net.DialTCP("tcp", nil, s.listener.Addr().(*net.TCPAddr))
	if err != nil {
		c.r = bufio.NewReader(strings.NewReader(""))
		return c
	}
	s.t.Cleanup(func() { conn.Close() })
	c.TCPConn = conn
	c.r = bufio.NewReader(conn)
	c.SetDeadline(time.Now().Add(lab.WaitTimeout))
	io.WriteString(c, "GET /raw HTTP/1.1\r\nHost: x\r\n\r\n")
	return c
}

func (c *client) reaches(f *fake) *client {
	c.t.Helper()
	if line, err := c.r.ReadString('\n'); line != f.addr()+"\n" {
		c.t.Fatalf("the client reached %q (%v), not %s", line, err, f.addr())
	}
	return c
}

func (c *client) lives() {
	c.t.Helper()
	io.WriteString(c, "hello\n")
	if line, err := c.r.ReadString('\n'); line != "hello\n" {
		c.t.Fatalf("the connection is gone: %q, %v", line, err)
	}
}

func (c *client) isClosed() {
	c.t.Helper()
	if b, err := c.r.ReadByte(); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
		c.t.Fatalf("the connection was not closed: %q, %v", b, err)
	}
}
