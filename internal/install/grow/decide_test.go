package grow

import (
	"errors"
	"strings"
	"testing"

	etcdapi "twok/internal/etcd/api"
	etcdsettings "twok/internal/etcd/settings"
	"twok/internal/pair/preflight"
)

func valuesOf(text string) map[string]string {
	values := map[string]string{}
	for setting := range strings.FieldsSeq(text) {
		name, value, _ := strings.Cut(setting, "=")
		values[name] = value
	}
	return values
}

func expect(t *testing.T, d *draft, settings string) {
	t.Helper()
	for name, want := range valuesOf(settings) {
		if got := d.values[name]; got != want {
			t.Errorf("%s is %q, want %q", name, got, want)
		}
	}
}

func TestFirstMember(t *testing.T) {
	const peers = " listen-peer-urls=http://0.0.0.0:2380 initial-advertise-peer-urls=http://nat:80"
	here := address{host: "a", ip: "2001:db8::1"}
	for name, c := range map[string]struct{ has, gets, unguarded string }{
		"defaults": {"", "listen-client-urls=http://localhost:2379,http://[2001:db8::1]:2379 " +
			"initial-cluster=default=http://a:2380 initial-cluster-state=existing", "peer client"},
		"reachable": {"listen-client-urls=http://0.0.0.0:2379 " +
			"advertise-client-urls=http://127.0.0.1:2379,http://nat:79" + peers,
			"initial-cluster-state=existing initial-cluster=", ""},
		"wildcard": {"listen-client-urls=http://0.0.0.0:79 advertise-client-urls=http://0.0.0.0:79" +
			peers, "listen-client-urls=http://0.0.0.0:79 advertise-client-urls=http://a:79", ""},
		"local clients without TLS": {"cert-file=c trusted-ca-file=ca " +
			"listen-client-urls=unix://s:0,http://127.0.0.1:79" + peers,
			"listen-client-urls=unix://s:0,http://127.0.0.1:79,https://[2001:db8::1]:79", ""},
		"TLS for anybody": {"cert-file=c" + peers, "advertise-client-urls=https://a:2379", "client"},
	} {
		t.Run(name, func(t *testing.T) {
			d, err := decideFirst(valuesOf(c.has), here, etcdsettings.Endpoint{}, false)
			if err != nil || d.needsRestart() != (name != "reachable") {
				t.Fatalf("changes %v, error %v", d.changes, err)
			}
			expect(t, d, c.gets)
			if got := strings.Join(d.unguarded(d.opened, false), " "); got != c.unguarded {
				t.Errorf("unguarded: %q", got)
			}
			again, err := decideFirst(d.values, here, etcdsettings.Endpoint{}, false)
			if err != nil || len(again.changes) > 0 {
				t.Errorf("a second run: changes %v, error %v", again.changes, err)
			}
		})
	}
}

func TestInitHidesOnlyTheWarningsThatItCures(t *testing.T) {
	const reachable = "listen-client-urls=http://0.0.0.0:2379 advertise-client-urls=http://a:2379 " +
		"listen-peer-urls=http://0.0.0.0:2380 initial-advertise-peer-urls=http://a:2380"
	const existing = reachable + " initial-cluster-state=existing"
	for name, c := range map[string]struct {
		has      string
		restarts bool
		cured    string
	}{
		"twok changes the URLs":     {"", true, "initial-cluster next-start addresses"},
		"the user has changed them": {reachable, true, "initial-cluster next-start addresses"},
		"and the state too":         {existing, true, "initial-cluster next-start addresses"},
		"and has restarted etcd":    {reachable, false, "initial-cluster addresses"},
		"with the state":            {existing, false, "addresses"},
	} {
		d, err := decideFirst(valuesOf(c.has), address{host: "a", ip: "192.0.2.1"},
			etcdsettings.Endpoint{}, false)
		if err != nil {
			t.Fatal(err)
		}
		var cured []string
		for _, check := range []string{"initial-cluster", "next-start", "addresses", "dependents"} {
			if preflight.Is(check, curedByInit(c.restarts || len(d.changes) > 0, c.restarts)) {
				cured = append(cured, check)
			}
		}
		if got := strings.Join(cured, " "); got != c.cured {
			t.Errorf("%s: %q, want %q", name, got, c.cured)
		}
	}
}

func TestSecondMember(t *testing.T) {
	first := etcdapi.Member{Name: "etcd", PeerURLs: []string{"https://a:2380"},
		ClientURLs: []string{"https://a:2379"}}
	d := newDraft(valuesOf("cert-file=own peer-cert-file=own quota-backend-bytes=0"))
	err := d.inherit(valuesOf("cert-file=c key-file=k quota-backend-bytes=9 force-new-cluster=true"))
	if err == nil {
		err = d.beside(first, address{host: "b", ip: "192.0.2.2"}, "etcd", "/default.etcd")
	}
	if err != nil {
		t.Fatal(err)
	}
	expect(t, d, "cert-file=own key-file=k quota-backend-bytes=9 force-new-cluster= "+
		"data-dir=/default.etcd initial-cluster=etcd=https://a:2380,etcd-2=https://b:2380 "+
		"listen-client-urls=https://localhost:2379,https://192.0.2.2:2379")

	if newDraft(valuesOf("quota-backend-bytes=5")).inherit(nil) == nil {
		t.Error("a smaller quota is accepted, and its alarm would stop the cluster's writes")
	}
	if newDraft(valuesOf("listen-client-urls=https://0.0.0.0:2379")).
		open(clientPort, address{host: "b"}, "http") == nil {
		t.Error("a port loses its TLS")
	}
	copied := newDraft(valuesOf("cert-file=c peer-cert-file=c initial-advertise-peer-urls=https://a:2380"))
	if copied.beside(first, address{host: "b", ip: "192.0.2.2"}, "b", "/d") == nil {
		t.Error("the first member's own peer URL is accepted")
	}
}

func TestUnknownSettingsKeepTheirValues(t *testing.T) {
	shared, undecided := etcdsettings.Share(valuesOf("root-password=x name=a peer-key-file=k"))
	if len(shared) != 1 || shared["peer-key-file"] != "k" ||
		strings.Join(undecided, " ") != "root-password" {
		t.Errorf("shared %v, undecided %v", shared, undecided)
	}
}

func TestIssuedCertificates(t *testing.T) {
	here := address{host: "a", ip: "192.0.2.1", loopbacks: map[string]string{"a": "127.0.1.1"}}
	decide := func(values map[string]string, at address) *draft {
		t.Helper()
		d, err := decideFirst(values, at, etcdsettings.Endpoint{}, true)
		if err != nil {
			t.Fatal(err)
		}
		return d
	}
	d := decide(nil, here)
	expect(t, d, "trusted-ca-file=/etc/twok-etcd/client-ca.crt peer-trusted-ca-file=/etc/twok-etcd/peer-ca.crt "+
		"listen-client-urls=http://localhost:2379,https://192.0.2.1:2379,https://127.0.1.1:2379 "+
		"advertise-client-urls=https://a:2379,http://localhost:2379 "+
		"listen-peer-urls=https://localhost:2380,https://192.0.2.1:2380,https://127.0.1.1:2380")
	if open, again := d.unguarded(bothPorts, false), decide(d.values, here); len(open)+len(again.changes) > 0 {
		t.Errorf("%v are open, and a second run changes %v", open, again.changes)
	}

	moved := address{host: "192.0.2.9", ip: "192.0.2.9", isGiven: true, added: []string{"https://192.0.2.1:2379"}}
	expect(t, decide(d.values, moved), "advertise-client-urls=https://192.0.2.9:2379,http://localhost:2379 "+
		"listen-client-urls=http://localhost:2379,https://127.0.1.1:2379,https://192.0.2.9:2379")

	second := newDraft(nil)
	shared, _ := etcdsettings.Share(d.values)
	first := etcdapi.Member{Name: "a", PeerURLs: []string{"https://a:2380"},
		ClientURLs: []string{"http://localhost:2379", "https://a:2379"}}
	if err := errors.Join(second.inherit(shared), second.beside(first, address{host: "b", ip: "192.0.2.2"}, "b", "/d")); err != nil {
		t.Fatal(err)
	}
	expect(t, second, "listen-client-urls=http://localhost:2379,https://192.0.2.2:2379 "+
		"peer-client-cert-file=/etc/twok-etcd/peer-client.crt")

	d.withdrawIssued()
	expect(t, d, "listen-client-urls=http://localhost:2379 advertise-client-urls=http://localhost:2379 "+
		"cert-file= peer-client-key-file= initial-cluster=default=http://localhost:2380 "+
		"listen-peer-urls=http://localhost:2380,http://127.0.1.1:2380")

	own := decide(valuesOf("cert-file=c trusted-ca-file=ca"), here)
	expect(t, own, "cert-file=c peer-cert-file=/etc/twok-etcd/peer.crt")
}

func TestTLSBesideALocalPort(t *testing.T) {
	for has, gets := range map[string]string{
		"": "listen-client-urls=http://localhost:2379,https://192.0.2.1:2379,https://localhost:2379",
		"listen-client-urls=http://127.0.0.1:2379 advertise-client-urls=http://a:2379": "" +
			"advertise-client-urls=https://a:2379,http://127.0.0.1:2379",
	} {
		here := address{host: "a", ip: "192.0.2.1", loopbacks: map[string]string{"a": "127.0.0.1"}}
		d, err := decideFirst(valuesOf(has), here, etcdsettings.Endpoint{}, true)
		if err != nil {
			t.Fatal(err)
		}
		expect(t, d, gets)
		if again, err := decideFirst(d.values, here, etcdsettings.Endpoint{}, true); err != nil || len(again.changes) > 0 {
			t.Errorf("a second run: changes %v, error %v", again.changes, err)
		}
	}
}
