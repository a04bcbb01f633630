package machines

import (
	"strings"

	"twok/internal/release"
	"twok/testing/lab"
)

// installURLs gives both agents a webhook at the third site, from a file that only root can read.
func (w *installation) installURLs() *lab.Webhook {
	listener, err := w.net.Listen("third", w.net.Host("third")+":8099")
	w.must(err)
	hook := lab.NewWebhook(w.TB, listener)
	const install = "twok service install agent --notify-url-file url --heartbeat-url-file url"
	for _, m := range w.members() {
		m.Put("/root/url", []byte(hook.URL+"\n"), 0o600)
		out := m.Says(install+" --print && "+install+" && rm url && twok notify test", 0, "accepted")
		if strings.Contains(out+m.Run("cat /etc/twok/agent.env"), lab.WebhookSecret) {
			w.Errorf("the URL is in agent.env, or was printed:\n%s", out)
		}
		m.Says("stat -c '%a %U' /etc/twok/notify-url", 0, "600 "+m.user)
		hook.Await(w.TB, "test", "")
	}
	lab.Until(w.TB, "a heartbeat", func() bool { return hook.Heartbeats.Load() > 0 })
	return hook
}

// journalHasTakeover also checks that the line is still one JSON object.
func (w *installation) journalHasTakeover(m member, unit string) {
	journal := "journalctl --output cat --unit " + unit
	m.Says(journal+` -p warning | grep -a '^{"level":"warn".*}$'`, 0, "this member took over")
	m.Says("! "+journal+` -p warning | grep -a '"level":"info"'`, 0)
	m.Says("! "+journal+" | grep -a -e 'Access denied' -e 'Failed to start' -e "+lab.WebhookSecret, 0)
}

// upgradePackage replaces the binary under a running agent.
func (w *installation) upgradePackage() {
	w.a.Run("dpkg --install ./twok_*.deb")
	for _, m := range w.members() {
		w.statusUntil(m, "An upgraded twok is not running yet at a.")
	}
	w.a.Says("twok service install agent", 0, "systemctl restart twok-agent.service")
	w.statusUntil(w.b, release.Version)
	w.b.Eventually("! twok status | grep 'not running yet'")
}
