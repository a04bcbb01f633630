package machines

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"twok/internal/pair/agent"
	"twok/testing/lab"
)

// live takes a set-up through its life, under a load whose writes are audited after each step.
func (w *platform) live() {
	step := func(name string, do func()) {
		w.step(name)
		do()
		w.audit()
	}
	step("etcd starts", w.startEtcd)
	step("installation", w.install)
	if w.usesV2 {
		step("the proxy", w.installProxy)
	}
	step("reboot", func() { w.handOver(w.a, w.a.ShutDown, w.a.PowerOn) })
	if w.runner == "compose" {
		docker := func(verb string) func() {
			return func() { w.b.Run("docker " + verb + " etcd-etcd-1") }
		}
		step("docker stop", func() { w.handOver(w.b, docker("stop"), docker("start")) })
	}
	var survivor *machine
	step("partition", func() { survivor = w.failOver() })
	step("power loss", func() { w.losePower(survivor) })
	if w.usesV2 {
		step("removal of the proxy", w.removeProxy)
	}
	step("removal", w.remove)
}

func (w *platform) startEtcd() {
	for _, m := range w.members() {
		switch w.runner {
		case "container":
			m.runContainer()
		case "compose":
			m.runCompose()
		default:
			m.Run("systemctl enable --now --no-block etcd")
		}
	}
	if w.hasPassword() || w.login == "certificate" {
		w.enableAuthentication()
	}
	w.startWriter()
}

func (w *platform) enableAuthentication() {
	w.a.etcd("add the user root", func(ctx context.Context, c *clientv3.Client) error {
		_, err := c.UserAdd(ctx, "root", password)
		if err == nil || errors.Is(err, rpctypes.ErrUserAlreadyExist) {
			_, err = c.UserGrantRole(ctx, "root", "root")
		}
		return err
	})
	w.a.etcd("enable authentication", func(_ context.Context, c *clientv3.Client) error {
		_, err := c.AuthEnable(lab.Context(w.TB)) // a second try would need the login
		return err
	})
	if w.hasPassword() {
		w.account = lab.Login{User: "root", Password: password}
	}
}

func (w *platform) startWriter() {
	w.rig.startWriter(lab.WriterConfig{Clients: 2, Pause: 200 * time.Millisecond}, "a", "b")
}

// agentSettings are all that the agents are given, besides the store.
func (w *platform) agentSettings() []setting {
	text := ""
	if w.hasPassword() {
		text = "user=root password-file=/etc/etcd/etcd.pass"
	}
	if w.login == "certificate" {
		text = "client-cert=/etc/etcd/root.crt client-key=/etc/etcd/root.key"
	}
	if w.takeover == "restart" { // the installer and the compose file choose live
		text += " takeover=restart"
	}
	return parseSettings(text)
}

// installer is README's step 3, or the command for another store.
func (w *platform) installer() string {
	command := "twok service install agent " + quoted(asFlags(w.agentSettings()))
	if w.access.joinToken != "" {
		return lab.Pasting(w.access.joinToken, command+" --join")
	}
	return fmt.Sprintf("env %s %s --arbiter %q", quoted(w.access.variables), command, w.access.url)
}

func (w *platform) install() {
	for _, m := range w.members() {
		if w.docker != "" { // it has no restart policy
			m.refusesOnce(w.installer(), "docker update --restart always etcd")
			m.Run(lab.ManualCommands(m.w, "docker.md", "docker update"))
		}
		if w.runner != "compose" {
			m.Says(w.installer(), 0)
		}
	}
	w.protected()
	if w.runner == "supervise" {
		for _, m := range w.members() {
			m.Says("twok service install agent -- "+quoted(m.command), 0)
			w.protected()
		}
	}
	w.a.Says(w.twok("agent --check"), 0, strings.Fields(w.a.expand(w.taken))...)
}

// refusesOnce expects that the installer names one cause, and nothing that follows from it.
func (m *machine) refusesOnce(command, remedy string) {
	m.Helper()
	out := strings.Join(strings.Fields(m.Says(command, 1, "nothing was installed")), " ")
	if strings.Count(out, "REFUSED") != 1 || !strings.Contains(out, remedy) {
		m.Errorf("want one refusal, with the remedy %q", remedy)
	}
}

func (w *platform) twok(arguments string) string {
	if w.runner == "compose" {
		return strings.Replace(w.a.page("twok status"), "status", arguments, 1)
	}
	return "twok " + arguments
}

func (w *platform) protected() {
	w.Helper()
	w.armed()
	for _, m := range w.members() {
		if out := m.Eventually(w.twok("status")); strings.Contains(out, "REFUSED") {
			w.Errorf("twok status exits with 0 at %s, and says:\n%s", m.Name, out)
		}
	}
}

func (w *platform) handOver(m *machine, stop, start func()) {
	stop()
	if st := m.other.until("is alone", isAlone); (st.Reason == "handed-over") == w.ownsEtcd {
		w.Errorf("after the stop of %s, the other member says %s", m.Name, st.Reason)
	}
	w.written()
	start()
	w.rejoins(m)
}

func (w *platform) failOver() (survivor *machine) {
	const pid = "pgrep -x etcd"
	before := map[*machine]string{w.a: w.a.Run(pid), w.b: w.b.Run(pid)}
	w.partition()
	survivor = w.a
	// A loser that first reads a confirmed claim is fenced at once.
	isDecided := func(st agent.Status) bool { return isAlone(st) || st.Role == "lost" || st.Role == "fenced" }
	if !isAlone(w.a.until("a takeover", isDecided)) {
		survivor = w.b
	}
	w.written()
	if keptRunning := survivor.Run(pid) == before[survivor]; keptRunning != (w.takeover != "restart") {
		w.Errorf("the survivor's etcd has kept running: %t", keptRunning)
	}
	w.heal()
	w.rejoins(survivor.other)
	return survivor
}

func (w *platform) losePower(m *machine) {
	w.partition() // or its kernel would still answer
	m.PowerOff()
	m.other.until("takes over", isAlone)
	w.written()
	w.heal()
	m.PowerOn()
	w.rejoins(m)
}

func (w *platform) rejoins(m *machine) {
	w.Helper()
	if w.promotes {
		m.other.promote(0)
	}
	w.protected()
}

// remove ends with a reboot, after which etcd has to start without twok.
func (w *platform) remove() {
	if w.runner == "compose" {
		w.a.Says(w.a.page("twok pause"), 0)
	}
	for _, m := range w.members() {
		if w.runner == "compose" {
			m.Says(m.page("/entrypoint:/d"), 0)
		} else {
			m.until("is at rest", func(st agent.Status) bool { return st.Whole })
			m.Says("twok service remove agent --purge", 0)
		}
		w.written()
	}
	for _, m := range w.members() {
		m.Says("dpkg --purge twok; pgrep -x twok", 1)
	}
	w.a.ShutDown()
	w.a.PowerOn()
}

// written waits for a write that begins after the call.
func (w *platform) written() {
	w.Helper()
	w.rig.written()
	if w.usesV2 {
		w.writeV2()
	}
}

func (w *platform) audit() {
	w.Helper()
	w.written()
	w.rig.audit()
	if w.usesV2 {
		w.auditV2()
	}
}

// promote promotes the learner with this ID, or any, unless somebody else has done so.
func (m *machine) promote(id uint64) {
	m.Helper()
	m.etcd("promote", func(ctx context.Context, c *clientv3.Client) error {
		list, err := c.MemberList(ctx)
		if err != nil {
			return err
		}
		for _, x := range list.Members {
			if x.ID == list.Header.MemberId || id != 0 && x.ID != id {
				continue
			}
			if x.IsLearner {
				_, err = c.MemberPromote(ctx, x.ID)
			}
			return err
		}
		return fmt.Errorf("%x is no member of %v", id, list.Members)
	})
}
