package platforms

import (
	"strings"
	"testing"

	"twok/internal/pair/agent"
	"twok/testing/lab/network"
)

// The steps of docker.md for a new arbiter, for a whole pair and for a member that is alone.
func TestComposeWithNewArbiter(t *testing.T) {
	with(t, compose, func(w *world) {
		w.startEtcd()
		w.protected()
		unchecked := strings.Replace(w.installer(), "--join", "--join --skip-check", 1)
		w.a.Says(unchecked, 1, "already has an agent", "docs/docker.md")
		w.a.Run("test ! -e /etc/systemd/system/twok-agent.service")

		w.replaceArbiter(w.a)
		w.protected()
		w.audit()

		w.must(w.net.Set(network.Both("a", "b", network.All)...))
		survivor := w.a
		settled := func(st agent.Status) bool { return isAlone(st) || st.Reason == "stopped-on-loss" }
		if !isAlone(w.a.until("a takeover", settled)) {
			survivor = w.b
		}
		survivor.other.until("has lost", settled)
		survivor.Says(survivor.page("docker compose logs"), 0, `"role":"alone"`)
		w.replaceArbiter(survivor)
		w.must(w.net.Set())
		w.protected()
		w.audit()
	})
}

// replaceArbiter gives the third site a new CA, a new token and no record.
func (w *world) replaceArbiter(first *machine) {
	w.third.Run("twok service remove arbiter --purge --yes; " +
		"rm -rf /etc/twok-arbiter /var/lib/twok-arbiter /var/lib/private/twok-arbiter")
	w.installArbiter()
	copying := first.page("from the new arbiter")
	first.Run(copying)
	first.other.Run(copying)
	first.Says(first.page("--rebind"), 0, "automatically")
}

// Without this refusal, the other process would answer the installer's wait for the new unit.
func TestHealthPortOfAnotherProcess(t *testing.T) {
	with(t, plain, func(w *world) {
		w.startEtcd()
		const servers = " --servers http://127.0.0.1:2379"
		w.a.Run("systemd-run twok proxy --listen 127.0.0.1:1 --health-listen 127.0.0.1:2" + servers)
		w.a.Eventually("curl -sf 127.0.0.1:2/readyz")
		w.a.Says("twok service install proxy --health-listen 127.0.0.1:2"+servers, 1,
			"127.0.0.1:2 is in use")
	})
}
