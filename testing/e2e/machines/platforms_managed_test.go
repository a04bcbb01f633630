package machines

import (
	"context"
	"strconv"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"twok/internal/pair/agent"
)

// In these tests a platform starts the agent itself, so there is no installer and no drop-in.

var plain = setup{minor: "3.7", user: "root", settings: ofMember}

func (w *platform) ownAgent() string {
	return "env TWOK_ARBITER_CA_FILE=" + arbiterFiles + "ca.pem TWOK_ARBITER_TOKEN_FILE=" + arbiterFiles +
		"token twok agent --claim-after 3s --arbiter " + w.access.url
}

// start runs a command, and starts it again whenever it ends.
func (m *machine) start(unit, command string) {
	m.Helper()
	m.Run("systemd-run --collect -p Restart=always -p RestartSec=0.3 -p StartLimitIntervalSec=0 " +
		"-p KillSignal=KILL --working-directory /var/lib/etcd --unit " + unit + " " + command)
}

func (m *machine) kill(units string) { m.Run("systemctl stop " + units) }

func (m *machine) startMember() { m.start("member", quoted(m.command)) }

func (m *machine) startAgent(arguments string) {
	m.start("agent", m.w.ownAgent()+" --health-listen :7380 "+arguments)
}

// The loser's agent starts while its etcd is down, after etcd's certificates were taken from it.
//
// Rules: P12.
func TestPlatformAgentStartsWhileEtcdIsDown(t *testing.T) {
	with(t, kubeadm, func(w *platform) {
		b := w.b
		for _, m := range w.members() {
			m.startAgent("")
			m.startMember()
		}
		w.startWriter()
		w.armed()
		b.Says("journalctl -u agent | grep 'taken from etcd'", 0, "data-dir")

		// Without a data directory it waits. The etcd that comes was removed, and ends again and again.
		b.kill("agent member")
		w.written()
		b.startAgent("")
		b.until("waits", func(st agent.Status) bool { return st.Reason == "etcd-down" && st.Unprotected })
		b.startMember()
		w.armed()

		// With one it knows the settings from before, and is added again before etcd has run.
		b.kill("agent member")
		w.written()
		b.startAgent("--data-dir " + dataDir)
		b.until("is a learner", func(st agent.Status) bool { return st.Role == "catching-up" })
		b.startMember()
		w.armed()
		w.audit()
	})
}

// Talos and kubeadm take a data directory with any file in it for that of a member.
func TestPlatformEmptyDirectoryStaysEmpty(t *testing.T) {
	with(t, plain, func(w *platform) {
		const listing = "find " + dataDir + " -printf '%p %T@\n'"
		a, before := w.a, w.a.Run(listing)
		a.startAgent("--data-dir " + dataDir)
		a.until("has made its checks", func(st agent.Status) bool { return len(st.Checks) > 5 })
		a.Try(w.ownAgent() + " --check --data-dir " + dataDir)
		a.Says(w.ownAgent()+" --data-dir "+dataDir, 1, "another agent")
		if after := a.Run(listing); after != before {
			w.Fatalf("the directory was written to:\n%s", after)
		}
		a.startMember()
		w.b.startMember()
		w.b.startAgent("")
		w.armed()
		a.Eventually("cd " + dataDir + "; ls twok-agent.lock " + agent.StateFileName)
	})
}

// A data directory may be given to the agent and to etcd by different paths.
func TestPlatformDataDirectoryByItsLink(t *testing.T) {
	with(t, plain, func(w *platform) {
		for _, m := range w.members() {
			m.Run("ln -s data /var/lib/etcd/link")
			m.startAgent("--data-dir link -- " + quoted(m.command) + " --wal-dir /var/lib/etcd/link/member/wal")
		}
		w.armed()
		w.a.Says(w.ownAgent()+" --check --data-dir /var/lib/etcd/link/ -- "+quoted(w.a.command), 0)
	})
}

// kubeadm join adds a learner, starts its pod, and promotes that ID. The node was lost before, or
// kubeadm reset has removed its member.
//
// Rules: P12.
func TestPlatformKubeadmJoin(t *testing.T) {
	t.Parallel()
	for _, how := range []string{"lost", "reset"} {
		t.Run(how, func(t *testing.T) {
			with(t, kubeadm, func(w *platform) { w.joinAnew(how == "reset") })
		})
	}
}

func (w *platform) joinAnew(afterReset bool) {
	a, b := w.a, w.b
	for _, m := range w.members() {
		m.startAgent("-- " + quoted(m.command))
	}
	w.startWriter()
	w.armed()
	if afterReset {
		st := b.until("has a status", func(agent.Status) bool { return true })
		id, err := strconv.ParseUint(st.MemberID, 16, 64)
		w.must(err)
		a.etcd("remove b", func(ctx context.Context, c *clientv3.Client) error {
			list, err := c.MemberList(ctx)
			if err == nil && len(list.Members) > 1 {
				_, err = c.MemberRemove(ctx, id)
			}
			return err
		})
	}
	b.kill("agent")
	b.Run("rm -r " + dataDir + "/*")
	w.written()

	var learner uint64
	a.etcd("add b", func(ctx context.Context, c *clientv3.Client) error {
		added, err := c.MemberAddAsLearner(ctx, []string{b.expand("https://{ip}:2380")})
		if err == nil {
			learner = added.Member.ID
		}
		return err
	})
	b.startAgent("-- " + quoted(b.command) + " --initial-cluster-state=existing")
	a.promote(learner)
	w.armed()

	a.kill("agent")
	w.written()
	a.startAgent("-- " + quoted(a.command))
	w.armed()
	w.audit()
}

// k0s keeps etcd's client port and its certificate to 127.0.0.1.
func TestPlatformUnchangedK0s(t *testing.T) {
	s := k0s
	s.user = "root"
	s.source = ""
	s.settings += " listen-client-urls=https://127.0.0.1:2379 advertise-client-urls=https://127.0.0.1:2379"
	s.certs = "server=ca,127.0.0.1,localhost peer=ca,{ip}"
	with(t, s, func(w *platform) {
		w.a.startMember()
		w.b.startMember()
		w.a.Eventually(w.ownAgent() + " --check | grep 'points to this member'")
		w.a.Says(w.ownAgent()+" --check", 1, "--listen-client-urls", "--advertise-client-urls", "--cert-file")
	})
}
