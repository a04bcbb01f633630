package machines

import (
	"strings"
	"testing"

	"twok/internal/pair/agent"
	"twok/testing/lab"
)

// The steps of docker.md for a new arbiter, at the same address for a whole pair, and at another
// address for a member that is alone.
func TestPlatformComposeWithNewArbiter(t *testing.T) {
	with(t, compose, func(w *platform) {
		w.startEtcd()
		w.protected()
		unchecked := strings.Replace(w.installer(), "--join", "--join --skip-check", 1)
		w.a.Says(unchecked, 1, "already has an agent", "docs/docker.md")
		w.a.Run("test ! -e /etc/systemd/system/twok-agent.service")

		w.replaceArbiter(w.a, w.host(lab.ArbiterSite))
		w.protected()
		w.audit()

		w.partition()
		survivor := w.a
		settled := func(st agent.Status) bool { return isAlone(st) || st.Reason == "stopped-on-loss" }
		if !isAlone(w.a.until("a takeover", settled)) {
			survivor = w.b
		}
		survivor.other.until("has lost", settled)
		survivor.Says(survivor.page("docker compose logs"), 0, `"role":"alone"`)
		w.replaceArbiter(survivor, w.ip(lab.ArbiterSite))
		w.heal()
		w.protected()
		w.audit()
	})
}

// replaceArbiter gives the third site a new CA, a new token and no record.
func (w *platform) replaceArbiter(first *machine, host string) {
	w.third.Run("twok service remove arbiter --purge --yes; " +
		"rm -rf /etc/twok-arbiter /var/lib/twok-arbiter /var/lib/private/twok-arbiter")
	w.installArbiter(host)
	// Compose restarts the container only if that changes the setting.
	move := first.page("from the new arbiter") +
		"sed -i 's|^TWOK_ARBITER=.*|TWOK_ARBITER=" + w.access.url + "|' .env; docker compose up --detach"
	first.Run(move)
	waits := func(st agent.Status) bool { return st.Reason == "start-waits" }
	if host == w.ip(lab.ArbiterSite) {
		first.until("waits for a record", waits)
		first.Says(first.page("allow-start"), 0)
		first.until("leads alone", isAlone)
	}
	first.Says(first.page("--rebind"), 0, "automatically")
	if isAlone(first.until("has a leader", func(st agent.Status) bool { return st.Phase().HasLeader() })) {
		first.until("has read the record", func(st agent.Status) bool { return st.Reason == "alone" })
	}
	first.other.Run(move)
}

// Without this refusal, the other process would answer the installer's wait for the new unit.
func TestPlatformHealthPortOfAnotherProcess(t *testing.T) {
	with(t, plain, func(w *platform) {
		w.startEtcd()
		const servers = " --servers http://127.0.0.1:2379"
		w.a.Run("systemd-run twok proxy --listen 127.0.0.1:7001 --health-listen 127.0.0.1:7002" + servers)
		w.a.Eventually("curl -sf 127.0.0.1:7002/readyz")
		const install = "twok service install proxy" + servers + " --health-listen "
		w.a.Says(install+"127.0.0.1:7002 --skip-check", 1, "127.0.0.1:7002 is in use")
		w.a.Says(install+"127.0.0.1:7003", 0)
		w.a.Says(install+":7003", 0) // the service's own port
		w.a.Says(install+"127.0.0.1:7002", 1, "127.0.0.1:7002 is in use")
	})
}
