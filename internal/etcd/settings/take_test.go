package settings

import (
	"crypto/x509"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"twok/internal/daemon/setting"
	etcdprocess "twok/internal/etcd/process"
	"twok/testing/lab"
)

// certificates writes the files that the cases name into the working directory.
func certificates(t *testing.T) string {
	dir := t.TempDir()
	t.Chdir(dir)
	ca, other := lab.NewCA("CA"), lab.NewCA("other CA")
	for name, c := range map[string]lab.Certificate{
		"ca": ca, "other": other, "both": ca.Issue("both"), "foreign": other.Issue("foreign"),
		"own-ip": ca.Issue("own-ip", lab.ValidAt("10.0.0.1")),
		"named": ca.Issue("named", lab.ValidAt(), func(c *x509.Certificate) {
			c.DNSNames = []string{"a.example"}
		}),
		"server": ca.Issue("server", func(c *x509.Certificate) {
			c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}
		}),
	} {
		if err := c.Write(name); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func TestTake(t *testing.T) {
	dir := certificates(t)
	serves := func(name string) string {
		return " --listen-client-urls https://0.0.0.0:2379 --cert-file " + name + ".crt --key-file " +
			name + ".key "
	}
	const local, trusts = "client-url=https://127.0.0.1:2379 ", " --trusted-ca-file ca.crt "
	for _, c := range []struct{ name, etcd, given, want, remedy string }{
		{name: "defaults stay"},
		{name: "the default among others",
			etcd: "--listen-client-urls http://10.0.0.1:2379,http://127.0.0.1:2379"},
		{name: "other ports",
			etcd: "--listen-client-urls http://10.0.0.1:1,http://[::]:2 " +
				"--listen-peer-urls http://10.0.0.1:3 --election-timeout 5000",
			want: "client-url=http://127.0.0.1:2 peer-url=http://10.0.0.1:3 election-timeout=5s"},
		{name: "what is given wins", etcd: serves("both") + trusts + "--election-timeout 5000",
			given: "client-url=https://x:1 client-cert=c client-key=k client-ca=a election-timeout=1s"},
		{name: "half a pair is not completed", etcd: serves("both") + trusts, given: "client-key=k",
			want: local + "client-ca=ca.crt"},
		{name: "mutual TLS", etcd: serves("both") + trusts,
			want: local + "client-ca=ca.crt client-cert=both.crt client-key=both.key"},
		{name: "a certificate without loopback",
			etcd: serves("own-ip") + trusts + "--advertise-client-urls https://10.0.0.1:2379",
			want: "client-url=https://10.0.0.1:2379 client-ca=ca.crt " +
				"client-cert=own-ip.crt client-key=own-ip.key"},
		{name: "a certificate for a name", given: "client-cert=c",
			etcd: serves("named") + trusts +
				"--advertise-client-urls https://a.example:443,https://a.example:2379",
			want: "client-url=https://a.example:2379 client-ca=ca.crt"},
		{name: "plain on loopback, TLS for the other site",
			etcd: serves("both") + trusts + "--advertise-client-urls https://10.0.0.1:2379 " +
				"--listen-client-urls https://10.0.0.1:2379,http://127.0.0.1:2379",
			want: "client-ca=ca.crt client-cert=both.crt client-key=both.key"},
		{name: "a server's certificate", etcd: serves("server") + trusts,
			want: local + "client-ca=ca.crt", remedy: "set --client-cert and --client-key"},
		{name: "etcd's own client certificate",
			etcd: serves("server") + trusts + "--client-cert-file both.crt --client-key-file both.key",
			want: local + "client-ca=ca.crt client-cert=both.crt client-key=both.key"},
		{name: "two authorities", etcd: serves("foreign") + trusts, given: "client-cert=c",
			want: local, remedy: "set --client-ca"},
		{name: "two authorities, no certificate", etcd: serves("foreign") + trusts,
			given: "client-ca=a", want: local, remedy: "set --client-cert and --client-key"},
		{name: "self-signed, clients are not asked", etcd: serves("other"),
			want: local + "client-ca=other.crt"},
		{name: "files of a container", etcd: serves("none") + "--trusted-ca-file none.crt",
			given: "client-cert=c", want: local, remedy: "same paths, or set --client-ca"},
		{name: "http with a CA meant TLS", etcd: serves("both") + trusts, want: local,
			given: "client-url=http://127.0.0.1:2379 client-ca=a client-cert=c"},
		{name: "auto-tls", etcd: "--listen-peer-urls https://10.0.0.1:2380 --peer-auto-tls",
			want: "peer-url=https://10.0.0.1:2380 peer-ca=" + Unverified},
		{name: "auto-tls beside a certificate is verified",
			etcd: "--listen-peer-urls https://127.0.0.1:2380 --peer-auto-tls --peer-cert-file both.crt " +
				"--peer-key-file both.key --peer-trusted-ca-file ca.crt",
			want: "peer-url=https://127.0.0.1:2380 peer-ca=ca.crt peer-cert=both.crt peer-key=both.key"},
		{name: "a socket only", etcd: "--listen-client-urls unix://etcd:0", remedy: "TCP port"},
	} {
		t.Run(c.name, func(t *testing.T) {
			l, err := etcdprocess.Commanded(append([]string{"etcd"}, strings.Fields(c.etcd)...), []string{})
			if err != nil {
				t.Fatal(err)
			}
			s := Take(Of(l), givenBy(c.given))
			var got, remedies []string
			for _, x := range s.Taken {
				file := strings.HasSuffix(x.Value, ".crt") || strings.HasSuffix(x.Value, ".key")
				if file && !filepath.IsAbs(x.Value) {
					t.Errorf("%v is relative", x)
				}
				got = append(got, x.Name+"="+strings.TrimPrefix(x.Value, dir+"/"))
			}
			for _, p := range s.Problems {
				remedies = append(remedies, p.Remedy)
			}
			if got := strings.Join(got, " "); got != strings.TrimSpace(c.want) {
				t.Errorf("took %q\nwant %q", got, c.want)
			}
			if all := strings.Join(remedies, "; "); len(remedies) > 1 ||
				(all == "") != (c.remedy == "") || !strings.Contains(all, c.remedy) {
				t.Errorf("%q, want %q", s.Problems, c.remedy)
			}
		})
	}
}

func TestSources(t *testing.T) {
	file := filepath.Join(t.TempDir(), "etcd.yml")
	if err := os.WriteFile(file, []byte("election-timeout: 4000\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for argv, want := range map[string]string{
		"etcd":                         "--election-timeout 2s (etcd's ETCD_ELECTION_TIMEOUT)",
		"etcd --election-timeout 3000": "--election-timeout 3s (etcd's --election-timeout)",
		"etcd --election-timeout 3000 --config-file " + file: "--election-timeout 4s " +
			"(etcd's election-timeout in " + file + ")",
	} {
		l, err := etcdprocess.Commanded(strings.Fields(argv), []string{"ETCD_ELECTION_TIMEOUT=2000"})
		if s := Take(Of(l), givenBy("")); err != nil || len(s.Taken) != 1 || s.Taken[0].String() != want {
			t.Errorf("%s: %v, %v; want %s", argv, s, err, want)
		}
	}
}

// The agent starts while etcd is down, and etcd comes with other settings than it had.
func TestFollower(t *testing.T) {
	n := lab.NewNode(t, lab.Versions()[0])
	f := &Follower{Config: etcdprocess.Config{DataDir: n.DataDir}, LoadSaved: func(string) *Etcd {
		return &Etcd{Client: Port{Listen: []string{"http://127.0.0.1:1"}}}
	}}
	ctx := lab.Context(t)
	found, err := f.Resolve(ctx, givenBy(""))
	if err != nil || found.Values.Client.URL != "http://127.0.0.1:1" || found.ToSave != nil ||
		!strings.Contains(found.Taken[0].From, "last seen") {
		t.Fatalf("%+v, %v", found, err)
	}
	n.Start()
	f.Await(ctx)
	found, err = f.Resolve(ctx, givenBy(""))
	if err != nil || found.Values.Client.URL != n.ClientURL ||
		found.Values.Peer.URL != n.PeerURL || found.ToSave == nil {
		t.Fatalf("%+v, %v", found, err)
	}
	if changed, _ := f.changed(ctx, new(etcdprocess.StartID)); changed {
		t.Error("the same settings count as changed")
	}
	l, err := etcdprocess.FindLocal(ctx, n.DataDir)
	if err != nil || l.PID == 0 || l.UID != os.Geteuid() || l.DataDir != n.DataDir {
		t.Errorf("%+v, %v", l, err)
	}
}

// givenBy reads settings such as "client-key=k peer-ca=a".
func givenBy(text string) (a Access) {
	settings := append(a.Settings("", ""), setting.Duration(&a.Election, "election-timeout", ""))
	for _, word := range strings.Fields(text) {
		name, value, _ := strings.Cut(word, "=")
		if err := settings.Named(name).Offer(name, value); err != nil {
			panic(err)
		}
	}
	return a
}
