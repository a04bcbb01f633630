package e2e

import (
	"bytes"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"twok/internal/daemon/check"
	"twok/testing/lab"
)

// installLaterEtcd installs a copy of the site's etcd whose --version prints 13.7 for 3.7. With a
// later version inside too, etcd would not know its own storage schema, and would not start.
func (s switchable) installLaterEtcd() {
	s.Helper()
	program, err := os.ReadFile(s.real)
	s.Must(err)
	// Each string has to keep its length, so the line's end moves to the next one.
	program = bytes.ReplaceAll(program, []byte("etcd Version: %s\n"), []byte("etcd Version: 1%s"))
	program = bytes.ReplaceAll(program, []byte("Git SHA: %s\n"), []byte("\nGitSHA: %s\n"))
	s.Must(os.WriteFile(s.link+".later", program, 0o755))
	s.install(s.link + ".later")
}

// install replaces the site's etcd by a copy of a program, as a package does.
func (s switchable) install(program string) {
	s.Helper()
	content, err := os.ReadFile(program)
	s.Must(err)
	s.Must(os.WriteFile(s.link+".new", content, 0o755))
	s.Must(os.Rename(s.link+".new", s.link))
}

// stopAsItsUnitDoes stops a site, and returns why it has not handed over.
func (p *pair) stopAsItsUnitDoes(name string) string {
	p.Helper()
	s := p.Site(name)
	if s.Mode() == lab.Supervise {
		p.Must(s.Stop())
		said := p.logLines(s.AgentLog, "stopping without a hand-over")
		if len(said) == 0 {
			p.Fatal("the member has handed over")
		}
		return said[len(said)-1]
	}
	s.PauseRestarter()
	_, said := p.maintain(44, "hand-over", "--client-url", s.ClientURL, "--data-dir", s.DataDir)
	p.Must(s.Stop())
	return said
}

// saysUpgradeTwok waits for that remedy from a site's agent, and expects it from twok status too.
func (p *pair) saysUpgradeTwok(name, when string, ok func(lab.Health) bool) {
	p.Helper()
	p.health(name, "upgrade twok, "+when, func(h lab.Health) bool {
		return ok(h) && !h.Armed && strings.Contains(h.Remedy, "upgrade twok")
	})
	agents := strings.NewReplacer("http://", "", "/health", "").
		Replace(p.Site("a").HealthURL + "," + p.Site("b").HealthURL)
	_, out, errs := p.run("status", "--arbiter", p.Arbiter, "--endpoints", p.Site("b").ClientURL,
		"--agents", agents)
	p.Logf("twok status, %s:\n%s%s", when, out, errs)
	if !strings.Contains(out, "upgrade twok") || strings.Contains(out, "restart etcd now") {
		p.Errorf("twok status, %s, does not say to upgrade twok", when)
	}
}

var bothModes = map[string]func(*lab.Config){"supervise": func(*lab.Config) {}, "signal": external}

// etcd is upgraded before twok. The member keeps its vote over a restart, and each remedy says
// what is missing, also after a reboot during which the other member has taken over.
func TestEtcdUpgradedBeforeTwok(t *testing.T) {
	long(t)
	for name, mode := range bothModes {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := prepare(t, "3.7", mode, handsOver,
				func(c *lab.Config) { c.ClaimAfter = 8 * time.Second })
			a := p.Site("a")
			etcd := p.switchable("a", "3.7")
			etcd.install(etcd.real)
			p.Must(p.Start(p.WaitContext()))
			p.WaitForWhole()
			p.Write()

			etcd.installLaterEtcd()
			if said := p.stopAsItsUnitDoes("a"); !strings.Contains(said, "upgrade twok") {
				t.Errorf("the refused hand-over says: %s", said)
			}
			p.Must(a.Start())
			isVoter := func(h lab.Health) bool { return h.Whole && h.Generation == 1 }
			p.saysUpgradeTwok("a", "after a quick restart", isVoter)
			p.WaitForWrite("a write by both voters")

			p.stopAsItsUnitDoes("a")
			p.WaitForWrite("a write by the survivor")
			p.confirmed()
			isOut := func(h lab.Health) bool { return h.Role == "lost" && h.Reason == "preflight" }
			p.Must(a.StartAgent())
			p.saysUpgradeTwok("a", "after a reboot", isOut)
			p.Must(a.StartEtcd())
			p.staysAlone("b")
			p.saysUpgradeTwok("a", "after etcd's start", isOut)

			etcd.install(etcd.real) // stands in for a twok that knows the installed etcd
			p.Must(a.Stop())
			p.Must(a.Start())
			p.wholeAndAudited()
		})
	}
}

// Before the restart, no check advises one.
func TestLaterEtcdIsInstalled(t *testing.T) {
	long(t)
	for name, mode := range bothModes {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := prepare(t, "3.7", mode)
			etcd := p.switchable("a", "3.7")
			etcd.install(etcd.real)
			p.Must(p.Start(p.WaitContext()))
			p.WaitForWhole()
			etcd.installLaterEtcd()
			p.restart("a", "") // a new agent inspects the program at once
			p.shows("a", http.StatusServiceUnavailable, func(st checkStatus) bool {
				return slices.Contains(check.Names(st.Checks, check.Warning), "next-start")
			})
			p.saysUpgradeTwok("a", "before the restart", func(h lab.Health) bool { return h.Whole })
		})
	}
}

// The rule is not about versions: a program that does not accept etcd's flags could not rejoin
// either, however recently it was installed.
func TestNoHandOverToAnEtcdThatWouldNotStart(t *testing.T) {
	long(t)
	for name, mode := range bothModes {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := prepare(t, "3.6", mode, handsOver)
			p.Site("a").EtcdFlags("--experimental-compaction-batch-limit=1000") // gone in 3.7
			etcd := p.switchable("a", "3.6")
			etcd.install(etcd.real)
			p.Must(p.Start(p.WaitContext()))
			p.WaitForWhole()
			p.Write()
			etcd.install(lab.Binary(t, "3.7"))
			if said := p.stopAsItsUnitDoes("a"); !strings.Contains(said, "next-start") {
				t.Errorf("the refused hand-over says: %s", said)
			}
			etcd.install(etcd.real)
			p.Must(p.Site("a").Start())
			if rec := p.wholeAndAudited(); rec.Generation != 1 {
				t.Errorf("generation %d", rec.Generation)
			}
		})
	}
}
