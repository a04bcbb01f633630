package machines

import (
	"strings"
	"testing"
	"time"

	"twok/internal/pair/agent"
	"twok/testing/lab"
	"twok/testing/lab/fleet"
	"twok/testing/lab/network"
)

// world has the machines a and b with the package, and an arbiter, in two cities.
type world struct {
	*rig
	a, b, third *lab.Machine
	token       string
}

func newWorld(t *testing.T) *world {
	w := &world{rig: newRig(t, network.Config{Sites: []string{"a", "b", "third"}, Links: cities(t)})}
	w.a = w.boot("a")
	w.b = w.boot("b")
	w.third = w.boot("third")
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

func (w *world) boot(site string) *lab.Machine {
	m := w.net.Boot(site, lab.Hardware{Disk: w.TempDir()})
	m.Timeout = 6 * time.Minute
	fleet.InstallPackage(m.Shell)
	return m
}

func (w *world) members() []*lab.Machine { return []*lab.Machine{w.a, w.b} }

func (w *world) url(m *lab.Machine) string { return w.clientURL(m.Name) }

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
	m.Copy("/usr/bin/etcd", lab.Binary(w.TB, line), 0o755)
	m.Copy("/usr/bin/etcdctl", w.tool(lab.Etcdctl), 0o755)
	m.Put("/usr/lib/systemd/system/etcd.service", []byte(debianUnit), 0o644)
	m.Put("/etc/default/etcd", []byte("# ETCD_LISTEN_PEER_URLS=\"http://localhost:2380\"\n"), 0o644)
	m.Run("useradd --system etcd; install -d -m 700 -o etcd /var/lib/etcd; systemctl enable etcd")
}

// writeDeadline is etcdctl's.
const writeDeadline = 5 * time.Second

func (w *world) startWriter() {
	w.rig.startWriter(lab.WriterConfig{Clients: 2, Pause: 50 * time.Millisecond,
		Deadline: writeDeadline}, "a")
}

var etcdProcess = pid("etcd")

// undisturbed fails if f makes a write fail, or restarts the first member.
func (w *world) undisturbed(f func()) {
	w.Helper()
	for range 10 { // so that no client is still in a former outage
		w.written()
	}
	before := w.writer.Unknown()
	w.same(w.a, etcdProcess, f)
	w.written()
	if failed := w.writer.Unknown() - before; failed > 0 {
		w.Errorf("%d writes have failed", failed)
	}
}

// unchanged fails if f changes a file below /etc, or restarts etcd.
func (w *world) unchanged(m *lab.Machine, f func()) {
	w.Helper()
	w.same(m, `find /etc -type f -printf '%p %T@\n' | sort | sha256sum; `+etcdProcess, f)
}

// failOver takes the power from a machine, and waits until it has rejoined.
func (w *world) failOver(survivor, lost *lab.Machine) {
	w.Helper()
	lost.PowerOff()
	w.until(survivor.Name, "takes over", func(st agent.Status) bool { return st.Reason == "alone" })
	lost.PowerOn()
	survivor.Eventually("twok status")
	w.audit()
}
