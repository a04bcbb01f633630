package proxy

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"twok/testing/lab"
)

func TestClientsLeaveAServerThatCannotServe(t *testing.T) {
	t.Parallel()
	for name, fault := range map[string]http.HandlerFunc{
		"stuck": noQuorum, "failing": answers(500, "[-]etcd failed\n[-]shutdown failed"),
		"401": answers(401, ""), "403": answers(403, ""),
	} {
		for _, kind := range []Kind{APIServer, Etcd} {
			t.Run(name+"/"+string(kind), func(t *testing.T) {
				t.Parallel()
				p, first, second := startPair(t, kind)
				c := p.open().reaches(first)
				first.set("/readyz", fault)
				c.isClosed()
				p.open().reaches(second).lives()
				p.awaitLog(name)
				if got := p.Status().Kind; got != kind {
					t.Errorf("the kind is %s", got)
				}
			})
		}
	}
}

func TestSlowServerKeepsItsClients(t *testing.T) {
	t.Parallel()
	for _, kind := range []Kind{APIServer, Etcd} {
		t.Run(string(kind), func(t *testing.T) {
			t.Parallel()
			p, first, _ := startPair(t, kind)
			c := p.open().reaches(first)
			first.set("/livez", takes(400*ms))
			first.set("/readyz", takes(time.Second))
			p.awaitState(first, Slow)
			first.awaitProbes(t, 1)
			c.lives()
			p.open().reaches(first)
		})
	}
}

func TestEndingServerClosesItsConnectionsItself(t *testing.T) {
	t.Parallel()
	p, first, second := startPair(t, APIServer)
	c := p.open().reaches(first)
	first.set("/readyz", answers(500, "[+]etcd ok\n[-]shutdown failed: reason withheld"))
	p.awaitState(first, Ending)
	p.open().reaches(second)
	first.Close() // a hijacked connection stays
	p.awaitState(first, Refused)
	second.awaitProbes(t, 2)
	c.lives()
}

func TestNoAPIServerIsReady(t *testing.T) {
	t.Parallel()
	p, first, second := startPair(t, APIServer, func(c *Config) { c.Hold = time.Hour })
	c := p.open().reaches(first)
	second.set("/readyz", answers(500, ""))
	first.set("/readyz", answers(500, ""))
	p.awaitState(first, Failing)
	p.awaitState(second, Failing)
	first.awaitProbes(t, 2)
	c.lives()
	p.open().reaches(first)
	first.Close()
	p.open().reaches(second)
	second.Close()
	p.open().isClosed()
	if err := p.Ready(t.Context()); err == nil || p.Live() != nil {
		t.Errorf("ready: %v, live: %v", err, p.Live())
	}
}

func TestClientsOfEtcdWait(t *testing.T) {
	t.Parallel()
	p, first, second := startPair(t, Etcd, func(c *Config) { c.Hold, c.MaxHeld = time.Hour, 1 })
	c := p.open().reaches(first)
	second.set("/readyz", answers(503, ""))
	first.set("/readyz", noQuorum)
	c.isClosed()
	held := p.open()
	p.until("a client is held", func(st Status) bool { return st.Held == 1 })
	p.open().isClosed()
	p.awaitLog("--max-held")
	second.set("/readyz", nil)
	held.reaches(second).lives()
}

func TestHoldEnds(t *testing.T) {
	t.Parallel()
	f := newFake(t, Etcd, nil)
	f.set("/readyz", answers(503, "[-]non_learner failed: etcdserver: rpc not supported"))
	cfg := configOf(t, f.URL)
	cfg.Hold = 300 * ms
	p := start(t, cfg)
	p.awaitLog("failed checks: non_learner")
	began := time.Now()
	p.open().isClosed()
	if time.Since(began) < cfg.Hold {
		t.Errorf("the client was held for %v only", time.Since(began))
	}
}

// The probes have a port of their own here, so only the dial can find that an upstream is gone.
func TestFailedDialGoesOn(t *testing.T) {
	t.Parallel()
	a, b, probes := newFake(t, Etcd, nil), newFake(t, Etcd, nil), newFake(t, Etcd, nil)
	if rendezvousWeight("", a.addr()) < rendezvousWeight("", b.addr()) {
		a, b = b, a
	}
	p := start(t, configOf(t, a.URL+"="+probes.URL+","+b.URL+"="+probes.URL))
	p.until("a is in use", func(st Status) bool { return st.Current == a.addr() })
	p.awaitState(b, Ready)
	a.Close()
	p.open().reaches(b).lives()
	if a.probes.Load()+b.probes.Load() > 0 {
		t.Error("the client ports were probed")
	}
}

func TestReconfigureMovesQuietConnections(t *testing.T) {
	t.Parallel()
	p, first, second := startPair(t, APIServer, func(c *Config) { c.HomeAfter = 0 })
	c := p.open().reaches(first)
	if err := p.Reconfigure(configOf(t, p.listen.String())); !errors.Is(err, ErrSelf) {
		t.Errorf("the proxy as its own server: %v", err)
	}
	cfg := configOf(t, second.URL)
	for _, cfg.HomeAfter = range []time.Duration{0, ms} {
		c.lives()
		if err := p.Reconfigure(cfg); err != nil {
			t.Fatal(err)
		}
		p.until("the other one is in use", func(st Status) bool { return st.Current == second.addr() })
		p.open().reaches(second)
	}
	c.isClosed()
	p.until("the old server is forgotten", func(st Status) bool { return len(st.Servers) == 1 })
}

func TestNamesAreResolvedAgain(t *testing.T) {
	t.Parallel()
	f := newFake(t, APIServer, nil)
	var resolved atomic.Value
	var lookups atomic.Int64
	resolved.Store("")
	p := start(t, configOf(t, strings.Replace(f.URL, "127.0.0.1", "a.test", 1)), func(p *Proxy) {
		p.refresh = ms
		p.lookup = func(context.Context, string, string) ([]netip.Addr, error) {
			lookups.Add(1)
			if ip, err := netip.ParseAddr(resolved.Load().(string)); err == nil {
				return []netip.Addr{ip}, nil
			}
			return nil, &net.DNSError{Err: "no such host"}
		}
	})
	p.awaitLog("the name a.test cannot be resolved: no such host")
	resolved.Store("127.0.0.1")
	p.awaitState(f, Ready)
	resolved.Store("")
	n := lookups.Load()
	lab.Until(t, "DNS has failed twice", func() bool { return lookups.Load() > n+2 })
	p.open().reaches(f)
	if st := p.Status(); len(st.Servers) != 1 || p.logs.FilterMessageSnippet("no longer").Len() > 0 {
		t.Errorf("the last good address was not kept: %+v", st)
	}
	resolved.Store("::1")
	p.until("the new address is known", func(st Status) bool {
		return slices.ContainsFunc(st.Servers, func(s UpstreamStatus) bool { return s.Address[0] == '[' })
	})
}

// writeIdentity writes a certificate and its key into one file, as a kubelet does.
func writeIdentity(t *testing.T, file string, c lab.Certificate) {
	t.Helper()
	cert, key := c.PEM()
	if err := lab.Replace(file, append(cert, key...)); err != nil {
		t.Fatal(err)
	}
}

func serving(ca lab.Certificate, auth tls.ClientAuthType) *tls.Config {
	return &tls.Config{Certificates: []tls.Certificate{ca.Issue("server").Certificate},
		ClientAuth: auth, ClientCAs: ca.Pool()}
}

func TestCertificatesAppearLateAndChange(t *testing.T) {
	t.Parallel()
	ca := lab.NewCA("CA")
	f := newFake(t, APIServer, serving(ca, tls.VerifyClientCertIfGiven))
	only := func(name string) {
		f.set("/readyz", func(w http.ResponseWriter, r *http.Request) {
			if c := r.TLS.PeerCertificates; len(c) == 0 || c[0].Subject.CommonName != name {
				w.WriteHeader(http.StatusUnauthorized)
			}
		})
	}
	only("first")
	cfg, dir := configOf(t, f.addr()), t.TempDir()
	cfg.Cert = filepath.Join(dir, "kubelet.pem")
	cfg.CA = filepath.Join(dir, "ca.crt")
	p := start(t, cfg)
	p.awaitLog("the --ca file cannot be read yet")
	through := &http.Client{Transport: &http.Transport{TLSClientConfig: ca.Client(), DisableKeepAlives: true}}
	resp, err := through.Get("https://" + p.listen.String() + "/version")
	if err != nil {
		t.Fatalf("a client without any file: %v", err)
	}
	resp.Body.Close()

	writeIdentity(t, cfg.CA, lab.NewCA("another CA"))
	p.awaitLog("unknown authority")
	writeIdentity(t, cfg.CA, ca)
	p.awaitLog("401 Unauthorized: the server requires a client certificate")
	writeIdentity(t, cfg.Cert, ca.Issue("first"))
	p.awaitState(f, Ready)
	only("second")
	p.awaitLog("401 Unauthorized: the server does not accept")
	p.awaitState(f, Denied) // the status follows the log, and may still say ready
	writeIdentity(t, cfg.Cert, ca.Issue("second"))
	p.awaitState(f, Ready)
	if err := os.WriteFile(cfg.Cert, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	p.awaitLog("the previous one is used")
	f.awaitProbes(t, 1)
	if !p.Status().Ready {
		t.Error("a broken file has replaced the good certificate")
	}
}

func TestDiscovery(t *testing.T) {
	t.Parallel()
	ca := lab.NewCA("CA")
	given := newFake(t, APIServer, serving(ca, tls.RequireAndVerifyClientCert))
	found := newFake(t, APIServer, serving(ca, tls.RequireAndVerifyClientCert))
	lists := func(addrs ...string) {
		var subsets []string
		for _, a := range addrs {
			subsets = append(subsets, fmt.Sprintf(`{"addresses":[{"ip":"127.0.0.1"}],`+
				`"ports":[{"name":"https","port":%d}]}`, netip.MustParseAddrPort(a).Port()))
		}
		for _, f := range []*fake{given, found} {
			f.set(endpointsPath, answers(200, `{"subsets":[`+strings.Join(subsets, ",")+`]}`))
		}
	}
	cfg, dir := configOf(t, given.addr()), t.TempDir()
	cfg.Discover = true
	cfg.Cert = filepath.Join(dir, "cert")
	cfg.CA = filepath.Join(dir, "ca")
	writeIdentity(t, cfg.Cert, ca.Issue("node"))
	writeIdentity(t, cfg.CA, ca)
	given.set(endpointsPath, answers(403, ""))
	p := start(t, cfg, func(p *Proxy) { p.refresh = ms })
	p.awaitLog("status 403: --cert must identify a user")

	lists(found.addr(), p.listen.String())
	if !p.awaitState(found, Ready).Discovered || p.awaitState(given, Ready).Discovered || len(p.Status().Servers) != 2 {
		t.Errorf("%+v", p.Status())
	}
	if r := Check(t.Context(), cfg, p.listen); !r.OK || len(r.Servers) != 2 {
		t.Errorf("check: %+v", r)
	}
	lists()
	p.awaitLog("it has no address")
	given.set("/readyz", answers(500, ""))
	p.until("the discovered one is in use", func(st Status) bool { return st.Current == found.addr() })
	given.set("/readyz", nil)
	lists(given.addr())
	p.until("the other one is unlisted", func(st Status) bool { return st.Servers[1].Unlisted })
	p.awaitState(given, Ready)
}

func TestCheckNamesTheCause(t *testing.T) {
	t.Parallel()
	ca := lab.NewCA("CA")
	plain, secure := newFake(t, Etcd, nil), newFake(t, APIServer, serving(ca, tls.NoClientCert))
	with := func(h http.HandlerFunc) string {
		f := newFake(t, Etcd, nil)
		f.set("/readyz", h)
		return f.URL
	}
	endless := func(status int) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(status)
			for err := error(nil); err == nil; {
				_, err = w.Write(make([]byte, 4096))
			}
		}
	}
	other := newFake(t, Etcd, nil)
	other.set("/version", answers(404, ""))
	other.set("/readyz", answers(404, ""))
	ports, err := lab.Ports(2)
	if err != nil {
		t.Fatal(err)
	}
	listen := netip.AddrPortFrom(netip.MustParseAddr("127.0.0.1"), uint16(ports[0]))
	for list, want := range map[string]string{
		plain.URL:                          "true ready",
		with(endless(200)):                 "true ready",
		with(endless(500)):                 "false failing /readyz is 500",
		with(answers(404, "")):             "false wrong it has no /readyz, as with --enable-v2, and",
		other.URL:                          "false wrong /readyz is 404 Not Found: this is not",
		with(takes(time.Hour)):             "false stuck",
		plain.addr():                       "false wrong the port speaks plain HTTP, not TLS; write it as " + plain.URL,
		"http://" + secure.addr():          "false wrong the port speaks TLS",
		plain.URL + "," + secure.URL:       "false wrong it is an apiserver, and another server is an etcd",
		listen.String():                    "false wrong it is this proxy itself",
		fmt.Sprint("127.0.0.1:", ports[1]): "false refused",
		newFake(t, Etcd, serving(ca, tls.RequireAndVerifyClientCert)).URL: "false denied the server reports",
	} {
		r := Check(t.Context(), configOf(t, list), listen)
		last := r.Servers[len(r.Servers)-1]
		if got := fmt.Sprintln(r.OK, last.State, last.Detail); !strings.HasPrefix(got, want) {
			t.Errorf("%s: %swant %s", list, got, want)
		}
	}
}

func TestProbesKeepTheirConnection(t *testing.T) {
	t.Parallel()
	f := newFake(t, Etcd, nil)
	var from atomic.Value
	f.set("/readyz", func(_ http.ResponseWriter, r *http.Request) {
		if old := from.Swap(r.RemoteAddr); old != nil && old != r.RemoteAddr {
			t.Errorf("probes came from %s and %s", old, r.RemoteAddr)
		}
	})
	p := start(t, configOf(t, f.URL))
	f.awaitProbes(t, 3)
	f.set("/readyz", nil)
	f.CloseClientConnections()
	f.awaitProbes(t, 2)
	if strings.Contains(p.logText(), "not ready") {
		t.Error("a server that closes an idle connection was taken for failed")
	}
}
