package e2e

import (
	"context"
	"crypto/x509"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"twok/internal/pair/lossnote"
	"twok/internal/release"
	"twok/testing/lab"
)

const notifyAfter = 8 * time.Second

// notifying returns a whole pair whose agents have got both URLs by a reload.
func notifying(t *testing.T, minor string, opts ...func(*lab.Config)) (*pair, *lab.Webhook) {
	hook := lab.NewWebhook(t, nil)
	settings, secrets := t.TempDir(), t.TempDir()
	p := prepare(t, minor, append(opts, func(c *lab.Config) {
		c.AgentFlags = append(c.AgentFlags, "--config-dir", settings, "--log-level", "debug",
			"--notify-after", notifyAfter.String(), "--heartbeat-url-interval", "1s",
			"--record-interval", "1s")
	})...)
	p.Must(p.Start(p.WaitContext()))
	p.WaitForWhole()
	p.set(secrets, "url", hook.URL)
	p.set(settings, "notify-url-file", filepath.Join(secrets, "url"))
	p.set(settings, "heartbeat-url-file", filepath.Join(secrets, "url"))
	p.beats(hook)
	return p, hook
}

func (p *pair) beats(hook *lab.Webhook) {
	p.Helper()
	before := hook.Heartbeats.Load()
	lab.Until(p, "heartbeats", func() bool { return hook.Heartbeats.Load() >= before+8 })
}

// silent checks that no notification and no heartbeat comes, for longer than either agent waits.
func (p *pair) silent(hook *lab.Webhook) {
	p.Helper()
	before := hook.Heartbeats.Load()
	p.consistently("silence", 2*notifyAfter, func(context.Context) error {
		if n := hook.Heartbeats.Load() - before; n > 0 || len(hook.Unread()) > 0 {
			return fmt.Errorf("%d heartbeats, and %v", n, hook.Unread())
		}
		return nil
	})
}

func (p *pair) served(site, route string) string {
	p.Helper()
	resp, err := http.Get("http://" + p.healthAddress(site) + route)
	p.Must(err)
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	p.Must(err)
	return string(body)
}

// toldNothingElse also looks for the URL in the logs, traces, post-mortems and etcd's variables.
func (p *pair) toldNothingElse(hook *lab.Webhook) {
	p.Helper()
	p.beats(hook)
	if more := hook.Unread(); len(more) > 0 {
		p.Errorf("more notifications: %v", more)
	}
	for _, site := range lab.Sites {
		found, _ := exec.Command("grep", "-rlF", "--exclude-dir=member", lab.WebhookSecret,
			p.Config.Dir, fmt.Sprintf("/proc/%d/environ", p.etcdPID(site))).Output()
		if len(found) > 0 || strings.Contains(p.served(site, "/health"), lab.WebhookSecret) {
			p.Errorf("the URL is in /health of %s, or in %s", site, found)
		}
		p.Log(strings.Join(p.logLines(p.Site(site).AgentLog, `"member":"`+site+`"`), "\n"))
	}
}

// The webhook is down during the takeover, and the agent is restarted between the messages.
func TestNotifiesOfATakeover(t *testing.T) {
	long(t)
	on(t, "3.7", func(t *testing.T, minor string) {
		p, hook := notifying(t, minor, external)
		restart := func() {
			p.Site("a").StopAgent()
			p.Must(p.Site("a").StartAgent())
		}
		hook.Down.Store(true)
		p.Must(p.Site("b").Kill())
		lab.Until(p, "a failed call", func() bool { return p.logContains("a", "a notification failed") })
		lines := p.logLines(p.Site("a").AgentLog, "took over")
		if len(lines) != 1 || !strings.HasPrefix(lines[0], `{"level":"warn"`) {
			t.Errorf("the log has %q", lines)
		}
		restart()
		hook.Down.Store(false)
		hook.Await(t, "took-over", "a")
		hook.Await(t, "unprotected", "a")
		restart()
		p.silent(hook)
		p.Must(p.Site("b").Start())
		hook.Await(t, "protected", "a")
		restart()
		p.toldNothingElse(hook)
	})
}

func TestNotifiesOfNoPlannedWork(t *testing.T) {
	long(t)
	on(t, "3.6", func(t *testing.T, minor string) {
		p, hook := notifying(t, minor, handsOver)
		p.Must(p.Site("b").Stop())
		p.reason("a", "handed-over")
		p.silent(hook)
		p.Must(p.Site("b").Start())
		p.beats(hook)
		p.maintain(0, "drain", "--endpoints", p.Site("b").ClientURL, "a")
		p.reason("a", "drained")
		p.silent(hook)
		p.maintain(0, "undrain")
		p.toldNothingElse(hook)
		for _, site := range lab.Sites {
			if p.logContains(site, "member took over") || p.logContains(site, "out of the pair") ||
				!p.logContains(site, "left as planned") {
				t.Errorf("the log of %s does not tell planned work from a takeover", site)
			}
		}
	})
}

func TestNotifiesOnceOfLostProtection(t *testing.T) {
	long(t)
	on(t, "3.5", func(t *testing.T, minor string) {
		p, hook := notifying(t, minor, external)
		leader := p.LeaderSite()
		follower := lab.Other(leader)
		p.step("the arbiter is down", func() {
			p.Must(p.KillArbiter())
			hook.Await(p, "unprotected", leader)
			p.silent(hook)
			if out := p.statusSays("a", 1, "Repair the arbiter"); strings.Count(out, "refused") != 1 {
				p.Error("the error is not said once")
			}
			p.Must(p.StartArbiter(p.WaitContext()))
			hook.Await(p, "protected", leader)
			p.beats(hook)
		})
		p.step("the leader's agent is stopped, and finds lost writes", func() {
			dir := p.Site(leader).DataDir
			p.Site(leader).StopAgent()
			hook.Await(p, "unprotected", follower)
			p.Must(lossnote.Write(dir, 7))
			p.Must(p.Site(leader).StartAgent())
			hook.Await(p, "lost-writes", leader)
			p.silent(hook)
			if code, _, errs := p.run("lost-writes", "--acknowledge", "--data-dir", dir); code != 0 {
				p.Fatal(errs)
			}
			hook.Await(p, "protected", leader)
			hook.Await(p, "protected", follower)
		})
		p.toldNothingElse(hook)
	})
}

func TestNotifiesOfExpiry(t *testing.T) {
	long(t)
	p, hook := notifying(t, "3.7", func(c *lab.Config) {
		var err error
		old := func(c *x509.Certificate) { c.NotBefore = time.Now().AddDate(-1, 0, 0) }
		if c.TLS, err = lab.NewCA("pair").TLS(t.TempDir(), old); err != nil {
			t.Fatal(err)
		}
	})
	for _, site := range lab.Sites {
		if n := hook.Await(t, "credential-expires", site); !strings.Contains(n.Text, "--client-cert") {
			t.Errorf("%+v", n)
		}
	}
	if !strings.Contains(p.served("a", "/metrics"), `{certificate="the CA of `) {
		t.Error("etcd's CA has no metric")
	}
	p.toldNothingElse(hook)
}

func TestStatusOfAnUpgradeThatIsNotRunning(t *testing.T) {
	long(t)
	program := filepath.Join(t.TempDir(), "twok")
	install := func() {
		if err := exec.Command("cp", lab.Twok(t), program+".new").Run(); err != nil {
			t.Fatal(err)
		}
		if err := os.Rename(program+".new", program); err != nil {
			t.Fatal(err)
		}
	}
	install()
	p := start(t, "3.7", external, func(c *lab.Config) { c.Twok = program })
	install()
	p.statusSays("a", 0, release.Version, "not running yet at a and b.")
	p.Site("a").StopAgent()
	p.Must(p.Site("a").StartAgent())
	p.statusSays("a", 0, "not running yet at b.")
}

// b loses power, then the survivor, and b returns. The webhook is down until then.
func TestNotifiesOfAnOutage(t *testing.T) {
	long(t)
	p, hook := notifying(t, "3.7")
	p.Must(p.Site("b").Kill())
	hook.Await(t, "took-over", "a")
	hook.Down.Store(true)
	p.statusSays("a", 1, "notifications: messages that were not delivered: 1")
	if metrics := p.served("a", "/metrics"); !strings.Contains(metrics, "twok_notifications_undelivered 1") {
		t.Error("no metric shows the message")
	}
	p.Must(p.Site("a").Kill())
	hook.Down.Store(false)
	p.Must(p.Site("b").Start())
	time.Sleep(time.Minute) // in which a living survivor would confirm
	if n := hook.Await(t, "no-writes", "b"); n.Severity != "critical" || !strings.Contains(n.Text, "no-writes.md") {
		t.Errorf("%+v", n)
	}
	p.Must(p.Site("a").Start())
	hook.Await(t, "writes-resumed", "b")
	hook.Await(t, "protected", "b")
}
