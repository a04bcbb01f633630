package machines

import (
	"context"
	"net"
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

// platform is two machines on which etcd is configured but not started, and a store at a third place.
type platform struct {
	*rig
	setup
	a, b   *machine
	third  *machine // nil unless it runs twok's own arbiter
	access storeAccess

	v2Keys  []string // that were acknowledged
	proxied bool     // each machine has twok proxy
}

type machine struct {
	*lab.Machine
	w       *platform
	other   *machine
	command []string // etcd's
}

func newPlatform(t *testing.T, s setup) *platform {
	sites := []string{"a", "b", lab.ArbiterSite}
	w := &platform{rig: newRig(t, network.Config{Sites: sites, V6: s.hosts == "ipv6"}), setup: s}
	w.clientURL = func(site string) string { return w.scheme() + "://" + w.host(site) + ":2379" }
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

func (w *platform) members() []*machine { return []*machine{w.a, w.b} }

func (w *platform) boot(site string) *machine {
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

func (w *platform) putSecrets() {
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
func (w *platform) ip(site string) string {
	return strings.TrimSuffix(net.JoinHostPort(w.net.Host(site), ""), ":")
}

func (w *platform) host(site string) string {
	if w.hosts == "names" {
		return site + ".example"
	}
	return w.ip(site)
}

func (s setup) scheme() string {
	if s.certs != "" || s.settings == "" { // the compose file has TLS as it is shipped
		return "https"
	}
	return "http"
}

func (m *machine) expand(text string) string {
	loopback := "127.0.0.1"
	if m.w.hosts == "ipv6" {
		loopback = "[::1]"
	}
	return strings.NewReplacer("{name}", m.Name, "{ip}", m.w.ip(m.Name), "{host}", m.w.host(m.Name),
		"{a}", m.w.host("a"), "{b}", m.w.host("b"), "{s}", m.w.scheme(), "{loopback}", loopback).Replace(text)
}

func (m *machine) clientURL() string { return m.w.clientURL(m.Name) }

func (m *machine) write(path, text string) { m.Put(path, []byte(text), 0o644) }

func (m *machine) retry(what string, f func(context.Context) error) {
	m.Helper()
	lab.Eventually(m.w.TB, m.Name+": "+what, func(ctx context.Context) error {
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
	c := m.w.dial(m.Name)
	defer c.Close()
	m.retry(what, func(ctx context.Context) error { return f(ctx, c) })
}

func (m *machine) until(what string, is func(agent.Status) bool) agent.Status {
	m.Helper()
	return m.w.until(m.Name, what, is)
}
