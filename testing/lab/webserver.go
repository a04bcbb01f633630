package lab

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// WebServer is a real HTTP server on loopback that ends with the test. It may be killed and started
// again on its values.
type WebServer struct {
	server
	Addr   string // host:port
	Values string // its directory of values
}

var webTools = map[string]func(context.Context, io.Writer) (string, error){"lighttpd": Lighttpd, "nginx": Nginx}

// The account of StartLighttpd.
const (
	WebUser     = "twok"
	WebPassword = "right"
)

// source reads a file of the checkout.
func source(t testing.TB, name string) string {
	t.Helper()
	root, err := Root()
	if err != nil {
		t.Fatal(err)
	}
	b, err := os.ReadFile(filepath.Join(root, name))
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// startWeb starts a server from its shipped or documented configuration, in which each key of
// replace must occur once. It leaves the test to make test-full.
func startWeb(t testing.TB, name, scheme, config string, replace map[string]string, args func(conf string) []string) *WebServer {
	t.Helper()
	Long(t)
	bin, err := webTools[name](t.Context(), os.Stderr)
	if err != nil {
		t.Fatal(err)
	}
	for old, now := range replace {
		if strings.Count(config, old) != 1 {
			t.Fatalf("the configuration has %q %d times", old, strings.Count(config, old))
		}
		config = strings.Replace(config, old, now, 1)
	}
	dir := t.TempDir()
	in := func(name string) string { return filepath.Join(dir, name) }
	s := &WebServer{Addr: FreeAddress(t), Values: in("values"), server: server{what: name, Log: in("log"), argv: append([]string{bin}, args(in("conf"))...)}}
	s.readyURL = scheme + "://" + s.Addr + "/"
	_, port, _ := strings.Cut(s.Addr, ":")
	config = strings.NewReplacer("ADDR", s.Addr, "PORT", port, "DIR", dir).Replace(config)
	for file, text := range map[string]string{"conf": config, "users": WebUser + ":" + WebPassword + "\n"} {
		if err := os.WriteFile(in(file), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := errors.Join(os.Mkdir(s.Values, 0o700), os.Mkdir(in("tmp"), 0o700), s.launch(Context(t), nil)); err != nil {
		t.Fatal(err)
	}
	s.closeWithTest(t)
	return s
}

// StartLighttpd starts one with WebDAV and conditional writes, after edit (which may
// be nil): with TLS if it gets a certificate. Its only user is WebUser with WebPassword. It calls
// t.Fatal if it cannot.
func StartLighttpd(t testing.TB, tls *Certificate, edit func(string) string) *WebServer {
	t.Helper()
	config := source(t, "testing/lab/testdata/lighttpd.conf")
	replace := map[string]string{
		`server.bind = "0.0.0.0"`: `server.bind = "127.0.0.1"`, "7380": "PORT", `"/srv/arbiter"`: `"DIR/values"`, `"/srv/arbiter.tmp"`: `"DIR/tmp"`,
		`"/etc/lighttpd/arbiter.users"`: `"DIR/users"`, `"/var/log/lighttpd/arbiter.log"`: `"/dev/stderr"`,
		"server.username = \"www-data\"\n": "", "server.groupname = \"www-data\"\n": "",
	}
	scheme := "https"
	if tls == nil {
		scheme = "http"
		head, rest, ok := strings.Cut(config, "# begin TLS")
		_, tail, ok2 := strings.Cut(rest, "# end TLS")
		if !ok || !ok2 {
			t.Fatal("the configuration has lost its marks")
		}
		config = head + tail
	} else {
		replace["/etc/lighttpd/arbiter.pem"], replace["/etc/lighttpd/arbiter.key"] = tls.Files(t)
	}
	if edit != nil {
		config = edit(config)
	}
	return startWeb(t, "lighttpd", scheme, config, replace, func(conf string) []string { return []string{"-D", "-f", conf} })
}

// StartNginx starts one from the configuration that docs/arbiters/http.md warns of: it ignores
// conditions, and takes every user. It calls t.Fatal if it cannot.
func StartNginx(t testing.TB) *WebServer {
	t.Helper()
	_, rest, ok := strings.Cut(source(t, "docs/arbiters/http.md"), "```nginx\n")
	server, _, ok2 := strings.Cut(rest, "```")
	if !ok || !ok2 {
		t.Fatal("http.md has lost its nginx block")
	}
	// What a package's nginx.conf has around a server.
	return startWeb(t, "nginx", "http", `daemon off; master_process off; pid DIR/pid; error_log stderr;
events {}
http { access_log off; proxy_temp_path DIR/a; fastcgi_temp_path DIR/b; uwsgi_temp_path DIR/c; scgi_temp_path DIR/d;
`+server+"}\n", map[string]string{"7380": "127.0.0.1:PORT", "/srv/arbiter;": "DIR/values;", "/srv/arbiter.tmp;": "DIR/tmp;"},
		func(conf string) []string { return []string{"-c", conf, "-e", "stderr"} })
}
