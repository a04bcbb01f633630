package install

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"twok/internal/pair/agent"
	"twok/testing/lab"
	"twok/testing/lab/fleet"
	"twok/testing/lab/network"
)

func TestMain(m *testing.M) { os.Exit(network.RunTests(m, fleet.Enabled(), buildTools)) }

// member is a machine with an etcd that its operator has set up, before twok came.
type member struct {
	*lab.Machine
	unit, user, dataDir string
	command             string // as the unit has it
}

// world is a pair with mutual TLS under load, and a third machine.
type world struct {
	*testing.T
	net    *fleet.Fleet
	third  *lab.Machine
	a, b   member
	tls    *lab.TLS
	writer *lab.Writer
	etcd   string            // the minor version that the members begin with
	moved  map[string]string // the addresses of the machines that have left their first one
	disks  bool
}

// withDisks lets the machines keep their files through a loss of power.
func withDisks(w *world) { w.disks = true }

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

func (w *world) members() []member { return []member{w.a, w.b} }

func (w *world) url(m member, port string) string {
	return "https://" + net.JoinHostPort(w.host(m), port)
}

func (w *world) host(m member) string { return cmp.Or(w.moved[m.Name], w.net.Host(m.Name)) }

// secondHost is another address of a member's network.
func (w *world) secondHost(m member) string {
	return netip.MustParseAddr(w.net.Host(m.Name)).Next().String()
}

// newWorld gives a an etcd as Debian configures one, by variables. The etcd of b has flags, another
// unit, user and directory, and nothing starts it again.
func newWorld(t *testing.T, etcd string, options ...func(*world)) *world {
	fleet.Want(t, "test-packages")
	w := &world{T: t, etcd: etcd, moved: map[string]string{}}
	for _, option := range options {
		option(w)
	}
	w.net = fleet.New(t, network.Config{Sites: []string{"a", "b", "third"}})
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
	year := lab.ValidFor(365 * 24 * time.Hour)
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

	client, err := w.tls.Client()
	w.must(err)
	w.writer, err = lab.StartWriter(lab.WriterConfig{TLS: client, Clients: 4, Pause: 20 * time.Millisecond,
		Endpoints: []string{w.url(w.a, "2379"), w.url(w.b, "2379")}})
	w.must(err)
	t.Cleanup(w.writer.Stop)
	w.written()
	return w
}

// boot starts a machine with the package in root's home.
func (w *world) boot(site string) *lab.Machine {
	var hardware lab.Hardware
	if w.disks {
		hardware.Disk = w.TempDir()
	}
	return w.net.Boot(site, hardware)
}

func (w *world) etcdSettings(m member) [][2]string {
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

func (w *world) startEtcd(m member, settings string) {
	m.Put("/usr/bin/etcd", w.read(lab.Binary(w.T, w.etcd)), 0o755)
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

// written waits for a write that begins after the call.
func (w *world) written() {
	w.Helper()
	fleet.WaitForWrite(w.T, w.writer)
}

func (w *world) audit() {
	w.Helper()
	var members []lab.AuditMember
	for _, m := range w.members() {
		members = append(members, lab.AuditMember{Name: m.Name, TLS: w.tls,
			ClientURL: w.url(m, "2379"), PeerURL: w.url(m, "2380")})
	}
	fleet.Audit(w.T, w.writer, members)
}

// until waits for a state of a member's agent.
func (w *world) until(m member, what string, is func(agent.Status) bool) {
	w.Helper()
	lab.Eventually(w.T, m.Name+" "+what, func(context.Context) error {
		out, _ := m.Try("curl -s http://127.0.0.1:7380/health")
		var st agent.Status
		if json.Unmarshal([]byte(out), &st) != nil || !is(st) {
			time.Sleep(200 * time.Millisecond) // each question costs several processes
			return errors.New(out)
		}
		return nil
	})
}

func (w *world) armed() {
	w.Helper()
	for _, m := range w.members() {
		w.until(m, "is armed", func(st agent.Status) bool { return st.Armed && st.Whole })
	}
}

// failOver cuts one member off from everything, and lets it rejoin when the other one has taken over.
func (w *world) failOver(survivor, lost member) {
	w.Helper()
	w.armed()
	w.must(w.net.Set(append(network.Both(lost.Name, survivor.Name, network.All),
		network.Both(lost.Name, "third", network.All)...)...))
	w.until(survivor, "takes over", func(st agent.Status) bool { return st.Role == "alone" })
	w.written()
	w.must(w.net.Set())
	w.armed()
	w.audit()
}

// leaderLast returns the follower and the leader.
func (w *world) leaderLast() []member {
	client, err := w.tls.Client()
	w.must(err)
	c, err := lab.Dial(w.url(w.a, "2379"), client)
	w.must(err)
	defer c.Close()
	st, err := c.Status(lab.Context(w.T), w.url(w.a, "2379"))
	w.must(err)
	if st.Leader == st.Header.MemberId {
		return []member{w.b, w.a}
	}
	return w.members()
}

// same fails if what a command prints is different after f.
func (w *world) same(m *lab.Machine, command string, f func()) {
	w.Helper()
	before := m.Run(command)
	f()
	if after := m.Run(command); after != before {
		w.Errorf("%s: %s was\n%s\nand is\n%s", m.Name, command, before, after)
	}
}

// files is a command that shows every change below /etc.
const files = `find /etc -ignore_readdir_race \( -type f -o -type l \) -printf '%p %m %u %T@\n' | sort | sha256sum`

func pid(unit string) string { return "systemctl show --property MainPID " + unit }
