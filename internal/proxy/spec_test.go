package proxy

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"
)

func TestParseUpstreams(t *testing.T) {
	for list, want := range map[string]string{
		"a:6443,B:6443":                          "[https://a:6443 https://b:6443]",
		"\ufeffa:1\r\n# old:1\r\n b:2 , # c\r\n": "[https://a:1 https://b:2]",
		`"http://a:2379/";HTTPS://[::1]:2379`:    "[http://a:2379 https://[::1]:2379]",
		"a:1,https://a:1":                        "[https://a:1]",
		"https://a:2379=http://a:2381":           "[https://a:2379=http://a:2381]",
		" , ":                                    "[]",
		"a":                                      "needs a port",
		"a:0":                                    "needs a port",
		"a:65536":                                "needs a port",
		":6443":                                  "write HOST:PORT",
		"fd00::1:6443":                           "IPv6",
		"unix://a:1":                             "http:// or https://",
		"http://a:1/readyz":                      "everything after the port",
		"a:1=":                                   "write HOST:PORT",
		"a:1,http://a:1":                         "listed twice",
		"https://root:secret@a:1":                "a user or a password",
	} {
		specs, err := ParseUpstreams(list)
		url := func(e HostPort) string {
			return map[bool]string{true: "https://", false: "http://"}[e.TLS] + e.String()
		}
		var all []string
		for _, t := range specs {
			all = append(all, url(t.HostPort))
			if t.Probe != t.HostPort {
				all[len(all)-1] += "=" + url(t.Probe)
			}
		}
		got := fmt.Sprint(all)
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, want) || strings.Contains(got, "secret") {
			t.Errorf("%q: %s, want %s", list, got, want)
		}
	}
}

func TestListenAddress(t *testing.T) {
	for text, want := range map[string]string{
		"7445": "127.0.0.1:7445", ":7445": "127.0.0.1:7445", "0.0.0.0:7443": "0.0.0.0:7443",
		"[::1]:1": "[::1]:1", "127.0.0.1": "<nil>", "": "<nil>", ":70000": "<nil>",
	} {
		if got, err := ListenAddress(text); got.String() != want || (err == nil) != (got != nil) {
			t.Errorf("%q: %v, %v; want %s", text, got, err, want)
		}
	}
}

func TestIsSelf(t *testing.T) {
	for _, c := range []struct {
		addr, listen string
		want         bool
	}{
		{"127.0.0.1:1", "127.0.0.1:1", true}, {"127.0.0.2:1", "[::]:1", true},
		{"0.0.0.0:1", "127.0.0.1:1", true}, {"127.0.0.1:1", "[::ffff:127.0.0.1]:1", true},
		{"127.0.0.1:2", "127.0.0.1:1", false}, {"127.0.0.2:1", "127.0.0.1:1", false},
	} {
		if isSelf(netip.MustParseAddrPort(c.addr), netip.MustParseAddrPort(c.listen)) != c.want {
			t.Errorf("%+v", c)
		}
	}
}

func TestKindBeforeAnyAnswer(t *testing.T) {
	for list, want := range map[string]Kind{
		"a:6443": APIServer, "http://a:1": Etcd, "a:2379,b:2379": Etcd, "a:1=http://a:2": Etcd,
		"a:2379,b:6443": APIServer,
	} {
		if got := configOf(t, list).assumedKind(); got != want {
			t.Errorf("%s: %s", list, got)
		}
	}
}

func TestValidate(t *testing.T) {
	for want, edit := range map[string]func(*Config){
		"--servers": func(c *Config) { c.Servers = nil }, "--kind": func(c *Config) { c.Kind = "x" },
		"--key":             func(c *Config) { c.Key = "k" },
		"--discover needs":  func(c *Config) { c.Discover = true },
		"--discover finds":  func(c *Config) { c.Discover, c.Kind = true, Etcd },
		"--interval":        func(c *Config) { c.Interval = 0 },
		"--stuck-after":     func(c *Config) { c.StuckAfter = time.Minute },
		"--home-after":      func(c *Config) { c.HomeAfter = -1 },
		"--hold":            func(c *Config) { c.Hold = -1 },
		"--max-connections": func(c *Config) { c.MaxConnections = 0 },
		"--max-held":        func(c *Config) { c.MaxHeld = 0 },
	} {
		cfg := configOf(t, "a:6443")
		edit(&cfg)
		if err := cfg.Validate(); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%s: %v", want, err)
		}
	}
}
