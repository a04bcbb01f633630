package lab

import (
	"net/url"
	"os"
	"path/filepath"
	"testing"
)

// Firewall is a real nginx before an arbiter. While it blocks, it answers each PUT with a page and
// status 200, and lets GET through.
type Firewall struct {
	URL string // of the record, through the firewall

	t    testing.TB
	flag string // nginx blocks while this file exists
}

// StartFirewall starts one before the record at an http URL. It does not block yet.
func StartFirewall(t testing.TB, record string) *Firewall {
	t.Helper()
	u, err := url.Parse(record)
	if err != nil {
		t.Fatal(err)
	}
	flag := filepath.Join(t.TempDir(), "filter-on")
	page := FreeAddress(t)
	replace := map[string]string{
		// What a package's nginx.conf has around its servers.
		"events {}": "daemon off; master_process off; pid DIR/pid; error_log stderr; events {}",
		"http {": "http { access_log off; client_body_temp_path DIR/tmp; proxy_temp_path DIR/a; " +
			"fastcgi_temp_path DIR/b; uwsgi_temp_path DIR/c; scgi_temp_path DIR/d;",
		"-f /run/filter-on":     "-f " + flag,
		"listen 127.0.0.1:8080": "listen ADDR",
		"listen 127.0.0.1:8081": "listen " + page,
		"http://127.0.0.1:8081": "http://" + page,
		"http://127.0.0.1:7379": "http://" + u.Host,
	}
	config := source(t, "testing/lab/testdata/block-page.nginx.conf")
	args := func(conf string) []string { return []string{"-c", conf, "-e", "stderr"} }
	s := startWeb(t, "nginx", "http", config, replace, args)
	return &Firewall{URL: "http://" + s.Addr + u.Path, t: t, flag: flag}
}

// Block turns the filter on.
func (f *Firewall) Block() {
	f.t.Helper()
	if err := os.WriteFile(f.flag, nil, 0o644); err != nil {
		f.t.Fatal(err)
	}
}

// Unblock turns the filter off.
func (f *Firewall) Unblock() {
	f.t.Helper()
	if err := os.Remove(f.flag); err != nil {
		f.t.Fatal(err)
	}
}
