package machines

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"twok/testing/lab"
)

// setups have TLS for their clients, and etcd's default peer URL. Each is written in another way,
// and @ stands for the client URL.
var setups = []struct{ line, both, first string }{
	{line: "3.5", first: `cat >>/etc/default/etcd <<END
ETCD_LISTEN_CLIENT_URLS=https://0.0.0.0:2379
ETCD_ADVERTISE_CLIENT_URLS='@'
ETCD_CERT_FILE=/etc/pki/etcd.crt
ETCD_KEY_FILE=/etc/pki/etcd.key
ETCD_TRUSTED_CA_FILE=/etc/pki/ca.crt
ETCD_QUOTA_BACKEND_BYTES=4000000000
END`},
	{line: "3.6", both: `echo ETCD_CONFIG_FILE=/etc/etcd.yml >>/etc/default/etcd
printf 'data-dir: /var/lib/etcd\nlisten-peer-urls: http://localhost:2380 # unused\n' >/etc/etcd.yml`,
		first: `cat >>/etc/etcd.yml <<END
client-transport-security:
    cert-file: /etc/pki/etcd.crt
    key-file: /etc/pki/etcd.key
    trusted-ca-file: /etc/pki/ca.crt
listen-client-urls: @
advertise-client-urls: @
quota-backend-bytes: 4000000000
END`},
	{line: "3.7", first: `cat >/etc/systemd/system/etcd.service <<'END'
[Service]
User=etcd
ExecStart=/usr/bin/etcd --data-dir "/var/lib/etcd/my data" --quota-backend-bytes 4000000000 \
  --listen-peer-urls http://127.0.0.1:2380 --initial-advertise-peer-urls=http://127.0.0.1:2380 \
  --initial-cluster default=http://127.0.0.1:2380 --initial-cluster-state new \
  --listen-client-urls @ --advertise-client-urls @ \
  --cert-file /etc/pki/etcd.crt --key-file /etc/pki/etcd.key --trusted-ca-file /etc/pki/ca.crt
[Install]
WantedBy=multi-user.target
END`},
}

const keys = 300_000

func TestGrowLines(t *testing.T) {
	t.Parallel()
	for _, s := range setups {
		t.Run(s.line, func(t *testing.T) {
			if !alone(t, etcdTools) {
				return
			}
			w := newWorld(t)
			ca := lab.NewCA("CA", year)
			for _, m := range w.members() {
				w.installEtcd(m, s.line)
				w.issue(ca, m, w.net.Host("a")) // on b that is a mistake
				m.Run("echo secret >password\n" + s.both)
			}
			w.a.Run(strings.ReplaceAll(s.first, "@", w.url(w.a)))
			for _, m := range w.members() {
				m.Run("systemctl daemon-reload; systemctl start etcd")
			}
			w.fill()
			w.startWriter()

			const account = " --user root --password-file password"
			const peer = " --peer-cert /etc/pki/etcd.crt --peer-key /etc/pki/etcd.key " +
				"--peer-ca /etc/pki/ca.crt"
			w.unchanged(w.a, func() {
				w.says(w.a, "twok pair init --yes", 1, "--password-file")
				w.says(w.a, "twok pair init --print"+account, 0, "Issue certificates for the peer port, in")
				w.says(w.a, "twok pair init --yes --address a.example"+account+peer, 1,
					"subject alternative name a.example")
			})
			join := w.says(w.a, "twok pair init --yes"+account+peer, 0, "Restart etcd.service once")
			w.undisturbed(func() {
				w.unchanged(w.b, func() {
					w.says(w.b, join, 1, "subject alternative name "+w.net.Host("b"))
				})
				w.issue(ca, w.b, w.net.Host("b"))
				began := time.Now()
				w.says(w.b, join, 0, ": 4000000000", "copying the database: ",
					"The pair is protected")
				t.Logf("FIGURE twok pair join with %d keys took %v", keys,
					time.Since(began).Round(time.Second))
			})
			w.failOver(w.b, w.a)
		})
	}
}

func (w *world) issue(ca lab.Certificate, m *lab.Machine, host string) {
	var err error
	w.tls, err = ca.TLS(w.TempDir(), year, lab.ValidAt(host))
	w.must(err)
	for _, file := range []string{w.tls.CA, w.tls.Cert, w.tls.Key} {
		m.Copy("/etc/pki/"+filepath.Base(file), file, 0o644)
	}
}

// fill writes the keys in so many entries that 3.6 and 3.7 send a snapshot, while 3.5 sends its log
// with the former peer URL. Then it turns on authentication.
func (w *world) fill() {
	const perEntry, writers = 20, 20
	c := w.dial("a")
	defer c.Close()
	ctx, value := w.Context(), strings.Repeat("v", 100)
	done := make(chan error, writers)
	for writer := range writers {
		go func() {
			var err error
			for entry := 0; entry < keys/perEntry/writers && err == nil; entry++ {
				var puts []clientv3.Op
				for i := range perEntry {
					puts = append(puts, clientv3.OpPut(fmt.Sprintf("/data/%d/%d/%d", writer, entry, i), value))
				}
				_, err = c.Txn(ctx).Then(puts...).Commit()
			}
			done <- err
		}()
	}
	for range writers {
		w.must(<-done)
	}
	w.account = lab.Login{User: "root", Password: "secret"}
	w.a.Run("cd /etc/pki; export ETCDCTL_CACERT=ca.crt ETCDCTL_CERT=etcd.crt ETCDCTL_KEY=etcd.key " +
		"ETCDCTL_ENDPOINTS=" + w.url(w.a) + "; etcdctl user add root:secret; etcdctl auth enable")
}
