package grow

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"twok/testing/lab"
	"twok/testing/lab/network"
)

// docs/tasks/new-etcd.md as printed. Only the download is replaced.
func TestFromNothing(t *testing.T) {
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
	if join != printed("pair join") {
		t.Errorf("the page does not have the command that is printed: %s", join)
	}
	w.startWriter()
	w.undisturbed(func() { w.says(w.b, join, 0, "The pair is protected") })
	w.b.Says("cat /etc/etcd/etcd.env", 0, `ETCD_AUTO_COMPACTION_RETENTION="1h"`)
	for _, m := range w.members() {
		out := m.Says("twok status", 0)
		if strings.Contains(out, "WARNING") || strings.Contains(out, "failover") {
			t.Errorf("a new pair has a warning or a failover on %s", m.Name)
		}
		m.Says(printed("put hello"), 0, "OK")
	}
	w.failOver(w.b, w.a)
}

// README's first path: from a package's etcd to docs/tasks/rehearse.md, with its notifications.
func TestFromOneEtcdToARehearsal(t *testing.T) {
	w := newDefaults(t, "3.6")
	w.says(w.a, "twok pair init", 1, "--insecure")
	w.says(w.b, w.says(w.a, initAnyway, 0), 0, "The pair is protected")
	w.startWriter()

	listener, err := w.net.Listen("third", w.net.Host("third")+":8099")
	w.must(err)
	hook := lab.NewWebhook(t, listener)
	for _, m := range w.members() {
		m.Says("twok status", 0)
		m.Says("twok service install proxy --listen 127.0.0.1:7479 --servers "+w.url(w.a)+","+w.url(w.b), 0)
		m.Run("echo " + hook.URL + " | tee webhook.txt heartbeat.txt")
		m.Says(lab.ManualCommands(t, "tasks/notifications.md", "webhook.txt"), 0, "accepted")
		hook.Await(t, "test", "")
	}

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
	w.must(w.net.Set(network.Both("a", "b", network.All)...))
	hook.Await(t, "took-over", "a")
	w.a.Says("twok status", 1)
	w.a.Eventually(put)
	w.must(w.net.Set())
	hook.Await(t, "protected", "a")
	w.b.Says("twok status", 0)
	w.audit(w.members()...)
}
