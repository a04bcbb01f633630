package platforms

import (
	"context"
	"crypto/x509"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"twok/testing/lab"
)

// configuration is how one platform starts etcd.
type configuration struct {
	name, minor string
	env, flags  string
	file        string // for --config-file
	// certs are the files below pki: NAME=CA,HOST,… Each is for servers and clients.
	certs      string
	supervise  bool
	client     string // if etcd is not at http://127.0.0.1:2379
	taken      string // words of --check's output
	claimAfter string // if the election timeout is above the tests' own
	checks     int    // how often the check runs, where the first URL to answer is a matter of chance
	hosts      string // a line that /etc/hosts begins with
	promotes   bool   // the platform promotes each learner as soon as etcd lets it
}

const (
	plainPair = "a=http://10.9.0.1:2380,b=http://10.9.0.2:2380"
	tlsPair   = "a=https://10.9.0.1:2380,b=https://10.9.0.2:2380"
	// plain is a member without TLS. A test may give a flag again: etcd takes the last one.
	plain = `--name {name} --data-dir {root}/data --initial-cluster ` + plainPair + `
		--listen-client-urls http://0.0.0.0:2379 --advertise-client-urls http://{ip}:2379
		--listen-peer-urls http://{ip}:2380 --initial-advertise-peer-urls http://{ip}:2380 `
)

var kubeadm = configuration{name: "kubeadm", minor: "3.6", supervise: true,
	flags: `--name={name} --data-dir={root}/data --snapshot-count=10000 --initial-cluster=` + tlsPair + `
		--listen-client-urls=https://127.0.0.1:2379,https://{ip}:2379
		--advertise-client-urls=https://{ip}:2379 --listen-metrics-urls=http://127.0.0.1:2381
		--listen-peer-urls=https://{ip}:2380 --initial-advertise-peer-urls=https://{ip}:2380
		--client-cert-auth=true --trusted-ca-file={root}/pki/ca.crt
		--cert-file={root}/pki/server.crt --key-file={root}/pki/server.key
		--peer-client-cert-auth=true --peer-trusted-ca-file={root}/pki/ca.crt
		--peer-cert-file={root}/pki/peer.crt --peer-key-file={root}/pki/peer.key
		--feature-gates=InitialCorruptCheck=true`,
	certs: "server=ca,127.0.0.1,{ip} peer=ca,127.0.0.1,{ip}", client: "https://127.0.0.1:2379",
	taken: "https://{ip}:2380 {root}/pki/server.key --peer-trusted-ca-file"}

var configurations = []configuration{
	kubeadm,
	{name: "Kubespray", minor: "3.5", claimAfter: "5s",
		env: `ETCD_NAME={name} ETCD_DATA_DIR={root}/data ETCD_INITIAL_CLUSTER=` + tlsPair + `
			ETCD_LISTEN_CLIENT_URLS=https://{ip}:2379,https://127.0.0.1:2379
			ETCD_ADVERTISE_CLIENT_URLS=https://{ip}:2379 ETCD_LISTEN_PEER_URLS=https://{ip}:2380
			ETCD_INITIAL_ADVERTISE_PEER_URLS=https://{ip}:2380 ETCD_PROXY=off
			ETCD_ELECTION_TIMEOUT=5000 ETCD_HEARTBEAT_INTERVAL=250
			ETCD_CLIENT_CERT_AUTH=true ETCD_TRUSTED_CA_FILE={root}/pki/ca.crt
			ETCD_CERT_FILE={root}/pki/member.crt ETCD_KEY_FILE={root}/pki/member.key
			ETCD_PEER_CLIENT_CERT_AUTH=True ETCD_PEER_TRUSTED_CA_FILE={root}/pki/ca.crt
			ETCD_PEER_CERT_FILE={root}/pki/member.crt ETCD_PEER_KEY_FILE={root}/pki/member.key`,
		certs: "member=ca,127.0.0.1,{ip}", client: "https://127.0.0.1:2379",
		taken: "5s ETCD_ELECTION_TIMEOUT ETCD_PEER_KEY_FILE ETCD_DATA_DIR"},
	{name: "Debian", minor: "3.5", // the data are one level down, and localhost is advertised too
		env: `ETCD_NAME={name} ETCD_DATA_DIR={root}/data/default ETCD_INITIAL_CLUSTER=` + plainPair + `
			ETCD_LISTEN_CLIENT_URLS=http://localhost:2379,http://{ip}:2379
			ETCD_ADVERTISE_CLIENT_URLS=http://localhost:2379,http://{ip}:2379
			ETCD_LISTEN_PEER_URLS=http://{ip}:2380 ETCD_INITIAL_ADVERTISE_PEER_URLS=http://{ip}:2380`,
		taken: "{root}/data/default ETCD_LISTEN_PEER_URLS", checks: 10},
	{name: "Debian with host names", minor: "3.6", hosts: "127.0.1.1 {name}.headless",
		flags: `--name={name} --data-dir={root}/data
			--initial-cluster=a=https://a.headless:2380,b=https://b.headless:2380
			--listen-client-urls=https://0.0.0.0:2379 --advertise-client-urls=https://{name}.headless:2379
			--listen-peer-urls=https://0.0.0.0:2380 --initial-advertise-peer-urls=https://{name}.headless:2380
			--client-cert-auth=true --trusted-ca-file={root}/pki/ca.crt
			--cert-file={root}/pki/member.crt --key-file={root}/pki/member.key
			--peer-client-cert-auth=true --peer-trusted-ca-file={root}/pki/ca.crt
			--peer-cert-file={root}/pki/member.crt --peer-key-file={root}/pki/member.key`,
		certs: "member=ca,{name}.headless", client: "https://{name}.headless:2379",
		taken: "https://{name}.headless:2380"},
	{name: "RKE2", minor: "3.6", claimAfter: "5s", promotes: true, flags: "--config-file={root}/config",
		env: "ETCD_DATA_DIR=/ignored/beside/a/file", file: `
name: {name}
data-dir: {root}/data
initial-cluster: ` + tlsPair + `
listen-client-urls: https://127.0.0.1:2379,https://{ip}:2379
listen-client-http-urls: https://127.0.0.1:2382
advertise-client-urls: https://{ip}:2379
listen-peer-urls: https://127.0.0.1:2380,https://{ip}:2380
initial-advertise-peer-urls: https://{ip}:2380
election-timeout: 5000
heartbeat-interval: 500
client-transport-security:
  client-cert-auth: true
  cert-file: {root}/pki/server-client.crt
  key-file: {root}/pki/server-client.key
  trusted-ca-file: {root}/pki/ca.crt
peer-transport-security:
  client-cert-auth: true
  cert-file: {root}/pki/peer-server-client.crt
  key-file: {root}/pki/peer-server-client.key
  trusted-ca-file: {root}/pki/peer-ca.crt
`, certs: "server-client=ca,127.0.0.1,{ip} peer-server-client=peer-ca,127.0.0.1,{ip}",
		client: "https://127.0.0.1:2379", taken: "{root}/pki/peer-ca.crt {root}/config 5s"},
	{name: "Talos", minor: "3.6", // it listens everywhere, and its peer certificate lacks loopback
		flags: `--name={name} --data-dir={root}/data --auto-tls=false --peer-auto-tls=false
			--listen-client-urls=https://[::]:2379 --advertise-client-urls=https://{ip}:2379
			--listen-peer-urls=https://[::]:2380 --initial-advertise-peer-urls=https://{ip}:2380
			--initial-cluster=` + tlsPair + ` --client-cert-auth=true --peer-client-cert-auth=true
			--cert-file={root}/pki/server.crt --key-file={root}/pki/server.key
			--peer-cert-file={root}/pki/peer.crt --peer-key-file={root}/pki/peer.key
			--trusted-ca-file={root}/pki/ca.crt --peer-trusted-ca-file={root}/pki/ca.crt`,
		certs: "server=ca,127.0.0.1,{ip} peer=ca,{ip}", client: "https://127.0.0.1:2379",
		taken: "https://127.0.0.1:2379 https://{ip}:2380"},
	{name: "Bitnami", minor: "3.7", // each member also advertises the Service, which leads to either
		env: `ETCD_NAME={name} ETCD_DATA_DIR={root}/data
			ETCD_INITIAL_CLUSTER=a=http://a.headless:2380,b=http://b.headless:2380
			ETCD_LISTEN_CLIENT_URLS=http://0.0.0.0:2379 ETCD_LISTEN_PEER_URLS=http://0.0.0.0:2380
			ETCD_ADVERTISE_CLIENT_URLS=http://{name}.headless:2379,http://service:2379
			ETCD_INITIAL_ADVERTISE_PEER_URLS=http://{name}.headless:2380`,
		taken: "ETCD_DATA_DIR"},
	{name: "peer-auto-tls and only 0.0.0.0 advertised", minor: "3.7",
		flags: plain + `--advertise-client-urls http://0.0.0.0:2379 --peer-auto-tls
			--initial-cluster ` + tlsPair + `
			--listen-peer-urls https://{ip}:2380 --initial-advertise-peer-urls https://{ip}:2380`,
		taken: "--peer-auto-tls WARNING"},
	{name: "relative paths and a dead first address", minor: "3.7", supervise: true,
		flags: plain + `--data-dir link --advertise-client-urls http://10.8.0.9:2379,http://{ip}:2379
			--initial-advertise-peer-urls http://10.8.0.9:238{name},http://{ip}:2380 --initial-cluster ` +
			plainPair + `,a=http://10.8.0.9:238a,b=http://10.8.0.9:238b`,
		taken: "{root}/link"},
}

// install writes the configuration's files on both machines.
func (c configuration) install(a *machine) {
	cas := map[string]lab.Certificate{
		"ca": lab.NewCA("etcd", yearLong), "peer-ca": lab.NewCA("peers", yearLong)}
	for _, m := range []*machine{a, a.other} {
		m.write("config", c.file)
		if c.hosts != "" {
			m.write("hosts", "127.0.0.1 localhost\n"+c.hosts+"\n"+m.other.expand("{ip} {name}.headless\n"))
		}
		m.sh("mkdir -m 700 data pki; ln -s data link; ln -s " + lab.Binary(m.t, c.minor) + " etcd; " +
			"ip route add 10.8.0.0/24 via 10.9.0.3") // the third place drops what is for 10.8.0.9
		m.data = filepath.Join(m.root, "data")
		for name, ca := range cas {
			m.must(ca.Write(filepath.Join(m.root, "pki", name)))
		}
		for _, cert := range m.words(c.certs) {
			name, rest, _ := strings.Cut(cert, "=")
			w := strings.Split(rest, ",")
			m.must(cas[w[0]].Issue(name, lab.ValidAt(w[1:]...), yearLong).
				Write(filepath.Join(m.root, "pki", name)))
		}
		if c.client != "" {
			m.client, m.tls = m.expand(c.client), cas["ca"].Client(cas["ca"].Issue("test"))
		}
	}
}

func yearLong(c *x509.Certificate) { c.NotAfter = time.Now().AddDate(1, 0, 0) }

func (c configuration) command(m *machine, more ...string) []string {
	ports := strings.NewReplacer(":238a", ":2381", ":238b", ":2382")
	return append(strings.Fields(ports.Replace("./etcd "+m.expand(c.flags))), more...)
}

// run starts etcd and its agent, and returns what ends the agent.
func (c configuration) run(m *machine, more ...string) (stop func()) {
	if c.supervise {
		return m.agent(m.words(c.env), append([]string{"--"}, c.command(m, more...)...)...)
	}
	stop = m.agent(nil) // before etcd, as it may be at a boot
	m.unit(m.words(c.env), c.command(m, more...)...)
	return stop
}

func (c configuration) check(m *machine, more ...string) (string, int) {
	args := append([]string{"agent", "--check"}, more...)
	if c.supervise {
		return m.twok(m.words(c.env), append(append(args, "--"), c.command(m)...)...)
	}
	return m.twok(nil, args...)
}

// With nothing but the arbiter's URL, the pair is armed, passes its check, survives a partition and
// becomes whole again.
//
// Rules: P11, P12, P14.
func TestConfigurations(t *testing.T) {
	for _, c := range configurations {
		t.Run(c.name, func(t *testing.T) {
			a, b := machines(t)
			a.claimAfter, b.claimAfter = c.claimAfter, c.claimAfter
			c.install(a)
			c.run(a)
			c.run(b)
			whole(a, 1)
			for range max(1, c.checks) {
				out, code := c.check(a)
				for _, word := range a.words(c.taken) {
					if code != 0 || !strings.Contains(out, word) {
						t.Fatalf("the check ends with %d, want 0 and %q:\n%s", code, word, out)
					}
				}
			}
			if !strings.Contains(a.log("agent"), `"taken from etcd","setting":"data-dir"`) {
				t.Error("the log does not say what was taken")
			}
			if out, code := b.twok(nil, "status"); code != 0 {
				t.Errorf("twok status ends with %d:\n%s", code, out)
			}
			a.put("before")
			survivor, heal := partition(a)
			survivor.put("alone")
			heal()
			if c.promotes {
				promote(survivor, 0)
			}
			whole(a, 2)
			a.has("before", "alone")
			b.has("before", "alone")
		})
	}
}

// promote promotes the learner with this ID, or any, unless somebody else has done so.
func promote(m *machine, id uint64) {
	m.t.Helper()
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

// A data directory may be given to the agent and to etcd by different paths.
func TestDataDirectoryByItsLink(t *testing.T) {
	a, b := machines(t)
	c := configuration{minor: "3.7", flags: plain, supervise: true}
	c.install(a)
	for _, m := range []*machine{a, b} {
		m.agent(nil, append([]string{"--data-dir", "link", "--", lab.Binary(t, c.minor)},
			c.command(m, "--wal-dir", m.root+"/link/member/wal")[1:]...)...)
	}
	whole(a, 1)
	if out, code := c.check(a, "--data-dir", a.root+"/link/"); code != 0 {
		t.Errorf("the check ends with %d:\n%s", code, out)
	}
}

// What cannot be taken from etcd gets a message that names the setting to give.
func TestNamesTheSetting(t *testing.T) {
	a, _ := machines(t)
	says := func(want int, words ...string) {
		t.Helper()
		a.eventually("the check says "+words[0], func(context.Context) error {
			out, code := a.twok(nil, "agent", "--check")
			for _, w := range words {
				if code != want || !strings.Contains(strings.Join(strings.Fields(out), " "), w) {
					return fmt.Errorf("exit %d, want %d and %q:\n%s", code, want, w, out)
				}
			}
			return nil
		})
	}
	says(1, "no etcd runs", "--data-dir")

	ca := lab.NewCA("CA")
	a.must(ca.Write(a.root + "/ca"))
	a.must(ca.Issue("server", func(c *x509.Certificate) {
		c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}
	}).Write(a.root + "/server"))
	etcd := lab.Binary(t, "3.7")
	stop := a.start("etcd", nil, a.words(etcd+` --cert-file server.crt --key-file server.key
		--trusted-ca-file ca.crt --listen-client-urls https://127.0.0.1:2379
		--advertise-client-urls https://127.0.0.1:2379`)...)
	says(1, "REFUSED settings", "lacks clientAuth", "give --client-cert and --client-key")

	// k3s has etcd inside its own process. A copy of etcd under its name stands for it.
	a.must(os.Symlink(etcd, a.root+"/k3s"))
	a.start("second", nil, a.words(`./k3s --name two --listen-peer-urls http://127.0.0.1:2
		--listen-client-urls http://127.0.0.1:1 --advertise-client-urls http://127.0.0.1:1`)...)
	says(2, "more than one etcd", "/default.etcd", "/two.etcd", "give --data-dir")
	stop()
	says(1, "k3s is not supported")
}
