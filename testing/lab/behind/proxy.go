package behind

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"twok/internal/proxy"
	"twok/testing/lab"
	"twok/testing/lab/cluster"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// Proxy is a `twok proxy` on a site's loopback. Its health listener has the next port.
type Proxy struct {
	*lab.Process // nil if somebody else has started it
	Addr         string

	t      testing.TB
	health string
	http   *http.Client
}

// ProxyAt finds a proxy that somebody else runs.
func ProxyAt(t testing.TB, c *cluster.Cluster, site string, port int) *Proxy {
	dial := func(ctx context.Context, _, addr string) (net.Conn, error) { return c.From(site)(ctx, addr) }
	p := &Proxy{
		t: t, Addr: fmt.Sprint("127.0.0.1:", port), health: fmt.Sprint("127.0.0.1:", port+1),
		http: &http.Client{Transport: &http.Transport{DialContext: dial}},
	}
	t.Cleanup(p.http.CloseIdleConnections)
	return p
}

// StartProxy starts one, and waits until it answers.
func StartProxy(t testing.TB, c *cluster.Cluster, site string, port int, flags ...string) *Proxy {
	t.Helper()
	p := ProxyAt(t, c, site, port)
	var err error
	p.Process, err = c.Run(site, fmt.Sprint("proxy-", port), nil, append([]string{
		lab.Twok(t), "proxy", "--listen", p.Addr, "--health-listen", p.health,
		"--state-dir", filepath.Join(c.Options.Dir, "proxy-state-"+site)}, flags...)...)
	must(t, err)
	t.Cleanup(p.Stop)
	p.Until("it answers", func(proxy.Status) bool { return true })
	return p
}

// Stop ends the proxy.
func (p *Proxy) Stop() { p.End(syscall.SIGTERM, lab.WaitTimeout) }

func (p *Proxy) get(ctx context.Context, path string) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+p.health+path, nil)
	if err != nil {
		return nil, err
	}
	resp, err := p.http.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	return io.ReadAll(resp.Body)
}

// Until waits for a status, and returns it.
func (p *Proxy) Until(what string, ok func(proxy.Status) bool) (st proxy.Status) {
	p.t.Helper()
	lab.Eventually(p.t, "the proxy: "+what, func(ctx context.Context) error {
		text, err := p.get(ctx, "/health")
		st = (proxy.Status{})
		if err == nil {
			err = json.Unmarshal(text, &st)
		}
		if err == nil && !ok(st) {
			err = fmt.Errorf("its status is %s", text)
		}
		return err
	})
	return st
}

// Uses waits until new clients go to a ready server with this address.
func (p *Proxy) Uses(addr string) {
	p.t.Helper()
	p.Until("it uses "+addr, func(st proxy.Status) bool { return st.Ready && st.Current == addr })
}

// Metric returns one series, which is named without the prefix twok_proxy_.
func (p *Proxy) Metric(series string) float64 {
	p.t.Helper()
	text, err := p.get(lab.Context(p.t), "/metrics")
	must(p.t, err)
	m := regexp.MustCompile(`(?m)^twok_proxy_` + regexp.QuoteMeta(series) + ` (.*)$`).FindSubmatch(text)
	if m == nil {
		p.t.Fatalf("there is no %s in\n%s", series, text)
	}
	value, err := strconv.ParseFloat(string(m[1]), 64)
	must(p.t, err)
	return value
}

// CountInLog counts a text in the log, which proxies of one site and port share.
func (p *Proxy) CountInLog(text string) int {
	p.t.Helper()
	log, err := os.ReadFile(p.Log)
	must(p.t, err)
	return strings.Count(string(log), text)
}
