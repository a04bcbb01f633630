package machines

import (
	"fmt"
	"slices"
	"strings"

	"twok/internal/pair/agent"
	"twok/testing/lab"
)

// The rows of the table in routine_test.go. The unit of a has Type=notify, and that of b has not.

func (p *pair) restart() {
	rounds := []member{p.a, p.b}
	if everything {
		rounds = append(rounds, slices.Repeat([]member{p.a}, 7)...)
	}
	for _, m := range rounds {
		p.handsOver(true, func() {
			p.systemctl(m, "restart")
			if m.unit == p.a.unit {
				m.Says("ctl put after-restart yes", 0)
			}
			p.armed()
		})
		p.plainEnvironment(m)
	}
	p.a.Says("twok agent --check", 0)
	lab.Until(p.TB, "twok status exits with 0", func() bool {
		out, code := p.a.Try("twok status")
		return code == 0 && !strings.Contains(out, "REFUSED")
	})
}

// client is a unit that releases a key when it stops, as Patroni does. That takes it a second.
const client = `[Unit]
%s=etcd.service
After=etcd.service
[Service]
ExecStart=/usr/bin/sleep infinity
ExecStop=/usr/bin/sleep 1
ExecStop=/usr/local/bin/ctl --endpoints https://127.0.0.1:%d put released yes
[Install]
WantedBy=multi-user.target
`

// reboot has a client of the proxy, which knows nothing of twok's units.
func (p *pair) reboot() {
	m := p.a
	install := "cd /etc/pki/etcd; twok service install proxy --cert etcd.crt --key etcd.key " +
		"--ca ca.crt --servers " + p.url(p.a, "2379") + "," + p.url(p.b, "2379")
	m.Says(install, 1, "permission denied", "--run-as", "even as root") // root has no capabilities there
	m.Run(install + " --run-as etcd")
	m.Put("/etc/systemd/system/client.service", fmt.Appendf(nil, client, "Wants", 7445), 0o644)
	m.Run("ctl del released; systemctl enable --now client")
	p.handsOver(true, func() {
		m.Reboot("if pgrep -x 'etcd|twok'; then exit 1; fi")
		p.armed()
	})
	m.Says("ctl get released; systemctl is-active client twok-proxy", 0, "released\nyes\n")
	m.Run("systemctl disable --now client\n" + lab.ManualCommands(p, "install.md", "remove proxy"))
	m.Says("ctl get released; systemctl is-active twok-proxy", 3, "released\nyes\n", "inactive")
}

// repairOffline runs a tool as etcd's user, whose processes the agent may signal, and as root.
func (p *pair) repairOffline() {
	defrag := fmt.Sprintf("timeout 60 etcdutl defrag --data-dir %q", p.a.dataDir)
	p.a.Says("systemctl stop etcd && runuser -u etcd -- "+defrag, 0)
	p.a.Says("sleep 3; "+defrag+"; chown -R etcd "+p.a.dataDir, 0)
	p.until(p.b.Name, "stays alone", func(st agent.Status) bool { return st.Reason == "handed-over" })
	p.systemctl(p.a, "start")
}

// move gives a, whose etcd is stopped, the other one of its two addresses.
func (p *pair) move() {
	from, to := p.host(p.a), p.secondHost(p.a)
	if from == to {
		to = p.net.Host(p.a.Name)
	}
	p.moved[p.a.Name] = to
	p.a.Run(fmt.Sprintf(`gateway=$(ip route show default | cut -d ' ' -f 3)
		ip address del %[1]s/24 dev eth0
		ip address add %[2]s/24 dev eth0
		ip route add default via $gateway
		sed -i 's/%[1]s/%[2]s/g' /etc/default/etcd`, from, to))
}

// listed waits until the member list has a under its present address.
func (p *pair) listed() {
	p.armed()
	lab.Until(p.TB, "the member list has the new peer URL", func() bool {
		return strings.Contains(p.b.Run("ctl member list"), ", a, "+p.url(p.a, "2380")+", ")
	})
}

// newAddress moves a member that is out. Then the other one has to find it.
func (p *pair) newAddress() {
	p.systemctl(p.a, "stop")
	p.move()
	p.systemctl(p.a, "start")
	p.listed()
	p.handsOver(true, func() {
		p.systemctl(p.b, "restart")
		p.armed()
	})
}

// survivorMoves moves the member that is alone. The other one has only the record to find it by.
func (p *pair) survivorMoves() {
	p.systemctl(p.b, "stop")
	p.until(p.a.Name, "is alone", isAlone)
	p.systemctl(p.a, "stop")
	p.move()
	p.systemctl(p.a, "start")
	p.systemctl(p.b, "start")
	p.listed()
}

// stopDuringRejoin stops a member whose start still waits, because the other one is out of reach.
func (p *pair) stopDuringRejoin() {
	p.systemctl(p.a, "stop")
	p.systemctl(p.b, "stop")
	p.a.Run("systemctl start --no-block etcd; sleep 2")
	p.systemctl(p.a, "stop")
	p.a.Says("pgrep -x etcd", 1)
	p.systemctl(p.b, "start")
	p.systemctl(p.a, "start")
}

// newPath moves the data directory and back. The agent's sandbox has to be updated, as the manual says.
func (p *pair) newPath() {
	for _, move := range [][2]string{{p.a.dataDir, "/srv/moved"}, {"/srv/moved", p.a.dataDir}} {
		p.systemctl(p.a, "stop")
		p.a.Run(fmt.Sprintf("mv %[1]s %[2]s; echo ETCD_DATA_DIR=%[2]s >>/etc/default/etcd", move[0], move[1]))
		p.install(p.a, "--data-dir "+move[1]+" --skip-check --wait 0")
		p.systemctl(p.a, "start")
		p.armed()
	}
}

func (p *pair) newDisk() {
	p.systemctl(p.b, "stop")
	p.b.Run(fmt.Sprintf("mv %[1]q /srv/old; install -d -m 700 -o %s %[1]q", p.b.dataDir, p.b.user))
	p.systemctl(p.b, "start")
	p.armed()
	p.b.Run("rm -r /srv/old")
}

// newDiskWithoutAgent lets etcd begin the old cluster again. Its --initial-cluster has the address
// that a has left, so no member tells it that it is out.
func (p *pair) newDiskWithoutAgent() {
	if p.host(p.a) == p.net.Host(p.a.Name) {
		p.newAddress()
	}
	p.systemctl(p.b, "stop")
	p.b.Run(fmt.Sprintf("systemctl stop twok-agent; find %q -mindepth 1 -delete", p.b.dataDir))
	p.systemctl(p.b, "start")
	lab.Until(p.TB, "etcd holds an election", func() bool {
		_, code := p.b.Try("journalctl _PID=$(pgrep -x etcd) | grep -a 'starting a new election'")
		return code == 0
	})
	p.b.Run("systemctl start twok-agent")
	p.armed()
	p.newAddress() // back to the only address of a that the writer has
}

func (p *pair) restartWithoutAgent() {
	p.a.Run("systemctl stop twok-agent")
	p.handsOver(false, func() { p.systemctl(p.a, "restart") })
	p.a.Says("journalctl -u etcd | grep -a 'not handed over'", 0, "could not rejoin")
	p.a.Run("systemctl start twok-agent")
}

// restartWithoutHandOver also stays down for longer than claim-after, so that the other member claims.
func (p *pair) restartWithoutHandOver() {
	p.install(p.a, "--on-stop stop")
	p.armed()
	p.handsOver(false, func() {
		p.systemctl(p.a, "stop")
		p.until(p.b.Name, "takes over", isAlone)
		p.systemctl(p.a, "start")
		p.armed()
	})
	p.install(p.a, "--on-stop hand-over")
}

// turnOff needs a pause, because a member in mode off would not rejoin after its hand-over.
func (p *pair) turnOff() {
	p.handsOver(false, func() {
		p.a.Says("twok service install agent --mode off -- "+p.a.command, 1, "twok pause")
		p.a.Run("twok pause --for 10m --reason test")
		p.install(p.a, "--mode off --skip-check")
		p.written()
		p.a.Run("twok resume")
		p.install(p.a, "--mode enforce")
	})
}

// requiringClient is named by the check in signal mode. In supervise mode a takeover leaves it alone.
func (p *pair) requiringClient() {
	m := p.a
	m.Put("/etc/systemd/system/client.service", fmt.Appendf(nil, client, "Requires", 2379), 0o644)
	m.Run("systemctl daemon-reload; systemctl start client")
	if p.mode == supervise {
		p.same(m.Machine, pid("client"), func() { p.failOver(p.a, p.b) })
	} else if out := p.install(m, ""); !strings.Contains(out, "WARNING  dependents\n  seen:  client.service") {
		p.Error("the check does not name the client's unit")
	}
	m.Run("systemctl stop client; rm /etc/systemd/system/client.service; systemctl daemon-reload")
}

// liveUnderSlowManager has systemd behave as Talos does: it starts etcd again only after 5 s, and
// stops what depends on etcd when that exits. The survivor's etcd and its client keep running.
func (p *pair) liveUnderSlowManager() {
	m := p.a
	const slow = "/etc/systemd/system/etcd.service.d/zz-slow.conf"
	m.Put(slow, []byte("[Service]\nRestartSec=5\n"), 0o644)
	m.Put("/etc/systemd/system/client.service", fmt.Appendf(nil, client, "BindsTo", 2379), 0o644)
	m.Run("systemctl daemon-reload; systemctl start client")
	p.install(m, "--takeover restart")
	m.Says("twok agent --check", 0, "slow here: systemd first stops", "set --takeover live")
	p.same(m.Machine, pid("client")+"; "+pid("etcd"), func() {
		p.install(m, "--takeover live")
		p.failOver(p.a, p.b)
	})
	p.b.Says("twok status", 0, "The takeover by a in generation", "live")
	m.Run("systemctl stop client; rm /etc/systemd/system/client.service " + slow + "; systemctl daemon-reload")
}

// restartWhenFull raises NOSPACE by a small quota, and then gives etcd its usual one again.
func (p *pair) restartWhenFull() {
	p.a.Run("echo ETCD_QUOTA_BACKEND_BYTES=1000000 >>/etc/default/etcd")
	p.a.Run("systemctl restart etcd")
	lab.Until(p.TB, "the alarm", func() bool {
		out, _ := p.a.Try("ctl put full yes; ctl alarm list")
		return strings.Contains(out, "NOSPACE") || strings.Contains(out, "space exceeded")
	})
	p.until(p.a.Name, "votes", func(st agent.Status) bool { return st.Role == "following" || st.Role == "leading" })
	p.a.Run("sed -i /QUOTA/d /etc/default/etcd")
	// The history cannot show this. If the alarm has come before the pair token, b is still the
	// record's survivor, and its next claim continues the entry of the first hand-over.
	const handOvers = `journalctl --output cat --identifier twok |
		grep -cE '(^|"msg":")handed over: the other member leads alone'`
	p.same(p.a.Machine, handOvers, func() { p.systemctl(p.a, "restart") })
	if log := p.a.Run("journalctl --output cat -u etcd -u twok-etcd"); strings.Contains(log, "did not begin in time") {
		p.Error("the stop has waited for a hand-over that cannot be made")
	}
	lab.Until(p.TB, "the alarm ends", func() bool {
		_, code := p.b.Try("ctl alarm disarm && ctl put full no")
		return code == 0
	})
}

// replaceByHand follows etcd's own guide after a stop that has handed over.
func (p *pair) replaceByHand() {
	p.a.Run("systemctl stop etcd twok-agent; rm -r " + p.a.dataDir + "/*; " +
		"echo ETCD_INITIAL_CLUSTER_STATE=existing >>/etc/default/etcd")
	p.until(p.b.Name, "is alone", func(st agent.Status) bool { return st.Reason == "handed-over" })
	p.written()
	p.b.Run("ctl member add a --learner --peer-urls " + p.url(p.a, "2380"))
	p.systemctl(p.a, "start")
	lab.Until(p.TB, "the promotion", func() bool {
		_, code := p.b.Try("ctl member promote $(ctl member list | grep 'true$' | cut -d , -f 1)")
		return code == 0
	})
	p.a.Run("systemctl start twok-agent")
}

// installLeader prepares for a third member. The service has to find etcd's user, URLs and
// certificates from within its sandbox.
func (p *pair) installLeader() {
	m := p.b.Machine
	m.Says("twok service install leader", 1, "responds as the member b", "2 of 2 members vote")
	m.Run("twok service install leader --skip-check --wait 0")
	m.Eventually(`health=$(curl -s http://127.0.0.1:7381/health | tr -d ' \n'); echo "$health"
		[[ $health = *'"too-few-voters"'*'"problems":[]'* ]]`)
	m.Run("twok service remove leader --purge")
}

func (p *pair) replaceEtcd(m member, minor string) {
	m.Put("/usr/bin/etcd.new", p.read(lab.Binary(p.TB, minor)), 0o755)
	m.Run("mv /usr/bin/etcd.new /usr/bin/etcd")
	p.systemctl(m, "restart")
	p.until(m.Name, "runs "+minor, func(st agent.Status) bool { return st.Etcd.Version == minor })
	p.armed()
}

// upgradeEtcd reboots the older member halfway. It could not rejoin, so it must not hand over.
func (p *pair) upgradeEtcd() {
	p.handsOver(true, func() { p.replaceEtcd(p.a, "3.7") })
	p.handsOver(false, func() { p.b.Reboot("") })
	p.written()
	p.replaceEtcd(p.b, "3.7")
}

func (p *pair) downgradeEtcd() {
	lab.Until(p.TB, "the downgrade is enabled", func() bool {
		_, code := p.a.Try("ctl downgrade enable 3.6")
		return code == 0
	})
	for _, m := range p.members() {
		lab.Until(p.TB, "the data have the format of 3.6", func() bool {
			return strings.Contains(m.Run("ctl endpoint status -w json"), `"storageVersion":"3.6`)
		})
	}
	p.replaceEtcd(p.a, "3.6")
	p.replaceEtcd(p.b, "3.6")
}

// downgradeTwok follows the manual to the last release and back.
func (p *pair) downgradeTwok() {
	deb, err := lab.ReleasedPackage(p.Context(), lastRelease)
	p.must(err)
	p.b.Put("/root/released.deb", p.read(deb), 0o644)
	for _, file := range []string{"released.deb", "twok_*.deb"} {
		p.b.Run("dpkg -i " + file)
		p.install(p.b, "")
		p.armed()
		p.systemctl(p.b, "restart")
		p.armed()
		p.plainEnvironment(p.b)
	}
}

// removal ends with a restart of each etcd under its own unit, as it was.
func (p *pair) removal() {
	p.a.Put("/etc/systemd/system/client.service", fmt.Appendf(nil, client, "Requires", 2379), 0o644)
	p.a.Run("systemctl daemon-reload; systemctl start client")
	for _, m := range p.members() {
		p.until(m.Name, "is at rest", func(st agent.Status) bool { return st.Whole })
		m.Says("twok service remove agent --purge", 0)
		p.written()
	}
	p.a.Says("systemctl is-active client && systemctl stop client", 0)
	p.removed = true
	for _, m := range p.members() {
		m.Says("dpkg --purge twok; ls /etc/systemd/system | grep -c 'twok\\|service.d' || true", 0, "\n0\n")
		p.systemctl(m, "restart")
		p.written()
		p.plainEnvironment(m)
	}
}
