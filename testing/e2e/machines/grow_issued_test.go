package machines

import (
	"crypto/x509"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"twok/internal/authority"
	"twok/testing/lab"
)

// joinCommand is what twok pair init prints for a pair with twok's certificates.
type joinCommand struct{ command, invitation string }

func (w *world) invite(m *lab.Machine, command string, texts ...string) (join joinCommand) {
	w.Helper()
	for line := range strings.Lines(m.Says(lab.Pasting(w.token, command), 0, texts...)) {
		if strings.HasPrefix(line, "twok pair join ") {
			join.command = strings.TrimSpace(line)
		} else if strings.HasPrefix(line, "twok-invitation-") {
			join.invitation = strings.TrimSpace(line)
		}
	}
	if join.invitation == "" || w.Failed() {
		w.Fatal("there is no invitation")
	}
	return join
}

// accept pastes nothing but the invitation, and returns the last line.
func (w *world) accept(m *lab.Machine, join joinCommand, flags string, code int, texts ...string) string {
	w.Helper()
	defer func(token string) { w.token = token }(w.token)
	w.token = join.invitation
	return w.says(m, join.command+" "+flags, code, texts...)
}

// useIssued gives the test's clients a certificate as the manual does.
func (w *world) useIssued(m *lab.Machine) {
	dir := w.TempDir()
	m.Run("rm -rf my-app; " + lab.ManualCommands(w, "security.md", "--client my-app"))
	for _, name := range []string{"ca.crt", "client.crt", "client.key"} {
		w.must(os.WriteFile(filepath.Join(dir, name), []byte(m.Run("cat my-app/"+name)), 0o600))
	}
	cert, key := dir+"/client.crt", dir+"/client.key"
	w.tls = &lab.TLS{CA: dir + "/ca.crt", Cert: cert, Key: key, AgentCert: cert, AgentKey: key}
}

// isClosedToStrangers asks from the arbiter's machine, which also must not have seen a key.
func (w *world) isClosedToStrangers(m *lab.Machine) {
	w.Helper()
	for name, file := range map[string]string{"crt": w.tls.Cert, "key": w.tls.Key} {
		w.third.Copy("/root/client."+name, file, 0o600)
	}
	w.third.Says(fmt.Sprintf(`ask() { curl -sfk -m 5 "$@"; }; with="--cert client.crt --key client.key"
		for url in {http,https}://%[1]s:{2379,2380}; do if ask $url/version; then exit 1; fi; done
		if ask $with https://%[1]s:2380/version; then exit 2; fi
		if grep -r 'PRIVATE KEY' /var/lib/twok-arbiter; then exit 3; fi
		ask $with https://%[1]s:2379/version`, w.net.Host(m.Name)), 0, "etcdserver")
}

// The address that twok had chosen is closed again, and one that a person has written stays.
func TestGrowAnotherAddress(t *testing.T) {
	if !alone(t, etcdTools) {
		return
	}
	w := newDefaults(t, "3.7")
	w.a.Run(`for last in 7 8; do ip address add 10.99.0.$last/32 dev lo; done
		echo 127.0.0.1 a.test >>/etc/hosts`)
	w.invite(w.a, "twok pair init --yes")
	w.a.Run(`sed -i '/^ETCD_LISTEN_CLIENT/s|"$|,https://10.99.0.7:2379"|' /etc/default/etcd`)
	w.invite(w.a, "twok pair init --yes --address 10.99.0.8")
	w.a.Says("grep ^ETCD_LISTEN_CLIENT /etc/default/etcd", 0, `"http://localhost:2379,https://10.99.0.7:2379,https://10.99.0.8:2379"`)
	w.invite(w.a, "twok pair init --yes --address a.test")
	w.a.Says(`etcdctl get old; cd /etc/twok-etcd
		etcdctl --endpoints https://a.test:2379 --cacert client-ca.crt --cert client.crt --key client.key put new key`, 0, "value", "OK")
}

// rhelUnit has the settings of the one in the packages of RHEL and Fedora.
const rhelUnit = `[Service]
Type=notify
WorkingDirectory=/var/lib/etcd/
EnvironmentFile=-/etc/etcd/etcd.conf
User=etcd
ExecStart=/bin/bash -c "GOMAXPROCS=$(nproc) /usr/bin/etcd"
Restart=on-failure
[Install]
WantedBy=multi-user.target
`

// Each machine has RHEL's unit, and Debian's line for its own name.
func newNamed(t *testing.T, line string) *world {
	w := newWorld(t)
	for _, m := range w.members() {
		w.installEtcd(m, line)
		m.Put("/usr/lib/systemd/system/etcd.service", []byte(rhelUnit), 0o644)
		m.Put("/etc/etcd/etcd.conf", []byte(`ETCD_NAME=default
ETCD_DATA_DIR="/var/lib/etcd/default.etcd"
ETCD_LISTEN_CLIENT_URLS="http://localhost:2379"
ETCD_ADVERTISE_CLIENT_URLS="http://localhost:2379"
`), 0o644)
		m.Run(fmt.Sprintf(`printf '%%s\n' '%s a.test' '%s b.test' | sed "s/.* %[3]s.test/127.0.1.1 %[3]s.test/" >>/etc/hosts
			systemctl daemon-reload`, w.net.Host("a"), w.net.Host("b"), m.Name))
	}
	w.a.Run("systemctl start etcd; etcdctl put old value")
	return w
}

// From the first certificate to the last, with a renewal and a new machine in between.
func TestGrowIssuedCertificates(t *testing.T) {
	t.Parallel()
	for _, line := range []string{"3.5", "3.7"} { // TestGrowReadme has 3.6
		t.Run(line, func(t *testing.T) {
			if !alone(t, etcdTools) {
				return
			}
			w := newNamed(t, line)
			w.a.Put("/etc/systemd/system/app.service", []byte("[Unit]\nRequires=etcd.service\n[Service]\nExecStart=sleep 1d\n"), 0o644)
			w.a.Run("systemctl start app; echo http://127.0.0.1:1/hook >webhook.txt")
			const init = "twok pair init --yes --address a.test --notify-url-file webhook.txt"
			w.unchanged(w.a, func() { w.says(w.a, init+" --print", 0, "along with it: app.service") })
			w.a.Run("systemctl stop app; rm /etc/systemd/system/app.service")
			outdated := w.invite(w.a, "twok pair init --yes")
			join := w.invite(w.a, init)
			w.unchanged(w.b, func() {
				w.accept(w.b, joinCommand{join.command, outdated.invitation}, "", 1, "has expired")
				w.accept(w.b, joinCommand{join.command, join.invitation[:99]}, "", 2, "damaged or incomplete")
				w.accept(w.b, join, join.invitation, 2, "must not be in a flag")
				w.accept(w.b, join, "--print", 0, "Issue certificates")
			})
			w.token, join.command = join.invitation, join.command+" --address b.test"
			w.killAt(w.b, join.command, "adding the learner")
			proxy := w.accept(w.b, join, "", 0, "The pair is protected")
			w.unchanged(w.b, func() { w.accept(w.b, join, "", 0, "The pair is protected") })
			w.b.Says("cat /etc/twok/notify-url; etcdctl get /twok/invitation --count-only -w fields", 0, "/hook", `"Count" : 0`)
			w.a.Says("ls /etc/twok-etcd/invitation.json", 2, "No such file")
			for _, m := range w.members() {
				m.Run(proxy + "; twok pair certificate --address " + w.net.Host(m.Name))
			}
			w.useIssued(w.a)
			w.startWriter()
			w.undisturbed(func() { w.renew(w.a) })
			w.failOver(w.b, w.a)

			w.b.Run("systemctl stop etcd twok-agent; rm -r /var/lib/etcd/* /etc/twok /etc/twok-etcd")
			w.a.Eventually("twok status | grep 'accepts writes alone'")
			join = w.invite(w.a, "twok pair init")
			time.Sleep(writeDeadline) // etcd drops the writes that are under way when its leader changes
			w.undisturbed(func() { w.accept(w.b, join, "--yes", 0, "The pair is protected") })
			w.b.Run("twok pair certificate --address " + w.net.Host("b"))
			w.audit()

			w.b.Says("twok pair leave --yes; ! ls /etc/twok-etcd/*ca.key", 0, "has left")
			if out := w.a.Says("twok status", 0, "twok pair remove"); strings.Contains(out, "undrain") {
				t.Errorf("the member has left for good:\n%s", out)
			}
			w.unchanged(w.a, func() { w.a.Says("twok pair remove", 1, "restart etcd without twok's certificates") })
			for range 2 {
				w.a.Says("twok pair remove --yes", 0, "one member again")
			}
			w.a.Says("ls /etc/twok-etcd || grep -e https -e FILE /etc/etcd/etcd.conf", 1)
			w.a.Says("etcdctl get old; etcdctl --endpoints 127.0.0.1:7479 member list", 0, "value", "http://localhost:2380")
			w.third.Says("curl -sk -m 5 "+w.url(w.a), 7)
		})
	}
}

// renew gives a member a certificate that is about to expire, and expects that its agent replaces it.
func (w *world) renew(m *lab.Machine) {
	const dir = "/etc/twok-etcd/"
	file := func(name string) []byte { return []byte(m.Run("cat " + dir + name)) }
	old := authority.KeyPair{Cert: file("client.crt"), Key: file("client.key")}
	hosts, err := old.Hosts()
	w.must(err)
	aged, err := authority.KeyPair{Cert: file("client-ca.crt"), Key: file("client-ca.key")}.Certify(authority.Request{
		Hosts: hosts, Uses: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
		Until: time.Now().Add(time.Hour)})
	w.must(err)
	m.Put("/root/aged.crt", aged.Cert, 0o600)
	m.Put("/root/aged.key", aged.Key, 0o600)
	served := "openssl s_client -connect a.test:2379 </dev/null 2>/dev/null | openssl x509 -checkend 86400"
	m.Run("cat aged.key >" + dir + "client.key; cat aged.crt >" + dir + "client.crt")
	m.Says(served, 1, "will expire")
	m.Run("systemctl restart twok-agent")
	m.Eventually(served + " && twok status")
}

// A member that was restored from the pair's snapshot still has the pair's token.
func TestGrowAfterARestore(t *testing.T) {
	t.Parallel()
	t.Run("new ID", func(t *testing.T) { growAfterARestore(t, " --initial-cluster-token restored") })
	t.Run("same ID", func(t *testing.T) { growAfterARestore(t, "") })
}

func growAfterARestore(t *testing.T, flags string) {
	if !alone(t, etcdTools) {
		return
	}
	w := newDefaults(t, "3.7")
	w.says(w.b, w.says(w.a, initAnyway, 0), 0, "The pair is protected")
	w.a.Run("etcdctl snapshot save /var/tmp/snapshot.db")
	w.a.Copy("/usr/bin/etcdutl", w.tool(lab.Etcdutl), 0o755)
	for _, m := range w.members() { // both machines are new
		m.Run(`twok service remove agent --yes --purge; systemctl stop etcd; rm -r /var/lib/etcd/*
			cp /etc/default/etcd.before-twok /etc/default/etcd`)
	}
	w.a.Run(`etcdutl snapshot restore /var/tmp/snapshot.db --data-dir /var/lib/etcd/default` + flags + `
		chown -R etcd /var/lib/etcd; systemctl start etcd`)
	w.accept(w.b, w.invite(w.a, "twok pair init --yes"), "", 0, "The pair is protected")
	w.useIssued(w.a)
	w.startWriter()
	w.failOver(w.b, w.a)
	w.b.Says("etcdctl get old", 0, "value")
}

// The second machine is a copy of the first one's disk, made after twok pair init.
func TestGrowClone(t *testing.T) {
	if !alone(t, etcdTools) {
		return
	}
	w := newDefaults(t, "3.6")
	w.killAt(w.a, "twok pair init --yes", "systemctl restart etcd") // and the user gives up
	w.a.Eventually("etcdctl get old")
	w.a.Says("twok pair remove --yes; ! ls /etc/twok-etcd", 0, "one member again")
	join := w.invite(w.a, "twok pair init --yes")
	const files = "/etc/default/etcd /etc/twok /etc/twok-etcd /var/lib/etcd /etc/systemd/system"
	w.b.Run("systemctl stop etcd; rm -r /var/lib/etcd/*")
	w.b.Put("/root/clone.tgz", []byte(w.a.Run("tar -czf - "+files+" 2>/dev/null | base64")), 0o600)
	w.b.Run("base64 -d clone.tgz | tar -xzf - -C /; systemctl daemon-reload; systemctl start twok-agent")
	w.accept(w.b, join, "", 1, "if this is a clone of the first, run `systemctl stop twok-agent etcd.service`")
	w.b.Run("systemctl stop twok-agent etcd.service; mv /var/lib/etcd/default/member /root")
	w.accept(w.b, join, "--address "+w.net.Host("b"), 0, "The pair is protected")
}
