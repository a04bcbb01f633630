package machines

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"twok/testing/lab"
	"twok/testing/lab/network"
)

const initAnyway = "twok pair init --insecure --yes"

// newDefaults has a package's etcd on both machines. The two clusters have the same IDs.
func newDefaults(t *testing.T, line string) *world {
	w := newWorld(t)
	for _, m := range w.members() {
		w.installEtcd(m, line)
		m.Run("systemctl start etcd")
	}
	w.a.Run("etcdctl put old value")
	return w
}

// killAt ends a command with SIGKILL when it prints a text.
func (w *world) killAt(m *lab.Machine, command, text string) {
	w.Helper()
	w.says(m, fmt.Sprintf(`rm -f out; mkfifo out; %s <&0 >out 2>&1 &
		while read -r line; do
			echo "$line"
			case $line in *'%s'*) kill -9 $!; echo was killed;; esac
		done <out`, command, text), 0, "was killed")
}

func (w *world) hasOneVoter() {
	w.Helper()
	w.says(w.a, "etcdctl member list | grep -c 'false$'", 0, "1")
}

func TestGrowInterrupted(t *testing.T) {
	if !alone(t, etcdTools) {
		return
	}
	w := newDefaults(t, "3.6")
	w.unchanged(w.a, func() {
		w.says(w.a, "twok status", 1, "one member, not protected", "twok pair init")
		w.says(w.a, "twok service install agent --join", 1, "these checks failed: voters\n", "pair init")
		w.says(w.a, "twok pair init", 1, "Issue certificates for the peer port and the client port", "this would restart etcd")
		w.says(w.a, "twok pair init --insecure", 1, "this would restart etcd")
		w.says(w.a, initAnyway+" --address b.example", 1, "not an address of this machine")
		w.says(w.a, initAnyway+" --print", 0, "Set in /etc/default/etcd", "my-pair.RANDOM", "twok-agent.service")
	})
	for _, text := range []string{"wrote /etc/default/etcd", "wrote /etc/twok/",
		"systemctl enable"} {
		w.killAt(w.a, initAnyway, text)
	}
	join := w.says(w.a, initAnyway, 0)
	w.says(w.a, "echo $(journalctl -t etcd | grep -c 'starting an etcd server') starts", 0, "2 starts")
	w.startWriter()
	w.undisturbed(func() {
		w.unchanged(w.a, func() {
			w.says(w.a, "twok pair init", 0, join)
			w.says(w.a, join, 1, "this is the first member")
			w.says(w.a, "twok pair leave --yes", 1, "0 other voters")
		})
		w.says(w.a, "twok status", 1, "one member, not protected")
		w.says(w.a, "twok service install agent --hold-down 1s", 0, "one member")
		w.refusals(join)
		for _, text := range []string{"systemctl stop", "wrote /etc/default/etcd",
			"adding the learner", "systemctl enable", "checking the agent"} {
			w.killAt(w.b, join, text)
		}
		w.b.PowerOff()
		w.says(w.a, "twok status", 1, "A second member is joining")
		w.b.PowerOn()
		w.hasOneVoter()
		for _, text := range []string{"waiting for the first member", "wrote /etc/twok/",
			"systemctl restart"} {
			w.killAt(w.b, join, text)
		}
		w.says(w.b, join, 0, "The pair is protected")
		w.unchanged(w.b, func() { w.says(w.b, join, 0, "The pair is protected") })
		w.says(w.a, "twok pair init", 0, "nothing was changed")
	})
	w.audit()
	w.b.Says("etcdctl get old", 0, "value")
}

func (w *world) refusals(join string) {
	w.unchanged(w.b, func() {
		w.says(w.b, join+" --print", 0, "set its empty database aside", "ETCD_INITIAL_CLUSTER_STATE")
		w.says(w.b, "head -c 100 | "+join, 2, "damaged or incomplete")
		w.a.Run("systemctl stop twok-agent")
		w.says(w.b, join+" --wait 2s", 1, "has no agent")
		w.a.Run("systemctl start twok-agent")
		w.b.Run("etcdctl put mine precious")
		w.says(w.b, join+" --yes", 1, "the etcd of this machine has keys")
	})
	w.b.Run("systemctl stop etcd; rm -r /var/lib/etcd/*")
	w.b.Copy("/usr/bin/etcd", lab.Binary(w.TB, "3.7"), 0o755)
	w.says(w.b, join, 1, "this machine has etcd 3.7")
	w.b.Copy("/usr/bin/etcd", lab.Binary(w.TB, "3.6"), 0o755)
	w.b.Run("systemctl start etcd")
}

// The first member is never left needing a second one that it could not do without.
func TestGrowUnfitSecondMachine(t *testing.T) {
	if !alone(t, etcdTools) {
		return
	}
	w := newDefaults(t, "3.7")
	join := w.says(w.a, initAnyway, 0)
	w.startWriter()
	w.undisturbed(func() {
		// Raft works through such a firewall, but the pair token could not be written.
		w.must(w.net.Set(network.Rule{From: "a", To: "b", Kind: network.NewConns}))
		w.says(w.b, join+" --wait 20s", 1, "the first machine")
		w.heal()
		w.hasOneVoter()
		w.says(w.b, join+" --wait 15s --join --arbiter https://arbiter.example:7379/my-pair.other", 1,
			"has not confirmed")
		w.hasOneVoter()
		w.says(w.a, "twok pair remove", 1, "running learner")
	})

	// The fence hold keeps the pair between its promotion and its first token.
	w.killAt(w.b, join, "wrote /etc/twok/")
	w.a.Run("etcdctl put /twok/hold/1 test")
	w.killAt(w.b, join, "waiting for the pair token")
	w.b.PowerOff()
	w.a.Eventually("etcdctl del /twok/hold/1")
	w.hasOneVoter()
	// Without the arbiter, the agent's rejoin begins only while the command runs.
	w.must(w.net.Set(network.Both("b", "third", network.All)...))
	w.b.PowerOn()
	healed := make(chan error, 1)
	time.AfterFunc(5*time.Second, func() { healed <- w.net.Set() })
	w.says(w.b, join, 0, "The pair is protected")
	w.must(<-healed)
	w.audit()
}

func TestGrowBackAndForth(t *testing.T) {
	if !alone(t, etcdTools) {
		return
	}
	w := newDefaults(t, "3.5")
	printed := func(text string) string { return lab.ManualCommands(t, "tasks/grow.md", text) }
	w.says(w.a, initAnyway, 0)
	w.startWriter()
	w.undisturbed(func() {
		w.says(w.a, printed("pair remove"), 0, "one member again") // nobody came
		for range 2 {
			w.says(w.b, w.says(w.a, printed("pair init"), 0, "one member"), 0, "is protected")
			w.says(w.a, printed("pair remove"), 1, "twok pair leave")
			w.says(w.b, printed("pair leave"), 1, "pass --yes")
			for range 2 {
				w.says(w.b, "twok pair leave --yes", 0, "has left")
				w.says(w.a, printed("pair remove"), 0, "one member again")
			}
			w.says(w.a, "! pgrep twok && ! etcdctl get /twok/pair | grep .", 0)
			w.hasOneVoter()
		}
		// As for an etcd that twok cannot start.
		join := w.says(w.a, "twok pair init", 0)
		w.a.Run("etcdctl member add b --learner --peer-urls http://" + w.net.Host("b") + ":2380")
		w.b.Run("systemctl start etcd")
		w.same(w.b, etcdProcess, func() { w.says(w.b, join, 0, "is protected") })
	})

	w.a.Run("systemctl stop etcd; rm -r /var/lib/etcd/default/*; systemctl start --no-block etcd")
	w.same(w.b, etcdProcess, func() {
		join := w.says(w.b, "twok pair init", 0)
		w.says(w.a, join, 1, "take the place of")
		w.says(w.a, join+" --yes", 0, "is protected")
	})
	w.audit()
}

// A mistake in etcd's settings is found before the restart, or else that is taken back.
func TestGrowSettingsThatCannotBeUsed(t *testing.T) {
	if !alone(t, etcdTools) {
		return
	}
	w := newDefaults(t, "3.7")
	const settings = "cat /etc/default/etcd; etcdctl get old"
	w.a.Run(`mkdir /etc/systemd/system/etcd.service.d
		printf '[Service]\nExecStartPre=sh -c "! grep -q existing /etc/default/etcd"\n' \
			>/etc/systemd/system/etcd.service.d/refuse.conf`)
	w.same(w.a, settings, func() { w.says(w.a, initAnyway, 1, "settings are undone") })

	w.a.Run("echo ETCD_TRUSTED_CA_FILE=/nowhere >>/etc/default/etcd")
	w.unchanged(w.a, func() { w.says(w.a, initAnyway, 1, "/nowhere: no such file") })

	w.b.Run(`echo '{"data-dir": "/var/lib/etcd/default"}' >/etc/etcd.json
		echo ETCD_CONFIG_FILE=/etc/etcd.json >>/etc/default/etcd; systemctl restart etcd`)
	w.same(w.b, "cat /etc/etcd.json; "+etcdProcess, func() {
		w.says(w.b, initAnyway, 1, "cannot edit", "--listen-peer-urls=")
	})
}

// The user has set etcd's URLs, and has restarted it only on b.
func TestGrowWarningsAfterTheUsersOwnChanges(t *testing.T) {
	if !alone(t, etcdTools) {
		return
	}
	w := newDefaults(t, "3.6")
	for _, m := range w.members() {
		m.Run(fmt.Sprintf(`printf '%%s\n' ETCD_LISTEN_CLIENT_URLS=http://0.0.0.0:2379 \
			ETCD_LISTEN_PEER_URLS=http://0.0.0.0:2380 ETCD_ADVERTISE_CLIENT_URLS=%s \
			ETCD_INITIAL_ADVERTISE_PEER_URLS=http://%s:2380 >>/etc/default/etcd`,
			w.url(m), w.net.Host(m.Name)))
	}
	w.b.Run("systemctl restart etcd")
	for _, m := range w.members() {
		out := m.Says(lab.Pasting(w.token, initAnyway), 0, "ETCD_INITIAL_CLUSTER_STATE: existing")
		if strings.Contains(out, "WARNING") || strings.Contains(out, "Restart") != (m == w.a) {
			t.Errorf("on %s, no warning stays true, and only a needs a restart:\n%s", m.Name, out)
		}
	}
	w.b.Run("systemctl stop twok-agent etcd; rm -r /var/lib/etcd/default/*; systemctl start --no-block etcd")
	w.b.Eventually("journalctl -t etcd | grep 'cannot fetch cluster info'")
	w.b.Says("etcdctl --command-timeout 1s put lost value", 1)
}
