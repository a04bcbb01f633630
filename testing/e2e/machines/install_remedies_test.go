package machines

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"twok/internal/pair/agent"
	"twok/testing/lab"
)

// losses are the rows of "Failure scenarios" in docs/concepts.md. Each step of a cure
// needs words that twok has printed, and each command is taken from them or from a page that they
// name.
var losses = []struct {
	name string
	in   modes
	play func(*operator)
}{
	{"link", signal, func(o *operator) {
		o.partition()
		o.told(o.a, "when the two reach each other")
		o.heal()
	}},
	{"connections of a site", signal, func(o *operator) {
		o.isolate(o.b.Name)
		o.told(o.a, bringBack)
		o.heal()
	}},
	{"site", signal, func(o *operator) {
		o.b.PowerOff()
		o.told(o.a, bringBack)
		o.b.PowerOn()
	}},
	{"planned stop", signal, func(o *operator) {
		o.systemctl(o.b, "stop")
		o.told(o.a, "start it")
		o.systemctl(o.b, "start")
	}},
	{"agent", signal, func(o *operator) {
		o.b.Run("systemctl stop twok-agent")
		o.told(o.a, "its agent keeps no report in etcd, because it is stopped")
		o.b.Run("systemctl start twok-agent")
	}},
	{"disk", signal, func(o *operator) {
		o.destroy(o.a)
		o.replace(o.a, o.b)
	}},
	{"arbiter", signal, func(o *operator) {
		o.third.PowerOff()
		o.told(o.a, repairArbiter)
		o.third.PowerOn()
	}},
	{"arbiter, then a site", signal, func(o *operator) {
		o.third.PowerOff()
		o.b.PowerOff()
		o.told(o.a, repairArbiter)
		o.third.PowerOn()
		o.told(o.a, bringBack)
		o.b.PowerOn()
	}},
	{"site, then the arbiter", signal, func(o *operator) {
		o.b.PowerOff()
		o.told(o.a, bringBack)
		o.third.PowerOff()
		o.b.PowerOn()
		o.told(o.a, repairArbiter)
		o.third.PowerOn()
	}},
	{"both sites", signal, func(o *operator) {
		o.a.PowerOff()
		o.b.PowerOff()
		o.a.PowerOn() // nothing runs that could print a remedy
		o.told(o.a, bringBack)
		o.b.PowerOn()
	}},
	{"site, then the survivor", signal, func(o *operator) {
		o.b.PowerOff()
		o.told(o.a, bringBack)
		o.a.PowerOff()
		o.b.PowerOn()
		o.told(o.b, "check the link|on the machine of a")
		o.a.PowerOn()
	}},
	{"arbiter for good", both, func(o *operator) {
		o.reinstallArbiter("new.example")
		o.join(o.a, "Run the same command on the other member")
		o.join(o.b, "runs: armed")
		o.a.Says(o.pasting("twok service install agent --join"), 0, "nothing had to be changed")
		o.failOver(o.b, o.a)
	}},
	{"route to the arbiter, which is now behind NAT", signal, func(o *operator) {
		o.a.Run("echo " + o.net.Host("third") + " nat.example >>/etc/hosts")
		join := "twok service install agent --join --arbiter https://nat.example:7379/my-pair"
		o.third.Run(regexp.MustCompile("twok service install arbiter --host [^`]*").FindString(o.a.Says(o.pasting(join), 1)))
		o.a.Says(o.pasting(join), 0, "runs: armed")
	}},
	{"record", both, func(o *operator) {
		o.third.Run("systemctl stop twok-arbiter; rm /var/lib/twok-arbiter/v.*; systemctl start twok-arbiter")
		o.a.Says(o.told(o.a, "twok arbiter init --rebind"), 0)
	}},
	{"site, then the arbiter for good", both, func(o *operator) {
		o.isolate(o.b.Name)
		o.told(o.a, bringBack)
		o.reinstallArbiter("arbiter.example")
		o.heal()
		o.join(o.a, "leads alone")
		o.join(o.b)
	}},
	{"the same, and the loser joins first", both, func(o *operator) {
		o.isolate(o.a.Name)
		o.told(o.b, bringBack)
		o.partition()
		o.told(o.a, "stopped-on-loss")
		o.reinstallArbiter("arbiter.example")
		o.join(o.a, "only this agent is moved")
		o.join(o.b, "leads alone")
		o.heal()
	}},
	{"arbiter and a site for good", both, func(o *operator) {
		o.reinstallArbiter("arbiter.example")
		o.destroy(o.a)
		o.join(o.b, "force a claim as twok status describes")
		o.b.Says(lab.Pasting("b", o.told(o.b, "twok arbiter claim [^`]*")), 0, "You confirm", "leads")
		o.replace(o.a, o.b)
	}},
	{"site, then the survivor for good", signal, func(o *operator) {
		o.stopWriter() // so that the survivor has no write of its own, and the audit can be exact
		o.b.PowerOff()
		o.told(o.a, bringBack)
		o.destroy(o.a)
		o.b.PowerOn()
		o.b.Timeout = 6 * time.Minute
		claim := strings.ReplaceAll(o.page(o.b, "force-claim", "--accept-data-loss --member"), "NAME", "b")
		o.b.Says(lab.Pasting("b", claim), 0, "leads")
		o.replace(o.a, o.b)
	}},
	{"both disks", supervise, (*operator).restoreBoth},
}

const (
	bringBack     = "bring the other member back"
	repairArbiter = "check that the arbiter runs"
)

func TestRemedies(t *testing.T) {
	t.Parallel()
	for name, mode := range map[string]modes{"signal": signal, "supervise": supervise} {
		t.Run(name, func(t *testing.T) {
			if !alone(t, installTools) {
				return
			}
			o := &operator{installOn(newInstallation(t, "3.7", withDisks), mode)}
			for _, m := range o.members() {
				m.Run("echo " + o.net.Host("third") + " new.example >>/etc/hosts; sed -i /_PROXY=/d /etc/twok/agent.env")
			}
			for _, loss := range losses {
				play := func(row *testing.T) {
					o.use(row)
					defer o.use(t)
					loss.play(o)
					o.isProtected()
					o.audit()
				}
				if loss.in&mode != 0 && !t.Run(loss.name, play) {
					return
				}
			}
		})
	}
}

// operator knows what is lost, and nothing of twok.
type operator struct{ *pair }

// told waits until twok status prints these words at a member, and returns them.
func (o *operator) told(m member, pattern string) (words string) {
	o.Helper()
	lab.Eventually(o.TB, "twok status at "+m.Name+" says "+pattern, func(context.Context) error {
		out, code := m.Try("twok status")
		words = regexp.MustCompile(pattern).FindString(out)
		if words == "" || code == 0 {
			time.Sleep(500 * time.Millisecond) // each question costs several processes
			return errors.New(out)
		}
		o.Logf("%s$ twok status\n%s", m.Name, out)
		return nil
	})
	return words
}

// page returns a block of commands from a task that twok status names.
func (o *operator) page(m member, task, text string) string {
	o.Helper()
	o.told(m, "docs/tasks/"+task+".md")
	return o.printed(task, text)
}

func (o *operator) join(m member, says ...string) {
	o.Helper()
	m.Says(o.pasting(o.told(m, "twok service install agent --join")), 0, says...)
}

func (o *operator) reinstallArbiter(host string) {
	o.third.Run(`twok service remove arbiter --purge
		rm -rf /var/lib/twok-arbiter /etc/twok-arbiter
		twok service install arbiter --host ` + host)
}

// destroy ends a member without a hand-over, and leaves a machine without data and without an agent.
func (o *operator) destroy(m member) {
	m.Run("cd /etc/systemd/system; rm -rf twok-* *.service.d *.wants /etc/twok")
	m.PowerOff()
	m.PowerOn()
	m.Run(fmt.Sprintf("find %q -mindepth 1 -delete; systemctl enable %s", m.dataDir, m.unit))
}

func (o *operator) replace(m, survivor member) {
	o.Helper()
	flags := "--wait 0 --hold-down 0"
	if o.mode == supervise {
		flags += " -- " + m.command
	}
	own := strings.NewReplacer("/var/lib/etcd", fmt.Sprintf("%q", m.dataDir), "--wait 0", flags)
	steps := own.Replace(o.page(survivor, "replace-machine", "--skip-check --wait 0"))
	m.Says(o.pasting(steps), 0, "The pair accepts writes")
}

// restoreBoth is for supervise mode. Under their own units two empty etcds found a new cluster.
func (o *operator) restoreBoth() {
	o.stopWriter()
	o.a.Run("ctl put last yes; ctl snapshot save /root/snapshot.db")
	o.b.Put("/root/snapshot.db", []byte(o.a.Run("cat snapshot.db")), 0o600)
	o.a.Run("twok pause") // so that neither takes over before its own disk is gone
	for _, m := range o.members() {
		m.Run(fmt.Sprintf("systemctl stop twok-etcd; find %q -mindepth 1 -delete; systemctl start twok-etcd", m.dataDir))
	}
	o.a.Run("twok resume")
	bump := regexp.MustCompile(`\d{10,}`).FindString(o.a.Run(o.page(o.a, "restore", "bump-revision\n")))
	for _, m := range o.members() {
		own := strings.NewReplacer("/var/lib/etcd", fmt.Sprintf("%q", m.dataDir), "--name a", "--name "+m.Name,
			"urls https://a:2380", "urls "+o.url(m, "2380"), "https://a:2380", o.url(o.a, "2380"),
			"https://b:2380", o.url(o.b, "2380"), "BUMP", bump)
		m.Run(fmt.Sprintf("systemctl stop twok-etcd; rm -r %[1]q\n%[2]s\nchown -R %[3]s %[1]q; systemctl start twok-etcd",
			m.dataDir, own.Replace(o.printed("restore", "snapshot restore")), m.user))
	}
	o.until(o.a.Name, "has a leader", func(st agent.Status) bool { return st.Leader != "" })
	o.a.Timeout = 6 * time.Minute
	o.a.Says(lab.Pasting("my-pair", o.printed("restore", "forget")), 0)
}
