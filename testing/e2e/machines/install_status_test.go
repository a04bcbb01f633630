package machines

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"strings"
	"time"

	"twok/testing/lab"
)

// dailyCommands runs twok status and the other commands of an operator, right after README's steps,
// without a flag or a variable.
func (w *installation) dailyCommands() {
	for _, m := range w.members() {
		w.statusUntil(m, "If the network partitions now")
		m.Says("twok status --json", 0, `"agent_source": "health-port"`,
			`"agent_source": "report"`)
		m.Says("twok arbiter show; twok arbiter history; twok arbiter probe --rounds 1", 0,
			"The pair is whole")
		m.Says("twok agent --check", 0, "Nothing keeps this member from being armed")
		m.Says(fmt.Sprintf("! find %q -user root | grep .", m.dataDir), 0)
		m.Says("runuser -u nobody -- twok arbiter show", 2, "sudo")
		if out, _ := m.Try("runuser -u nobody -- twok status"); !strings.Contains(out, "sudo") {
			w.Errorf("a user who cannot read the settings gets no hint about sudo:\n%s", out)
		}
	}
	w.a.Says("twok arbiter init --rebind", 0, "already")
	w.a.Says("twok arbiter claim --accept-data-loss --member a --yes --endpoints "+
		w.url(w.b, "2379"), 2, "needs --arbiter")
	w.a.Says(`. /etc/twok/agent.env; twok arbiter claim --arbiter "$TWOK_ARBITER" `+
		"--accept-data-loss --member a --yes --endpoints "+w.url(w.b, "2379"), 40)
	w.a.Says("twok pause && twok resume", 0)
	w.statusUntil(w.a, "If the network partitions now")
	w.statusUntil(w.b, "If the network partitions now")
	w.b.Says("twok drain b", 0)
	for _, m := range w.members() {
		w.statusUntil(m, "the other member is drained")
	}
	w.b.Says("twok undrain", 0)
	w.armed()
	w.renewArbiter()
}

// statusUntil waits until twok status exits with 0 and says this.
func (w *installation) statusUntil(m member, text string) {
	w.Helper()
	lab.Eventually(w.TB, "twok status at "+m.Name, func(context.Context) error {
		if out, code := m.Try("twok status"); code != 0 || !strings.Contains(out, text) {
			return fmt.Errorf("exit %d, want 0 and %q:\n%s", code, text, out)
		}
		return nil
	})
	m.Says("twok status", 0)
}

// renewArbiter ages the arbiter's certificate and then its CA, and lets the installer renew each.
func (w *installation) renewArbiter() {
	const dir = "/etc/twok-arbiter/"
	read := func(cert, key string) tls.Certificate {
		pair, err := tls.X509KeyPair([]byte(w.third.Run("cat "+dir+cert)),
			[]byte(w.third.Run("cat "+dir+key)))
		w.must(err)
		return pair
	}
	ca := read("ca.pem", "ca-key.pem")
	age := func(file string, c x509.Certificate, left time.Duration) {
		c.NotAfter = time.Now().Add(left)
		der, err := x509.CreateCertificate(rand.Reader, &c, ca.Leaf, c.PublicKey, ca.PrivateKey)
		w.must(err)
		w.third.Put(dir+file, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), 0o644)
	}
	renew := func(texts ...string) {
		w.third.Says("twok service install arbiter", 0, texts...)
		leaf := read("cert.pem", "key.pem").Leaf
		w.must(leaf.VerifyHostname("arbiter.example"))
		if leaf.NotAfter.Before(time.Now().AddDate(19, 0, 0)) {
			w.Errorf("the renewed certificate ends at %v", leaf.NotAfter)
		}
		w.a.Says("twok arbiter show", 0) // with the CA that it has had all the time
	}

	age("cert.pem", *read("cert.pem", "key.pem").Leaf, 10*24*time.Hour)
	w.a.Run("systemctl restart twok-agent") // otherwise it would take up to an hour to notice
	w.statusUntil(w.b, "WARNING at a")      // b may have noticed it too
	w.b.Says("twok status", 0, ", arbiter-certificate: the arbiter: 9 days left")
	w.a.Says("curl -s 127.0.0.1:7380/metrics | grep certificate_expiry", 0, `"the arbiter"`)
	age("cert.pem", *read("cert.pem", "key.pem").Leaf, -time.Hour)
	w.a.Says("twok status", 1, "expired")
	renew("cert.pem")
	age("ca.pem", *ca.Leaf, 10*24*time.Hour)
	renew("The CA was renewed")
	w.armed()
}
