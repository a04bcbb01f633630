package arbitertest

import (
	"crypto/tls"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"twok/testing/lab"
)

// SetReachable ends (false) or restores the way to the store: every request is refused as
// unavailable meanwhile.
//
// Deprecated: Inject the fault Refuse.
func (c *Client) SetReachable(on bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.refused = !on
}

// FreePort returns a free address host:port on loopback, which is this process's until it ends.
//
// Deprecated: use lab.FreeAddress.
func FreePort() string {
	ports, err := lab.Ports(1)
	if err != nil {
		panic(fmt.Sprintf("arbitertest: %v", err))
	}
	return fmt.Sprintf("127.0.0.1:%d", ports[0])
}

// Tool returns what `go run ./testing/tools/build ARGS` prints: the absolute paths of a pinned
// server. It must be called below the module's root.
//
// Deprecated: package lab has a function for each tool.
func Tool(args ...string) ([]string, error) {
	cmd := exec.Command("go", append([]string{"run", "twok/testing/tools/build"}, args...)...)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("%s: %w", strings.Join(cmd.Args, " "), err)
	}
	return strings.Fields(string(out)), nil
}

// The account of StartLighttpd.
//
// Deprecated: use those of package lab.
const (
	WebUser     = lab.WebUser
	WebPassword = lab.WebPassword
)

// WebServer is a real HTTP server on loopback that ends with the test.
//
// Deprecated: use lab.WebServer.
type WebServer struct {
	Addr   string // host:port
	Values string // its directory of values

	server *lab.WebServer
	t      testing.TB
}

// Kill ends the server and its workers by SIGKILL.
func (s *WebServer) Kill() {
	if err := s.server.Kill(); err != nil {
		s.t.Error(err)
	}
}

// Start starts the server on its values, again after Kill. It calls t.Fatal if it cannot.
func (s *WebServer) Start(t testing.TB) {
	t.Helper()
	if err := s.server.Start(lab.Context(t)); err != nil {
		t.Fatal(err)
	}
}

// StartLighttpd starts one from the configuration that is shipped, after edit (which may be nil):
// with TLS if tlsDir holds cert.pem and key.pem, without if it is empty.
//
// Deprecated: use lab.StartLighttpd.
func StartLighttpd(t testing.TB, tlsDir string, edit func(string) string) *WebServer {
	t.Helper()
	var cert *lab.Certificate
	if tlsDir != "" {
		in := func(name string) string { return filepath.Join(tlsDir, name) }
		pair, err := tls.LoadX509KeyPair(in("cert.pem"), in("key.pem"))
		if err != nil {
			t.Fatal(err)
		}
		cert = &lab.Certificate{Certificate: pair}
	}
	s := lab.StartLighttpd(t, cert, edit)
	return &WebServer{s.Addr, s.Values, s, t}
}

// StartNginx starts one that ignores conditions, and takes every user.
//
// Deprecated: use lab.StartNginx.
func StartNginx(t testing.TB) *WebServer {
	t.Helper()
	s := lab.StartNginx(t)
	return &WebServer{s.Addr, s.Values, s, t}
}
