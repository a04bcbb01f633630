package machines

import (
	"encoding/base64"
	"fmt"
	"strings"
	"testing"

	"twok/internal/pair/agent"
	"twok/internal/release"
	"twok/testing/lab"
)

// The life of the package on a pair that serves clients all the time.
func TestPackage(t *testing.T) {
	if !alone(t, installTools) {
		return
	}
	w := newInstallation(t, "3.7")
	atThird, atMembers := w.readmeSteps()

	w.installPackage(atThird[1], atMembers[1])
	w.installArbiter(atThird[2], atMembers[2])
	w.same(w.a.Machine, pid(w.a.unit), func() {
		w.same(w.b.Machine, pid(w.b.unit), func() {
			w.refusals(atMembers[2])
			w.installAgents(atMembers[2])
		})
	})
	backsUp(w.third, w.a.Machine, w.b.Machine)
	w.dailyCommands()
	w.repeatArbiter()
	hook := w.installURLs()
	w.failOver(w.a, w.b)
	w.journalHasTakeover(w.a, "twok-agent")
	hook.Await(t, "took-over", "a")
	hook.Await(t, "protected", "a")
	w.upgradePackage()
	w.replaceHandWritten()
	w.failOver(w.b, w.a)
	w.handOver()
	w.proxy()
	w.supervise()
	w.journalHasTakeover(w.a, "twok-etcd")
	hook.Await(t, "took-over", "a")
	backsUp(w.third, w.a.Machine, w.b.Machine)
	w.removeAll()
}

// readmeSteps returns README's block for the arbiter, and that of docs/install.md for the members.
// Each is the block, its apt command, and the rest.
func (w *installation) readmeSteps() (atThird, atMembers []string) {
	split := func(block string) []string {
		apt, rest, _ := strings.Cut(block, "\n")
		return []string{block, apt, rest}
	}
	return split(lab.ManualCommands(w, "../README.md", "apt install")),
		split(lab.ManualCommands(w, "install.md", "apt install"))
}

func (w *installation) installPackage(atThird, atMembers string) {
	const units = "systemctl list-units --all --plain 'twok*'; ls -R /etc/systemd; cat /etc/passwd"
	w.same(w.third, units, func() { w.third.Run(atThird) })
	for _, m := range w.members() {
		m.Run(atMembers)
	}
	w.third.Says("type twok; twok version; systemctl cat twok-agent | grep ^ExecStart", 0,
		"/usr/bin/twok\n", "twok "+release.Version+", commit ", "ExecStart=/usr/bin/twok agent")
}

func (w *installation) installArbiter(command, atMembers string) {
	w.same(w.third, files, func() {
		w.third.Says(strings.TrimSpace(command)+" --print", 0, "User=twok-arbiter", "useradd")
		w.third.Says("twok service install arbiter --host https://x:1", 2, "omit the scheme and the port")
	})
	out := w.third.Says("umask 077; "+command, 0, "twok-arbiter.service runs")
	for line := range strings.Lines(atMembers) {
		if !strings.Contains(out, strings.TrimSpace(line)) {
			w.Errorf("the manual has a command that the arbiter does not print: %s", line)
		}
	}
	w.third.Says("cd /etc/twok-arbiter; stat -c '%n %a %U' *", 0, "token 600 twok-arbiter",
		"\nkey.pem 600 twok-arbiter", "ca-key.pem 600 root", "arbiter.env 600 root")
	token := w.third.Run("cat /etc/twok-arbiter/token")
	plan := w.third.Run("twok service install arbiter --print")
	if strings.Contains(out+plan, strings.TrimSpace(token)) || strings.Contains(plan, "twok-join") {
		w.Error("the token was printed")
	}
	for _, m := range w.members() {
		m.Put("/usr/local/bin/scp", []byte(scp), 0o755)
		m.Put("/run/arbiter.example/etc/twok-arbiter/token", []byte(token), 0o644)
		m.Put("/run/arbiter.example/etc/twok-arbiter/ca.pem",
			[]byte(w.third.Run("cat /etc/twok-arbiter/ca.pem")), 0o644)
	}
}

// pasting gives commands the arbiter's join token as their input.
func (w *installation) pasting(commands string) string {
	return lab.Pasting(w.third.Run("twok service install arbiter --join-token-for my-pair 2>&1 | tail -n 1"), commands)
}

// refusals are the mistakes of a first try. None leaves anything behind.
func (w *installation) refusals(atMembers string) {
	const install = "twok service install agent --arbiter https://arbiter.example:7379/my-pair"
	join := strings.TrimSpace(atMembers)
	m := w.b.Machine
	m.Run("echo wrong >token; cp /run/arbiter.example/etc/twok-arbiter/ca.pem .")
	w.same(m, files+"; ls /run", func() {
		m.Says("twok service install agent", 2, "needs --arbiter")
		m.Says(join, 2, "no join token was given")
		m.Says(w.pasting("head -c 100 | "+join), 2, "damaged or incomplete")
		m.Says(w.pasting(join+" --arbiter https://arbiter.example:1/my-pair"), 1, "nothing was installed")
		m.Says(w.pasting(join+" --arbiter https://arbiter.example:7379/x"), 2, "does not open the record")
		m.Says(w.pasting(join+" --print"), 0, "TWOK_ARBITER=https://arbiter.example:7379/my-pair")
		m.Says("runuser -u nobody -- "+install, 1, "needs root")
		m.Says(install+" --arbiter-token-file nowhere", 2, "/root/nowhere: no such file")
		m.Says(install+" --arbiter-ca-file ca.pem --arbiter-token-file token", 1,
			"nothing was installed", "arbiter-probe")
		m.Says(install+" --arbiter-token-file token --print", 0, "User=kv",
			`ReadWritePaths="/srv/kv data"`, "store.service.d/twok.conf", "(a copy of /root/token)")
		m.Says(install+" -- etcd --data-dir /srv/other", 2, "would use /srv/other")
	})
}

func (w *installation) installAgents(commands string) {
	order := w.leaderLast()
	order[0].Says(w.pasting(commands), 0, "Install the agent on the other member", saveTheKey)
	order[1].Says(`umask 077; mkdir -p /etc/twok # by the files, as before the join token
		scp arbiter.example:/etc/twok-arbiter/ca.pem /etc/twok/arbiter-ca.crt
		scp arbiter.example:/etc/twok-arbiter/token /etc/twok/arbiter-token
		twok service install agent --arbiter https://arbiter.example:7379/my-pair`,
		0, "twok-agent.service runs: armed", saveTheKey)
	w.armed()
	for _, m := range w.members() {
		m.Says("stat -c '%n %a %U' /etc/twok/*; systemctl is-enabled twok-agent; "+
			"systemctl show --property Restart "+m.unit, 0,
			"agent.env 600 root", "arbiter-token 600 "+m.user, "enabled", "Restart=always")
		m.Says("cat /etc/twok/agent.env", 0, "TWOK_ON_LOSS=stop", "TWOK_TAKEOVER=live", "TWOK_CLAIM_AFTER=3s")
		if out := m.Run("twok service install agent"); strings.Contains(out, "WARNING") {
			w.Errorf("the installation has left something to warn of:\n%s", out)
		}
	}
	w.same(w.a.Machine, files+"; "+pid("twok-agent"), func() {
		w.a.Says("twok service install agent --json", 0, `"changed": false`)
	})
	for _, m := range w.members() {
		m.Says("twok service install agent --claim-after 4s --min-run 3s --hold-down 0", 0,
			"systemctl restart twok-agent.service", "runs: armed")
	}
}

// repeatArbiter changes the arbiter under running agents, whose CA and token stay valid.
func (w *installation) repeatArbiter() {
	w.same(w.third, files+"; "+pid("twok-arbiter"), func() {
		w.third.Says("twok service install arbiter", 0, "nothing had to be changed", "--join-token-for")
		url := strings.Split(w.third.Run("twok service install arbiter --join-token-for my-pair 2>&1 | tail -n 1"), ".")[1]
		if text, err := base64.RawURLEncoding.DecodeString(url); err != nil || !strings.Contains(string(text), "arbiter.example") {
			w.Errorf("the join token has lost the arbiter's name: %v", err)
		}
	})
	w.same(w.third, "cat /etc/twok-arbiter/{token,ca.pem}", func() {
		w.third.Says("twok service install arbiter --host "+w.net.Host("third"), 0, "cert.pem")
		w.third.Says("twok service install arbiter --skip-check --listen "+w.net.Host("a")+":7379", 1,
			"has exited", "cannot assign requested address")
		w.third.Says("twok service install arbiter --listen ''", 0, "serving at 0.0.0.0:7379")
	})
	for _, host := range []string{"arbiter.example", w.net.Host("third")} {
		w.a.Run("set -a; . /etc/twok/agent.env; twok arbiter show --arbiter https://" + host + ":7379/my-pair")
	}
	move := "twok service install agent --arbiter https://" + w.net.Host("third") + ":7379/my-pair"
	w.same(w.a.Machine, files+"; "+pid("twok-agent"), func() {
		w.a.Says(move, 2, "nothing was installed", "names another server", "--arbiter-token-file")
		w.a.Says(move+" --arbiter-token-file /etc/twok/arbiter-token --print", 0,
			"TWOK_ARBITER=https://"+w.net.Host("third"))
	})
}

// replaceHandWritten installs over a unit that a person wrote, and lets that agent run as root.
func (w *installation) replaceHandWritten() {
	const unit = "/etc/systemd/system/twok-agent.service"
	w.a.Run("sed -i '1s/.*/# mine/' " + unit)
	w.a.Says("twok service install agent --run-as root", 0, "as the user root", "runs: armed")
	w.a.Says("head -1 "+unit+".bak; rm "+unit+".bak; ps -o user= -C twok", 0, "# mine\nroot\n")
}

// handOver stops an etcd by its unit, whose drop-in lets the other member go on alone first.
func (w *installation) handOver() {
	w.b.Run("systemctl stop " + w.b.unit)
	w.b.Says("journalctl --output cat --identifier twok --unit "+w.b.unit+" | tail", 0, "handed over")
	w.written()
	w.a.Says("twok service remove agent", 1, "the pair needs this agent now")
	w.b.Run("systemctl start --no-block " + w.b.unit)
	w.armed()
}

// proxy puts twok proxy before both members, at the third machine.
func (w *installation) proxy() {
	for name, file := range map[string]string{"ca": w.tls.CA, "crt": w.tls.AgentCert, "key": w.tls.AgentKey} {
		w.third.Put("/root/"+name, w.read(file), 0o600)
	}
	install := "twok service install proxy --cert crt --key key --ca ca --servers " + w.url(w.a, "2379")
	w.same(w.third, files, func() {
		w.third.Says(install+","+w.url(w.b, "9"), 1, "nothing was installed")
	})
	w.third.Says(install+","+w.url(w.b, "2379"), 0, "twok-proxy.service runs: ready")
	w.third.Says("curl -s --cacert ca --cert crt --key key https://127.0.0.1:7445/health", 0, `"health":"true"`)
	w.third.Says("stat -c %a /etc/twok/proxy-key; twok service remove proxy --purge; rmdir /etc/twok", 0, "600\n")
}

// supervise moves both members to supervise mode.
func (w *installation) supervise() {
	for _, m := range w.members() {
		w.armed()
		install := "twok service install agent -- " + m.command
		m.Says(install, 0, "twok-etcd.service runs")
		w.until(m.Name, "supervises", func(st agent.Status) bool { return st.Etcd.Mode == "supervise" })
		m.Says("systemctl is-enabled "+m.unit, 1, "disabled")
		m.Says("twok service install agent", 2, "supervises etcd here")
		w.armed() // on a busy machine the restart of etcd can outlast claim-after
		w.same(m.Machine, files+"; "+pid("twok-etcd"), func() { m.Says(install, 0) })
	}
	w.failOver(w.a, w.b)
}

// removeAll gives both etcds back to their units, and removes the services and the package.
func (w *installation) removeAll() {
	for _, m := range w.members() {
		w.armed()
		m.Says("twok service remove agent", 0, "systemctl enable "+m.unit)
		m.Says(fmt.Sprintf("systemctl is-active %s; systemctl is-enabled %[1]s", m.unit), 0)
		w.written()
		m.Says("twok service install agent", 0, "twok-agent.service runs: armed")
	}
	w.armed()
	w.third.Says("apt remove -y twok", 0, "twok-arbiter.service cannot start again")
	w.third.Says("apt install ./twok_*.deb >/dev/null 2>&1; twok service install arbiter", 0,
		"systemctl restart twok-arbiter.service") // the program is a new file, as after an upgrade
	for _, m := range w.members() {
		w.same(m.Machine, pid(m.unit), func() {
			w.same(m.Machine, files, func() {
				m.Says("twok service remove agent --print", 0, m.unit+".d/twok.conf")
			})
			m.Run("twok service remove agent --purge; twok service remove agent; apt purge -y twok")
		})
		if left := m.Run("find /etc /usr/bin /usr/lib/systemd /usr/share/doc -path '*twok*' ! -name twok; " +
			"pgrep twok || true"); left != "" {
			w.Errorf("%s still has %s", m.Name, left)
		}
	}
	w.same(w.third, "grep -ar generation /var/lib/twok-arbiter", func() {
		w.third.Run("twok service remove arbiter --purge; apt purge -y twok")
	})
	w.third.Says("rmdir /etc/twok-arbiter; ! pgrep twok", 0)
	w.written()
	w.audit()
}
