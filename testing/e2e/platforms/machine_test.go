package platforms

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sys/unix"

	"twok/internal/pair/agent"
	"twok/testing/lab"
	"twok/testing/lab/fleet"
	"twok/testing/lab/network"
)

// world is two machines on which etcd is configured but not started, and a store at a third place.
type world struct {
	*testing.T
	setup
	net    *fleet.Fleet
	a, b   *machine
	third  *machine // nil unless it runs twok's own arbiter
	access storeAccess

	tls    *lab.TLS // of the test's clients
	client lab.Login
	writer *lab.Writer

	v2Keys  []string // that were acknowledged
	proxied bool     // each machine has twok proxy
}

type machine struct {
	*lab.Machine
	w       *world
	other   *machine
	command []string // etcd's
}

func newWorld(t *testing.T, s setup) *world {
	w := &world{T: t, setup: s}
	sites := []string{"a", "b", lab.ArbiterSite}
	w.net = fleet.New(t, network.Config{Sites: sites, V6: s.hosts == "ipv6"})
	hosts := filepath.Join(t.TempDir(), "hosts")
	w.must(os.WriteFile(hosts, w.net.HostsFile(), 0o644))
	w.must(unix.Mount(hosts, "/etc/hosts", "", unix.MS_BIND, "")) // this process has its own mounts

	w.a, w.b = w.boot("a"), w.boot("b")
	w.a.other, w.b.other = w.b, w.a
	w.putSecrets()
	for _, m := range w.members() {
		m.Put("/usr/local/bin/etcd", w.read(lab.Binary(t, s.minor)), 0o755)
		m.configure()
	}
	w.startStore()
	return w
}

func (w *world) members() []*machine { return []*machine{w.a, w.b} }

func (w *world) must(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

func (w *world) read(path string) []byte {
	w.Helper()
	data, err := os.ReadFile(path)
	w.must(err)
	return data
}

func (w *world) boot(site string) *machine {
	hardware := lab.Hardware{Disk: w.TempDir()}
	if w.hasDocker() {
		files, err := dockerFiles(w.Context())
		w.must(err)
		hardware.Shared, hardware.Containers = files, true
	}
	m := &machine{Machine: w.net.Boot(site, hardware), w: w}
	fleet.InstallPackage(m.Shell)
	return m
}

func (w *world) putSecrets() {
	year := lab.ValidFor(365 * 24 * time.Hour)
	cas := map[string]lab.Certificate{"ca": lab.NewCA("etcd", year), "peer-ca": lab.NewCA("peers", year)}
	signer := lab.NewCA("tokens")
	for _, m := range w.members() {
		files := map[string]lab.Certificate{"ca": cas["ca"], "peer-ca": cas["peer-ca"], "jwt": signer,
			"root": cas["ca"].Issue("root", year)}
		for _, cert := range parseSettings(m.expand(w.certs)) {
			words := strings.FieldsFunc(cert.value, func(r rune) bool { return strings.ContainsRune(",[]", r) })
			files[cert.name] = cas[words[0]].Issue("etcd-"+m.Name, lab.ValidAt(words[1:]...), year)
		}
		for name, c := range files {
			cert, key := c.PEM()
			m.Put("/etc/etcd/"+name+".crt", cert, 0o644)
			m.Put("/etc/etcd/"+name+".key", key, 0o600)
		}
		m.Put("/etc/etcd/etcd.pass", []byte(password+"\n"), 0o600)
	}
	if w.certs != "" {
		var err error
		w.tls, err = cas["ca"].TLS(w.TempDir())
		w.must(err)
	}
}

// ip and host are as they stand in a URL.
func (w *world) ip(site string) string {
	return strings.TrimSuffix(net.JoinHostPort(w.net.Host(site), ""), ":")
}

func (w *world) host(site string) string {
	if w.hosts == "names" {
		return site + ".example"
	}
	return w.ip(site)
}

func (m *machine) expand(text string) string {
	scheme, loopback := "http", "127.0.0.1"
	if m.w.certs != "" || m.w.settings == "" { // the compose file has TLS as it is shipped
		scheme = "https"
	}
	if m.w.hosts == "ipv6" {
		loopback = "[::1]"
	}
	return strings.NewReplacer("{name}", m.Name, "{ip}", m.w.ip(m.Name), "{host}", m.w.host(m.Name),
		"{a}", m.w.host("a"), "{b}", m.w.host("b"), "{s}", scheme, "{loopback}", loopback).Replace(text)
}

func (m *machine) clientURL() string { return m.expand("{s}://{host}:2379") }

func (m *machine) write(path, text string) { m.Put(path, []byte(text), 0o644) }

func (m *machine) retry(what string, f func(context.Context) error) {
	m.Helper()
	lab.Eventually(m.w.T, m.Name+": "+what, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
		defer cancel()
		err := f(ctx)
		if err != nil {
			time.Sleep(100 * time.Millisecond)
		}
		return err
	})
}

// etcd calls f with a client of the machine's etcd until it succeeds.
func (m *machine) etcd(what string, f func(context.Context, *clientv3.Client) error) {
	m.Helper()
	cfg, err := m.w.tls.Client()
	m.w.must(err)
	c, err := m.w.client.Dial(nil, m.clientURL(), cfg)
	m.w.must(err)
	defer c.Close()
	m.retry(what, func(ctx context.Context) error { return f(ctx, c) })
}

// until waits until the agent's status is as wanted.
func (m *machine) until(what string, is func(agent.Status) bool) (st agent.Status) {
	m.Helper()
	client := http.Client{Timeout: time.Second, Transport: &http.Transport{DisableKeepAlives: true,
		DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) {
			return m.w.net.Dial(ctx, m.Name, addr)
		}}}
	m.retry(what, func(context.Context) error {
		resp, err := client.Get("http://127.0.0.1:7380/health")
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		st = agent.Status{}
		if err := json.NewDecoder(resp.Body).Decode(&st); err != nil || is(st) {
			return err
		}
		return fmt.Errorf("%s, %s: %s; %q", st.Role, st.Reason, st.Remedy, st.Warnings)
	})
	return st
}
