package machines

import (
	"fmt"
	"strings"

	"twok/testing/lab"
)

// These rows of the routine run the manual's blocks as they are printed.

func (p *pair) printed(task, text string) string {
	return lab.ManualCommands(p, "tasks/"+task+".md", text)
}

func (p *pair) isProtected() {
	p.Helper()
	p.armed()
	lab.Until(p.TB, "twok status exits with 0", func() bool {
		_, code := p.a.Try("twok status")
		return code == 0
	})
}

// newMachine takes all of twok and all of etcd's data from a.
func (p *pair) newMachine() {
	const backup = "--backup https://arbiter.example:7379/my-pair"
	m := p.a
	p.systemctl(m, "stop")
	m.Run("twok service remove agent --yes --purge; find " + m.dataDir + " -mindepth 1 -delete")
	m.Says(p.pasting(strings.ReplaceAll(p.printed("replace-machine", "--skip-check --wait 0"), "/var/lib/etcd", m.dataDir)),
		0, "The pair accepts writes", "backups stay off", backup)
	p.install(m, "--hold-down 0 "+backup)
	p.isProtected()
	backsUp(p.third, p.a.Machine, p.b.Machine)
}

func (p *pair) newCredentials() {
	old := strings.TrimSpace(p.third.Run("cat /etc/twok-arbiter/token"))
	p.third.Says(lab.ManualCommands(p, "security.md", "/dev/urandom"), 0)
	for _, m := range p.members() {
		m.Says(p.pasting(lab.ManualCommands(p, "security.md", "agent --join")), 0, "runs: armed")
	}
	p.third.Says(lab.ManualCommands(p, "security.md", "rm /etc/twok-arbiter/token.new"), 0)
	lab.Until(p.TB, "the old token is refused", func() bool {
		_, code := p.a.Try("curl -sfk -H 'Authorization: Bearer " + old + "' https://arbiter.example:7379/my-pair")
		return code == 22
	})
	const served = "echo | openssl s_client -connect 127.0.0.1:7379 2>/dev/null | openssl x509 -noout -serial"
	before := p.third.Run(served)
	p.third.Says(lab.ManualCommands(p, "security.md", "rm /etc/twok-arbiter/cert.pem"), 0)
	lab.Until(p.TB, "the new certificate is served", func() bool { return p.third.Run(served) != before })
	p.isProtected()
	p.failOver(p.a, p.b)
}

// newArbiter destroys the old one first.
func (p *pair) newArbiter() {
	p.third.Run(`twok service remove arbiter --purge
		rm -rf /var/lib/twok-arbiter /etc/twok-arbiter
		twok service install arbiter --host arbiter.example`)
	// The first member needs the other one's Raft note in the new record.
	ends := []string{"runs: not armed yet", "runs: armed"}
	for i, m := range p.members() {
		m.Says(p.pasting(p.printed("move-store", "--join")), 0, ends[i])
	}
	p.isProtected()
	p.failOver(p.b, p.a)
}

func (p *pair) thirdMember() {
	c := member{Machine: p.third, unit: "etcd.service", user: "etcd", dataDir: "/var/lib/etcd/c"}
	printed := func(text string) string { return lab.ManualCommands(p, "leader.md", text) }
	ctl := func(text, placeholder, value string) string {
		return strings.NewReplacer("etcdctl", "ctl", placeholder, value, "\n", "").Replace(printed(text))
	}
	id := strings.Fields(p.a.Eventually(ctl("member add", "https://third.example:2380", p.url(c, "2380"))))[1]
	c.command = "/usr/bin/etcd --name third --initial-cluster-state existing --data-dir " + c.dataDir
	for _, s := range p.etcdSettings(c) {
		if s[0] == "initial-cluster" {
			s[1] += ",third=" + p.url(c, "2380")
		}
		c.command += fmt.Sprintf(" --%s=%s", s[0], s[1])
	}
	p.startEtcd(c, "")
	lab.Until(p.TB, "the third member is promoted", func() bool {
		_, code := p.a.Try(ctl("member promote", "ID", id))
		return code == 0
	})
	p.a.Eventually("ctl endpoint health --cluster")
	for _, m := range append(p.members(), c) {
		m.Says(printed("remove agent"), 0, "twok-leader.service runs: ready")
	}
	p.written()
	lab.Until(p.TB, "the third member is removed", func() bool {
		_, code := p.a.Try(ctl("member remove", "ID", id) + " || ! ctl member list | grep " + id)
		return code == 0
	})
	p.third.Run(printed("remove leader --purge") + "rm -r " + c.dataDir)
	for _, m := range p.members() {
		m.Says(printed("remove leader\n"), 0, "twok-agent.service runs")
	}
	p.failOver(p.a, p.b)
}
