package machines

import (
	"context"
	"crypto/x509"
	"fmt"
	"slices"
	"strings"
	"testing"

	"twok/internal/daemon/check"
	"twok/internal/pair/agent"
	"twok/testing/lab"
)

// barredBy restarts the agent, which then makes all its checks, and waits until one disarms it.
func (m *machine) barredBy(name string) {
	m.Helper()
	m.Run("systemctl restart twok-agent")
	m.until("is barred by "+name, func(st agent.Status) bool {
		return !st.Armed && slices.Contains(check.Names(st.Checks, check.Refused), name)
	})
}

// The agent reads the settings of etcd's next start from within its sandbox.
func TestPlatformUnsafeEnvironmentFile(t *testing.T) {
	with(t, debian, func(w *platform) {
		w.startEtcd()
		w.a.Run("chmod 600 /etc/default/etcd")
		w.a.refusesOnce(w.installer(), "/etc/default/etcd")
		w.a.Says(strings.Replace(w.installer(), "--join", "--join --run-as root", 1), 0)
		w.install()    // a stays root
		for range 10 { // which of the advertised URLs answers first is a matter of chance
			w.a.Run("twok agent --check")
		}
		w.b.Run("echo ETCD_FORCE_NEW_CLUSTER=true >>/etc/default/etcd")
		w.b.barredBy("etcd-flags")
		out, code := w.b.Try("twok status")
		if code == 0 || !strings.Contains(out, "force-new-cluster") || !strings.Contains(out, "do not restart etcd") {
			w.Errorf("twok status exits with %d:\n%s", code, out)
		}
	})
}

// An agent does not stop an etcd that would stay down, so the pair writes again after a partition.
func TestPlatformContainerLosesItsRestartPolicy(t *testing.T) {
	with(t, milvus, func(w *platform) {
		w.startEtcd()
		w.a.refusesOnce(strings.Replace(w.installer(), "--join", "--join --run-as nobody", 1), "--run-as root")
		w.install()
		for _, m := range w.members() {
			m.Run("docker update --restart no etcd")
			m.barredBy("etcd-restart")
		}
		w.partition()
		w.a.Run("sleep 15") // five times claim-after
		w.heal()
		w.audit()
	})
}

// What cannot be taken from etcd gets a message that names the setting to give.
func TestPlatformNamesTheSetting(t *testing.T) {
	with(t, plain, func(w *platform) {
		a := w.a
		says := func(want int, words ...string) {
			w.Helper()
			a.retry("the check says "+words[0], func(context.Context) error {
				out, code := a.Try(w.ownAgent() + " --check")
				for _, word := range words {
					if code != want || !strings.Contains(strings.Join(strings.Fields(out), " "), word) {
						return fmt.Errorf("exit %d, want %d and %q:\n%s", code, want, word, out)
					}
				}
				return nil
			})
		}
		says(1, "no etcd runs", "--data-dir")

		cert, key := lab.NewCA("server", func(c *x509.Certificate) {
			c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}
		}).PEM()
		a.write("/var/lib/etcd/server.crt", string(cert))
		a.write("/var/lib/etcd/server.key", string(key))
		a.start("first", `etcd --cert-file server.crt --key-file server.key --trusted-ca-file server.crt \
			--listen-client-urls https://127.0.0.1:2379 --advertise-client-urls https://127.0.0.1:2379`)
		says(1, "REFUSED settings", "lacks clientAuth", "set --client-cert and --client-key")

		// k3s has etcd inside its own process. A copy of etcd under its name stands for it.
		a.Run("cp /usr/local/bin/etcd /usr/local/bin/k3s")
		a.start("second", `k3s --name two --listen-peer-urls http://127.0.0.1:2 \
			--listen-client-urls http://127.0.0.1:1 --advertise-client-urls http://127.0.0.1:1`)
		says(2, "more than one etcd", "/default.etcd", "/two.etcd", "set --data-dir")
		a.kill("first")
		says(1, "k3s is not supported")
	})
}
