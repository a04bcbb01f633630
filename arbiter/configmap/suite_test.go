package configmap

import (
	"crypto/tls"
	"encoding/base64"
	"encoding/json"
	"net"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"twok/arbiter"
	"twok/arbiter/arbitertest"
	"twok/testing/lab"
)

// fixture is the ConfigMap pair, fresh, and clients of the service account that
// the shipped manifest makes. With made it exists without the key, and the account may not
// create one; otherwise it does not exist.
func (c cluster) fixture(t *testing.T, tokenFile string, made bool) arbitertest.Fixture {
	t.Helper()
	path := configMapPath("pair")
	if code, answer, err := c.RequestAs(t.Context(), c.Token, "DELETE", path, ""); err != nil || code != 200 && code != 404 {
		t.Fatalf("%d %s %v", code, answer, err)
	}
	const empty = `{"apiVersion":"v1","kind":"ConfigMap","metadata":{"name":"pair"}}`
	if made {
		c.admin(t, "POST", configMapPath(""), empty)
	}
	user := "tokenFile: " + tokenFile
	cfg := Config{Namespace: namespace, Name: "pair", Timeout: lab.WaitTimeout}
	via := func(addr, user string) (arbiter.Register, error) {
		cfg := cfg
		cfg.kubeconfig = c.kubeconfig(t, addr, user)
		return New(cfg)
	}
	return arbitertest.Fixture{
		Addr:    c.Addr(),
		Open:    func() (arbiter.Register, error) { return New(cfg) },
		OpenVia: func(addr string) (arbiter.Register, error) { return via(addr, user) },
		Disturbed: func() (arbiter.Register, arbitertest.Faults, error) {
			l, err := tls.Listen("tcp", "127.0.0.1:0", &tls.Config{Certificates: []tls.Certificate{c.Cert.Certificate}, NextProtos: []string{"http/1.1"}})
			if err != nil {
				return nil, nil, err
			}
			p := arbitertest.NewProxyOn(l, func() (net.Conn, error) {
				return tls.Dial("tcp", c.Addr(), &tls.Config{RootCAs: c.Cert.Pool(), NextProtos: []string{"http/1.1"}})
			})
			r, err := via(p.Addr(), user)
			if err != nil {
				p.Close()
				return nil, nil, err
			}
			return r, p, nil
		},
		Forbidden: func() (arbiter.Register, error) { return via(c.Addr(), "token: nobody") },
		Put: func(value []byte) error {
			body := map[string]any{"data": map[string]any{DefaultKey: string(value)}, "binaryData": map[string]any{DefaultKey: nil}}
			if !utf8.Valid(value) {
				body = map[string]any{"data": map[string]any{DefaultKey: nil}, "binaryData": map[string]any{DefaultKey: base64.StdEncoding.EncodeToString(value)}}
			}
			b, err := json.Marshal(body)
			if err != nil {
				return err
			}
			if code, _, err := c.RequestAs(t.Context(), c.Token, "GET", path, ""); err == nil && code == 404 {
				c.admin(t, "POST", configMapPath(""), empty)
			}
			c.admin(t, "PATCH", path, string(b))
			return nil
		},
	}
}

// The shipped Role with names and its ConfigMaps, and no right to create one.
func TestConformanceNamed(t *testing.T) {
	c := sharedCluster(t)
	token := c.tenant(t, named)
	arbitertest.Run(t, func(t *testing.T) arbitertest.Fixture { return c.fixture(t, token, true) })
}

// The shipped Role with create, and no ConfigMap.
func TestConformance(t *testing.T) {
	c := sharedCluster(t)
	token := c.tenant(t, wide)
	arbitertest.Run(t, func(t *testing.T) arbitertest.Fixture { return c.fixture(t, token, false) })
}

// Every connection is cut after every so many bytes.
func TestCutAtEveryByte(t *testing.T) {
	c := sharedCluster(t)
	f := c.fixture(t, c.tenant(t, named), true)
	seen, err := arbitertest.Sweep(f, 41)
	if err != nil {
		t.Error(err)
	}
	t.Logf("%v", seen)
}

// The apiserver killed under a storm of writers loses no acknowledged swap, and
// applies nothing that was refused.
func TestKillUnderStorm(t *testing.T) {
	c := sharedCluster(t)
	c.fixture(t, c.tenant(t, named), true)
	// An apiserver without its etcd keeps a request for as long as the client waits.
	cfg := Config{Namespace: namespace, Name: "pair", Timeout: 10 * time.Second}
	var clients []arbiter.Register
	for range 4 {
		clients = append(clients, open(t, cfg))
	}
	check := open(t, cfg)
	if err := check.CompareAndSwap(t.Context(), arbiter.Absent, nil); err != nil {
		t.Fatal(err)
	}
	var storm arbitertest.Storm
	for _, p := range []part{c, c, c.Etcd} {
		if err := storm.RunAndKill(lab.Context(t), clients, 40, p.Kill); err != nil {
			t.Fatal(err)
		}
		if err := p.Start(lab.Context(t)); err != nil {
			t.Fatal(err)
		}
		var value []byte
		lab.Until(t, "the store answers again", func() bool {
			var err error
			value, _, err = check.Read(t.Context())
			if err != nil && arbiter.Class(err) != arbiter.ErrUnavailable {
				t.Fatal(err)
			}
			return err == nil
		})
		if err := storm.Check(value); err != nil {
			t.Fatal(err)
		}
	}
	t.Logf("%d acknowledged swaps, %d unknown", storm.Acked(), storm.Doubt())
}

// What an operator reads in a ConfigMap is text.
func TestValueIsText(t *testing.T) {
	c := sharedCluster(t)
	c.tenant(t, named)
	r := open(t, Config{Namespace: namespace, Name: "pair"})
	if err := r.CompareAndSwap(t.Context(), arbiter.Absent, []byte("{\n\"format\":\"twok-record\"}\n")); err != nil {
		t.Fatal(err)
	}
	if text := c.admin(t, "GET", configMapPath("pair"), ""); !strings.Contains(text, `"record":"{\n\"format\":\"twok-record\"}\n"`) {
		t.Errorf("%s", text)
	}
}
