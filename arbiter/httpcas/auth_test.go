package httpcas

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"twok/arbiter"
	"twok/arbiter/arbitertest"
	"twok/testing/lab"
)

func file(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// secured serves a directory over TLS to who has a certificate and an account.
func secured(t *testing.T, server *tls.Config, a *Accounts) (*Server, *httptest.Server) {
	t.Helper()
	s, err := NewServer(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	s.Require(a)
	hs := httptest.NewUnstartedServer(s)
	hs.Config = s.HTTPServer(log.New(io.Discard, "", 0))
	if server != nil {
		hs.TLS = server
		hs.StartTLS()
	} else {
		hs.Start()
	}
	t.Cleanup(func() { hs.Close(); s.Close() })
	return s, hs
}

// asking is the configuration of a server that wants a certificate of the same authority.
func asking(ca lab.Certificate) *tls.Config {
	return &tls.Config{Certificates: []tls.Certificate{ca.Issue("server").Certificate}, ClientCAs: ca.Pool(), ClientAuth: tls.RequireAndVerifyClientCert}
}

// The embedded arbiter with TLS, client certificates and users keeps the
// contract, and so does one with tokens; the proxy in between speaks TLS too.
func TestSecuredConformance(t *testing.T) {
	lab.Long(t)
	ca := lab.NewCA("CA")
	server, client := asking(ca), ca.Client(ca.Issue("client"))
	accounts, err := NewAccounts(file(t, "# who\n\ntwok:right:with a colon\nother:x\n"), file(t, "a-token\n"))
	if err != nil {
		t.Fatal(err)
	}
	for name, header := range map[string]string{"users": Basic("twok", "right:with a colon"), "tokens": Bearer("a-token")} {
		t.Run(name, func(t *testing.T) {
			scheme, server, client := "https", server, client
			if name == "tokens" {
				scheme, server, client = "http", nil, nil
			}
			s, hs := secured(t, server.Clone(), accounts)
			n := 0
			arbitertest.Run(t, func(t *testing.T) arbitertest.Fixture {
				if server != nil && strings.HasSuffix(t.Name(), "storm") {
					t.Skip("thousands of TLS handshakes; the storms are for the store, which TestConformance has")
				}
				n++
				key := fmt.Sprintf("suite/%d", n)
				addr := hs.Listener.Addr().String()
				via := func(addr, header string) (arbiter.Register, error) {
					cfg := Config{URL: scheme + "://" + addr + "/" + key, TLS: client, Timeout: lab.WaitTimeout, Authorization: func() (string, error) { return header, nil }}
					if client != nil { // as a command with a file of authorities does
						cfg.TLS = client.Clone()
						cfg.TLS.RootCAs, cfg.Roots = nil, func() *x509.CertPool { return ca.Pool() }
					}
					return New(cfg)
				}
				return arbitertest.Fixture{
					Open:      func() (arbiter.Register, error) { return via(addr, header) },
					Forbidden: func() (arbiter.Register, error) { return via(addr, header+"x") },
					Disturbed: func() (arbiter.Register, arbitertest.Faults, error) {
						l, err := net.Listen("tcp", "127.0.0.1:0")
						if err != nil {
							return nil, nil, err
						}
						dial := func() (net.Conn, error) { return net.Dial("tcp", addr) }
						if server != nil {
							l = tls.NewListener(l, server)
							dial = func() (net.Conn, error) { return tls.Dial("tcp", addr, client) }
						}
						p := arbitertest.NewProxyOn(l, dial)
						r, err := via(p.Addr(), header)
						return r, p, err
					},
					Put: func(data []byte) error {
						_, _, err := s.store.put(key, data, func(value, bool) bool { return true })
						return err
					},
				}
			})
		})
	}
}

// What is wrong with certificates is told from an arbiter that is away.
func TestCertificatesClassed(t *testing.T) {
	ca, stranger := lab.NewCA("CA"), lab.NewCA("stranger")
	_, hs := secured(t, asking(ca), nil)
	_, expired := secured(t, &tls.Config{Certificates: []tls.Certificate{ca.Issue("server", lab.ValidFor(-time.Hour)).Certificate}}, nil)
	_, plain := secured(t, nil, nil)
	try := func(what, addr string, cfg *tls.Config, class error, words string) {
		t.Helper()
		r, err := New(Config{URL: "https://" + addr + "/pair", TLS: cfg, Timeout: lab.WaitTimeout})
		if err != nil {
			t.Fatal(err)
		}
		// TLS 1.3 tells a client of its certificate's end after the handshake: the
		// connection may be found broken before the alert is read.
		for end := time.Now().Add(lab.WaitTimeout); ; {
			_, _, err := r.Read(t.Context())
			err2 := r.CompareAndSwap(t.Context(), arbiter.Absent, []byte("x"))
			ok := true
			for _, err := range []error{err, err2} {
				ok = ok && arbiter.Class(err) == class && (err == nil || strings.Contains(err.Error(), words))
			}
			if ok {
				return
			}
			if class != arbiter.ErrForbidden || time.Now().After(end) {
				t.Errorf("%s: read %v; swap %v; want %v, %q", what, err, err2, class, words)
				return
			}
		}
	}
	addr := hs.Listener.Addr().String()
	try("no client certificate", addr, ca.Client(), arbiter.ErrForbidden, "client certificate")
	try("an expired one", addr, ca.Client(ca.Issue("client", lab.ValidFor(-time.Hour))), arbiter.ErrForbidden, "client certificate")
	try("a stranger's", addr, &tls.Config{RootCAs: ca.Pool(), GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		c := stranger.Issue("client")
		return &c.Certificate, nil
	}}, arbiter.ErrForbidden, "client certificate")
	try("another authority", addr, stranger.Client(), arbiter.ErrMisconfigured, "TWOK_ARBITER_CA_FILE")
	try("an expired server", expired.Listener.Addr().String(), ca.Client(), arbiter.ErrMisconfigured, "expired")
	try("a server without TLS", plain.Listener.Addr().String(), ca.Client(), arbiter.ErrMisconfigured, "does not use TLS")
	try("nobody", lab.FreeAddress(t), ca.Client(), arbiter.ErrUnavailable, "")
	if _, err := New(Config{URL: "http://" + addr + "/pair", TLS: &tls.Config{}}); arbiter.Class(err) != arbiter.ErrMisconfigured {
		t.Errorf("certificates without https: %v", err)
	}
}

// Accounts: who is refused, what a changed, damaged or lost file does.
func TestAccounts(t *testing.T) {
	users := file(t, "u:p\n")
	a, err := NewAccounts(users, "")
	if err != nil {
		t.Fatal(err)
	}
	s, hs := secured(t, nil, a)
	ask := func(method, path, header string) *http.Response {
		t.Helper()
		req, err := http.NewRequestWithContext(t.Context(), method, hs.URL+path, strings.NewReader("x"))
		if err != nil {
			t.Fatal(err)
		}
		if header != "" {
			req.Header.Set("Authorization", header)
		}
		req.Header.Set("If-None-Match", "*")
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
		return resp
	}
	for _, header := range []string{"", "Basic", Basic("u", ""), Basic("u", "P"), Basic("", "p"), Bearer("u:p"), "basic u:p", Basic("u", "p") + " "} {
		want := 401
		if strings.TrimSpace(header) == Basic("u", "p") {
			want = 404 // a header's value has no white space around it
		}
		if resp := ask("GET", "/k", header); resp.StatusCode != want || want == 401 && len(resp.Header.Values("WWW-Authenticate")) != 2 {
			t.Errorf("%q: %d %v", header, resp.StatusCode, resp.Header)
		}
	}
	if resp := ask("PUT", "/k", ""); resp.StatusCode != 401 {
		t.Errorf("a PUT of nobody: %d", resp.StatusCode)
	}
	if resp := ask("GET", "/../etc", ""); resp.StatusCode != 401 && resp.StatusCode != 301 {
		t.Errorf("a strange path of nobody: %d", resp.StatusCode)
	}
	if _, err := s.store.get("k"); err == nil {
		t.Error("nobody wrote k")
	}
	if resp := ask("GET", "/healthz", ""); resp.StatusCode != 200 {
		t.Errorf("/healthz: %d", resp.StatusCode)
	}
	if resp := ask("PUT", "/k", Basic("u", "p")); resp.StatusCode != 201 {
		t.Errorf("a PUT of u: %d", resp.StatusCode)
	}
	put := func(text string) {
		t.Helper()
		if err := os.WriteFile(users, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	put("u:another\n")
	if old, now := ask("GET", "/k", Basic("u", "p")).StatusCode, ask("GET", "/k", Basic("u", "another")).StatusCode; old != 401 || now != 200 {
		t.Errorf("a changed password: the old one %d, the new one %d", old, now)
	}
	broken := func(what string) {
		t.Helper()
		resp := ask("PUT", "/k2", Basic("u", "another"))
		if resp.StatusCode != 503 || resp.Header.Get(HeaderApplied) != "no" {
			t.Errorf("%s: %d", what, resp.StatusCode)
		}
	}
	put("no colon here\n")
	broken("a damaged file")
	put("# nobody\n")
	broken("an empty file")
	if err := os.Remove(users); err != nil {
		t.Fatal(err)
	}
	broken("a lost file")
	put("u:p\n")
	if resp := ask("GET", "/k", Basic("u", "p")); resp.StatusCode != 200 {
		t.Errorf("the file is back: %d", resp.StatusCode)
	}
	for _, c := range [][2]string{{file(t, "x"), ""}, {file(t, ":p"), ""}, {file(t, "u:"), ""}, {file(t, ""), ""}, {"", file(t, "#")}, {"/nowhere", ""}, {"", "/nowhere"}, {"", ""}} {
		if _, err := NewAccounts(c[0], c[1]); err == nil || strings.Contains(err.Error(), "x is not") {
			t.Errorf("%q: %v", c, err)
		}
	}
}

// The authorities are asked for each connection: the old one, both, the new one, while the server's
// certificate goes from the old one to the new one. A certificate for another address is refused
// whoever signed it.
func TestRootsForEachConnection(t *testing.T) {
	old, next := lab.NewCA("old"), lab.NewCA("next")
	both := old.Pool()
	both.AddCert(next.Leaf)
	var server atomic.Pointer[tls.Certificate]
	_, hs := secured(t, &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
		return &tls.Config{Certificates: []tls.Certificate{*server.Load()}}, nil
	}}, nil)
	var roots atomic.Pointer[x509.CertPool]
	r, err := New(Config{URL: hs.URL + "/pair", Roots: roots.Load, Timeout: lab.WaitTimeout})
	if err != nil {
		t.Fatal(err)
	}
	elsewhere := next.Issue("server", lab.ValidAt("127.0.0.2"))
	oldCert, nextCert := old.Issue("server"), next.Issue("server")
	for _, step := range []struct {
		what string
		cert *tls.Certificate
		pool *x509.CertPool
		want error
	}{
		{"the old authority", &oldCert.Certificate, old.Pool(), nil},
		{"a server that is ahead", &nextCert.Certificate, old.Pool(), arbiter.ErrMisconfigured},
		{"both authorities", &nextCert.Certificate, both, nil},
		{"both, the old server", &oldCert.Certificate, both, nil},
		{"the new authority", &nextCert.Certificate, next.Pool(), nil},
		{"a server that is behind", &oldCert.Certificate, next.Pool(), arbiter.ErrMisconfigured},
		{"another address", &elsewhere.Certificate, next.Pool(), arbiter.ErrMisconfigured},
		{"at the end", &nextCert.Certificate, next.Pool(), nil},
	} {
		server.Store(step.cert)
		roots.Store(step.pool)
		if _, _, err := r.Read(t.Context()); arbiter.Class(err) != step.want {
			t.Errorf("%s: read: %v", step.what, err)
		}
		_, v, err := r.Read(t.Context())
		if err == nil {
			err = r.CompareAndSwap(t.Context(), v, []byte(step.what))
		}
		if arbiter.Class(err) != step.want {
			t.Errorf("%s: swap: %v", step.what, err)
		}
	}
}
