package machines

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"twok/testing/lab"
	"twok/testing/lab/network"
)

// member is a machine with an etcd that its operator has set up, before twok came.
type member struct {
	*lab.Machine
	unit, user, dataDir string
	command             string // as the unit has it
}

// installation is a pair with mutual TLS under load, and a third machine.
type installation struct {
	*rig
	third *lab.Machine
	a, b  member
	etcd  string            // the minor version that the members begin with
	moved map[string]string // the addresses of the machines that have left their first one
	disks bool
}

// withDisks lets the machines keep their files through a loss of power.
func withDisks(w *installation) { w.disks = true }

func (w *installation) members() []member { return []member{w.a, w.b} }

func (w *installation) url(m member, port string) string { return w.urlOf(m.Name, port) }

func (w *installation) urlOf(site, port string) string {
	return "https://" + net.JoinHostPort(cmp.Or(w.moved[site], w.net.Host(site)), port)
}

func (w *installation) host(m member) string { return cmp.Or(w.moved[m.Name], w.net.Host(m.Name)) }

// secondHost is another address of a member's network.
func (w *installation) secondHost(m member) string {
	return netip.MustParseAddr(w.net.Host(m.Name)).Next().String()
}

// newInstallation gives a an etcd as Debian configures one, by variables. The etcd of b has flags, another
// unit, user and directory, and nothing starts it again.
func newInstallation(t *testing.T, etcd string, options ...func(*installation)) *installation {
	w := &installation{rig: newRig(t, network.Config{Sites: []string{"a", "b", "third"}}),
		etcd: etcd, moved: map[string]string{}}
	for _, option := range options {
		option(w)
	}
	w.clientURL = func(site string) string { return w.urlOf(site, "2379") }
	w.peerURL = func(site string) string { return w.urlOf(site, "2380") }
	w.third = w.boot("third")
	w.a = member{w.boot("a"), "etcd.service", "etcd", "/var/lib/etcd/default", "/usr/bin/etcd"}
	w.b = member{w.boot("b"), "store.service", "kv", "/srv/kv data", ""}
	// The audit asks the peer ports, where etcd compares the client's address with its certificate.
	hosts := []string{"127.0.0.1", w.net.Host("a"), w.net.Host("b"), w.net.Host("third"), w.secondHost(w.a)}
	own, err := net.InterfaceAddrs()
	w.must(err)
	for _, address := range own {
		hosts = append(hosts, address.(*net.IPNet).IP.String())
	}
	w.tls, err = lab.NewCA("CA", year).TLS(t.TempDir(), year, lab.ValidAt(hosts...))
	w.must(err)

	variables := ""
	for _, s := range w.etcdSettings(w.a) {
		variables += fmt.Sprintf("ETCD_%s=%q\n", strings.ToUpper(strings.ReplaceAll(s[0], "-", "_")), s[1])
	}
	w.a.Put("/etc/default/etcd", []byte(variables), 0o644)
	w.startEtcd(w.a, "Type=notify\nRestart=on-abnormal\nEnvironmentFile=-/etc/default/etcd\n"+
		"Environment=ETCD_NAME=%H\nEnvironment=ETCD_DATA_DIR="+w.a.dataDir)
	w.b.command = fmt.Sprintf("/usr/bin/etcd --name b --data-dir %q", w.b.dataDir)
	for _, s := range w.etcdSettings(w.b) {
		w.b.command += " --" + s[0] + "=" + s[1]
	}
	w.startEtcd(w.b, "")

	w.startWriter(lab.WriterConfig{Clients: 4, Pause: 20 * time.Millisecond}, "a", "b")
	return w
}

// boot starts a machine with the package in root's home.
func (w *installation) boot(site string) *lab.Machine {
	var hardware lab.Hardware
	if w.disks {
		hardware.Disk = w.TempDir()
	}
	return w.net.Boot(site, hardware)
}

func (w *installation) etcdSettings(m member) [][2]string {
	settings := [][2]string{
		{"listen-client-urls", "https://0.0.0.0:2379"}, {"advertise-client-urls", w.url(m, "2379")},
		{"listen-peer-urls", w.url(m, "2380")}, {"initial-advertise-peer-urls", w.url(m, "2380")},
		{"initial-cluster", "a=" + w.url(w.a, "2380") + ",b=" + w.url(w.b, "2380")},
	}
	for _, port := range []string{"", "peer-"} {
		settings = append(settings, [][2]string{
			{port + "cert-file", "/etc/pki/etcd/etcd.crt"}, {port + "key-file", "/etc/pki/etcd/etcd.key"},
			{port + "trusted-ca-file", "/etc/pki/etcd/ca.crt"}, {port + "client-cert-auth", "true"},
		}...)
	}
	return settings
}

func (w *installation) startEtcd(m member, settings string) {
	m.Put("/usr/bin/etcd", w.read(lab.Binary(w.TB, w.etcd)), 0o755)
	for _, file := range []string{w.tls.CA, w.tls.Cert, w.tls.Key} {
		m.Put("/etc/pki/etcd/"+filepath.Base(file), w.read(file), 0o600)
	}
	m.Put("/usr/lib/systemd/system/"+m.unit, fmt.Appendf(nil,
		"[Unit]\nAfter=network.target\n[Service]\nUser=%s\nExecStart=%s\n%s\n[Install]\nWantedBy=multi-user.target\n",
		m.user, m.command, settings), 0o644)
	m.Run(fmt.Sprintf(`id %[1]s || useradd --system %[1]s
		chown -R %[1]s /etc/pki/etcd
		mkdir -p /var/lib/etcd
		mountpoint -q /var/lib/etcd || mount -t tmpfs -o mode=755 tmpfs /var/lib/etcd
		install -d -m 700 -o %[1]s %[2]q
		systemctl enable --now --no-block %[3]s`, m.user, m.dataDir, m.unit))
}

// failOver cuts one member off from everything, and lets it rejoin when the other one has taken over.
func (w *installation) failOver(survivor, lost member) {
	w.Helper()
	w.armed()
	w.isolate(lost.Name)
	w.until(survivor.Name, "takes over", isAlone)
	w.written()
	w.heal()
	w.armed()
	w.audit()
}

// leaderLast returns the follower and the leader.
func (w *installation) leaderLast() []member {
	c := w.dial("a")
	defer c.Close()
	st, err := c.Status(lab.Context(w.TB), w.url(w.a, "2379"))
	w.must(err)
	if st.Leader == st.Header.MemberId {
		return []member{w.b, w.a}
	}
	return w.members()
}

// files is a command that shows every change below /etc.
const files = `find /etc -ignore_readdir_race \( -type f -o -type l \) -printf '%p %m %u %T@\n' | sort | sha256sum`
