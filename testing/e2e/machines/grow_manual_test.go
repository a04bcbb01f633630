package machines

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"twok/testing/lab"
)

// docs/tasks/new-etcd.md as printed. Only the download is replaced.
func TestGrowFromNothing(t *testing.T) {
	if !alone(t, etcdTools) {
		return
	}
	w := newWorld(t)
	addresses := strings.NewReplacer("192.0.2.1", w.net.Host("a"), "192.0.2.2", w.net.Host("b"))
	printed := func(text string) string {
		return strings.TrimSpace(addresses.Replace(lab.ManualCommands(t, "tasks/new-etcd.md", text)))
	}
	w.third.Run(printed("openssl req"))
	dir := t.TempDir()
	for _, m := range w.members() {
		const release = "etcd-v3.6-linux-amd64"
		for name, file := range map[string]string{
			"etcd": lab.Binary(t, "3.6"), "etcdctl": w.tool(lab.Etcdctl), "etcdutl": w.tool(lab.Etcdutl)} {
			m.Copy("/root/"+release+"/"+name, file, 0o755)
		}
		m.Run("tar -I 'gzip -1' --remove-files -cf " + release + ".tar.gz " + release)
		m.Run(printed("useradd"))
		for _, name := range []string{"ca.crt", "etcd.crt", "etcd.key"} {
			text := []byte(w.third.Run("cat " + w.net.Host(m.Name) + "/" + name))
			m.Put("/root/"+name, text, 0o600)
			w.must(os.WriteFile(filepath.Join(dir, name), text, 0o600))
		}
		m.Run(printed("install -o etcd"))
	}
	cert, key := dir+"/etcd.crt", dir+"/etcd.key"
	w.tls = &lab.TLS{CA: dir + "/ca.crt", Cert: cert, Key: key, AgentCert: cert, AgentKey: key}
	w.a.Run(printed("enable --now"))

	join := w.says(w.a, printed("pair init"), 0, "one member, not protected")
	w.a.Says("cat /etc/twok/agent.env", 0, "TWOK_TAKEOVER=live", "TWOK_CLAIM_AFTER=3s")
	// With the settings that 0.5.0 wrote, the first member keeps them, and the second one waits as long.
	w.a.Run("sed -i '/TAKEOVER/d; s/CLAIM_AFTER=3s/CLAIM_AFTER=5s/' /etc/twok/agent.env; systemctl restart twok-agent")
	w.a.Says("twok service install agent && ! grep TAKEOVER /etc/twok/agent.env && cat /etc/twok/agent.env", 0, "TWOK_CLAIM_AFTER=5s")
	if join != printed("pair join") {
		t.Errorf("the page does not have the command that is printed: %s", join)
	}
	w.startWriter()
	w.undisturbed(func() { w.says(w.b, join, 0, "The pair is protected") })
	w.b.Says("cat /etc/etcd/etcd.env", 0, `ETCD_AUTO_COMPACTION_RETENTION="1h"`)
	w.b.Says("cat /etc/twok/agent.env", 0, "TWOK_TAKEOVER=live", "TWOK_CLAIM_AFTER=5s")
	// The installer finds the other member's value too.
	w.b.Says("mv /etc/twok/agent.env .; . agent.env; twok service install agent --arbiter $TWOK_ARBITER", 0,
		"claim-after is 5s, to match the other member", "claim-after 5s, election timeout")
	w.b.Says("cat /etc/twok/agent.env", 0, "TWOK_CLAIM_AFTER=5s")
	w.a.Eventually("twok status") // b's report follows its agent's restart
	for _, m := range w.members() {
		out := m.Says("twok status", 0)
		if strings.Contains(out, "WARNING") || strings.Contains(out, "failover") {
			t.Errorf("a new pair has a warning or a failover on %s", m.Name)
		}
		m.Says(printed("put hello"), 0, "OK")
	}
	w.failOver(w.b, w.a)
}

// README's path as printed: from a package's etcd to the rehearsal of a failover.
func TestGrowReadme(t *testing.T) {
	if !alone(t, etcdTools) {
		return
	}
	w := newDefaults(t, "3.6")
	printed := func(text string) string {
		return strings.TrimSpace(strings.ReplaceAll(lab.ManualCommands(t, "../README.md", text), "192.0.2.1", w.net.Host("a")))
	}
	join := w.invite(w.a, printed("pair init")+" --yes") // a person answers at the prompt
	if join.command != printed("pair join") {
		t.Errorf("README does not have the command that is printed: %s", join.command)
	}
	proxy := w.accept(w.b, join, "", 0, "The pair is protected", saveTheKey)
	backsUp(w.third, w.a, w.b)
	w.useIssued(w.b)
	w.startWriter()

	listener, err := w.net.Listen("third", w.net.Host("third")+":8099")
	w.must(err)
	hook := lab.NewWebhook(t, listener)
	for _, m := range w.members() {
		m.Says(proxy, 0)
		m.Says(printed("put hello"), 0, "OK")
		m.Says("etcdctl get old", 0, "value")
		m.Says("cat /etc/twok/agent.env", 0, "TWOK_TAKEOVER=live", "TWOK_CLAIM_AFTER=3s")
		// Patroni's way, which is not gRPC.
		m.Says(`curl -sSf 127.0.0.1:7479/v3/kv/range -d '{"key": "b2xk"}'`, 0, "dmFsdWU=")
		if out := m.Says("twok status", 0); strings.Contains(out, "WARNING") != (m == w.b) {
			t.Errorf("only the URLs that b still lacks are worth a warning:\n%s", out)
		}
		m.Run("echo " + hook.URL + " | tee webhook.txt heartbeat.txt")
		m.Says(lab.ManualCommands(t, "tasks/notifications.md", "webhook.txt"), 0, "webhook of the agent accepted",
			"heartbeat URL of the agent accepted")
		hook.Await(t, "test", "")
		if m == w.a {
			w.b.Eventually("twok status | grep 'WARNING at b, notifications'")
		}
	}
	w.isClosedToStrangers(w.a)

	const put = "etcdctl --endpoints 127.0.0.1:7479 put key value"
	for _, m := range w.members() {
		m.Says("twok drain "+m.Name, 0)
		m.Says(put, 0)
		m.Says("twok undrain", 0)
		m.Eventually("twok status")
	}
	if got := hook.Unread(); len(got) > 0 {
		t.Errorf("the member drains have sent %v", got)
	}

	w.a.Says("twok status", 0, "partitions now, a takes over")
	w.partition()
	hook.Await(t, "took-over", "a")
	w.a.Says("twok status", 1)
	w.a.Eventually(put)
	w.a.Says("curl -s 127.0.0.1:7380/metrics | grep ^twok_takeovers", 0, `twok_takeovers_total{way="live"} 1`)
	w.heal()
	hook.Await(t, "protected", "a")
	w.b.Says("twok status", 0)
	w.audit()
}
