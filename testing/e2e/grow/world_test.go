package grow

import (
	"context"
	"errors"
	"io"
	"os"
	"strings"
	"testing"
	"time"

	"twok/testing/lab"
	"twok/testing/lab/fleet"
	"twok/testing/lab/network"
)

func TestMain(m *testing.M) { os.Exit(network.RunTests(m, fleet.Enabled(), buildTools)) }

func buildTools(ctx context.Context) (err error) {
	for _, line := range []string{"3.5", "3.6", "3.7"} {
		_, etcdErr := lab.Etcd(ctx, line, os.Stderr)
		err = errors.Join(err, etcdErr)
	}
	_, ctlErr := lab.Etcdctl(ctx, "3.7", os.Stderr)
	_, utlErr := lab.Etcdutl(ctx, "3.7", os.Stderr)
	return errors.Join(err, ctlErr, utlErr)
}

func (w *world) tool(find func(context.Context, string, io.Writer) (string, error)) string {
	path, err := find(w.Context(), "3.7", os.Stderr)
	w.must(err)
	return path
}

// world has the machines a and b with the package, and an arbiter.
type world struct {
	*testing.T
	net         *fleet.Fleet
	a, b, third *lab.Machine
	token       string
	tls         *lab.TLS // nil: plain text
	login       lab.Login
	writer      *lab.Writer
}

func newWorld(t *testing.T) *world {
	fleet.Want(t, "test-grow-full")
	w := &world{T: t}
	cities, err := network.ProfileNamed("cities")
	w.must(err)
	w.net = fleet.New(t, network.Config{Sites: []string{"a", "b", "third"}, Links: cities})
	boot := func(site string) *lab.Machine {
		m := w.net.Boot(site, lab.Hardware{Disk: t.TempDir()})
		m.Timeout = 6 * time.Minute
		fleet.InstallPackage(m.Shell)
		return m
	}
	w.a = boot("a")
	w.b = boot("b")
	w.third = boot("third")
	w.token = fleet.InstallArbiter(w.third.Shell, fleet.ArbiterHost)
	t.Cleanup(func() {
		for _, m := range w.members() {
			if t.Failed() && m.IsOn() {
				out, _ := m.Try("twok status || journalctl -o cat -n 30 -u twok-agent | cut -c 1-500")
				t.Logf("%s:\n%s", m.Name, out)
			}
		}
	})
	return w
}

func (w *world) must(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

func (w *world) members() []*lab.Machine { return []*lab.Machine{w.a, w.b} }

func (w *world) url(m *lab.Machine) string {
	if w.tls != nil {
		return "https://" + w.net.Host(m.Name) + ":2379"
	}
	return "http://" + w.net.Host(m.Name) + ":2379"
}

// says runs a command that may ask for the join token, and returns its last line.
func (w *world) says(m *lab.Machine, command string, code int, texts ...string) string {
	w.Helper()
	out := strings.TrimSpace(m.Says(lab.Pasting(w.token, command), code, texts...))
	if w.Failed() {
		w.FailNow()
	}
	return out[strings.LastIndex(out, "\n")+1:]
}

// debianUnit has the settings of the one in Debian's package.
const debianUnit = `[Unit]
After=network.target
[Service]
Environment=DAEMON_ARGS=
Environment=ETCD_NAME=%H
Environment=ETCD_DATA_DIR=/var/lib/etcd/default
EnvironmentFile=-/etc/default/%p
Type=notify
User=etcd
ExecStart=/usr/bin/etcd $DAEMON_ARGS
Restart=on-abnormal
[Install]
WantedBy=multi-user.target
`

// installEtcd does what a package does, but for the start.
func (w *world) installEtcd(m *lab.Machine, line string) {
	m.Copy("/usr/bin/etcd", lab.Binary(w.T, line), 0o755)
	m.Copy("/usr/bin/etcdctl", w.tool(lab.Etcdctl), 0o755)
	m.Put("/usr/lib/systemd/system/etcd.service", []byte(debianUnit), 0o644)
	m.Put("/etc/default/etcd", []byte("# ETCD_LISTEN_PEER_URLS=\"http://localhost:2380\"\n"), 0o644)
	m.Run("useradd --system etcd; install -d -m 700 -o etcd /var/lib/etcd; systemctl enable etcd")
}

// writeDeadline is etcdctl's.
const writeDeadline = 5 * time.Second

func (w *world) startWriter() {
	cfg := lab.WriterConfig{Clients: 2, Pause: 50 * time.Millisecond, Deadline: writeDeadline,
		Login: w.login, Endpoints: []string{w.url(w.a)}}
	var err error
	if w.tls != nil {
		cfg.TLS, err = w.tls.Client()
		w.must(err)
	}
	w.writer, err = lab.StartWriter(cfg)
	w.must(err)
	w.Cleanup(w.writer.Stop)
}

const etcdProcess = "systemctl show --property MainPID etcd"

// undisturbed fails if f makes a write fail, or restarts the first member.
func (w *world) undisturbed(f func()) {
	w.Helper()
	for range 10 { // so that no client is still in a former outage
		fleet.WaitForWrite(w.T, w.writer)
	}
	before := w.writer.Unknown()
	w.same(w.a, etcdProcess, f)
	fleet.WaitForWrite(w.T, w.writer)
	if failed := w.writer.Unknown() - before; failed > 0 {
		w.Errorf("%d writes have failed", failed)
	}
}

func (w *world) same(m *lab.Machine, command string, f func()) {
	w.Helper()
	before := m.Run(command)
	f()
	if after := m.Run(command); after != before {
		w.Errorf("%s: %s was\n%s\nand is\n%s", m.Name, command, before, after)
	}
}

// unchanged fails if f changes a file below /etc, or restarts etcd.
func (w *world) unchanged(m *lab.Machine, f func()) {
	w.Helper()
	w.same(m, `find /etc -type f -printf '%p %T@\n' | sort | sha256sum; `+etcdProcess, f)
}

func (w *world) takesOver(m *lab.Machine) {
	w.Helper()
	m.Eventually(`curl -s 127.0.0.1:7380/health | grep '"reason": "alone"'`)
}

// failOver takes the power from a machine, and waits until it has rejoined.
func (w *world) failOver(survivor, lost *lab.Machine) {
	w.Helper()
	lost.PowerOff()
	w.takesOver(survivor)
	lost.PowerOn()
	survivor.Eventually("twok status")
	w.audit(w.members()...)
}

func (w *world) audit(machines ...*lab.Machine) {
	w.Helper()
	fleet.WaitForWrite(w.T, w.writer)
	var members []lab.AuditMember
	for _, m := range machines {
		members = append(members,
			lab.AuditMember{Name: m.Name, ClientURL: w.url(m), TLS: w.tls, Login: w.login})
	}
	fleet.Audit(w.T, w.writer, members)
}
