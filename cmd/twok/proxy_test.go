package main

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"twok/internal/proxy"
	"twok/testing/lab"
)

// answering is a server that gives every request this status and body.
func answering(t *testing.T, status int, body string) *httptest.Server {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, body, status)
	}))
	t.Cleanup(s.Close)
	return s
}

func TestProxyRefusesAndChecks(t *testing.T) {
	t.Parallel()
	good, denying := answering(t, 200, "").URL, answering(t, 401, "").URL
	taken := strings.TrimPrefix(good, "http://")
	ports, err := lab.Ports(1)
	if err != nil {
		t.Fatal(err)
	}
	free := fmt.Sprint(ports[0])
	for _, c := range []struct {
		args string
		code int
		want string
	}{
		{"", 2, "needs --servers"},
		{"--servers a:1 --servers=b:1", 2, "--servers is given twice"},
		{"--servers ,", 2, "needs --servers"},
		{"--servers a", 2, `--servers: the server "a": it needs a port`},
		{"--servers a:1 --listen here", 2, "--listen here: write HOST:PORT"},
		{"--servers a:1 --json", 2, "--json requires --check"},
		{"--servers localhost:" + free + " --listen " + free, 2, "it is this proxy itself"},
		{"--servers a:1 --listen " + taken, 3, "choose another --listen"},
		{"--check --servers " + good, 0, "clients would go to the etcd at " + taken},
		{"--check --json --servers " + good, 0, `"ok": true`},
		{"--check --servers " + good + "," + denying, 1, "401 Unauthorized"},
		{"--check --servers " + taken, 1, "the port speaks plain HTTP"},
		{"--check --servers " + good + " --cert /no/such.pem", 1, "--cert: stat /no/such.pem"},
	} {
		code, stdout, stderr := cliSession(t, append([]string{"proxy"}, strings.Fields(c.args)...)...)
		if code != c.code || !strings.Contains(stdout+stderr, c.want) {
			t.Errorf("%s: exit %d, want %d and %q:\n%s%s", c.args, code, c.code, c.want, stdout, stderr)
		}
	}
}

// The program takes new settings without closing a connection, keeps the old ones if the new ones
// are wrong, answers its four routes, and ends at SIGTERM.
func TestProxyRuns(t *testing.T) {
	t.Parallel()
	a, b := answering(t, 200, "a"), answering(t, 200, "b")
	ports, err := lab.Ports(2)
	if err != nil {
		t.Fatal(err)
	}
	listen, health := fmt.Sprint("127.0.0.1:", ports[0]), fmt.Sprint("127.0.0.1:", ports[1])
	dir := t.TempDir()
	servers := func(list string) {
		aside := filepath.Join(dir, ".new")
		err := os.WriteFile(aside, []byte(list), 0o600)
		if err != nil || os.Rename(aside, filepath.Join(dir, "servers")) != nil {
			t.Fatal("the setting was not written", err)
		}
	}
	servers(a.URL)
	cmd := exec.CommandContext(lab.Context(t), lab.Twok(t), "proxy", "--config-dir", dir,
		"--listen", fmt.Sprint(ports[0]))
	// An agent's variable must not reach the proxy.
	cmd.Env = append(os.Environ(), "TWOK_PROXY_HEALTH_LISTEN="+health, "TWOK_LOG_LEVEL=wrong")
	var log strings.Builder
	cmd.Stderr = &log
	if cmd.Start() != nil {
		t.Fatal("the program did not start")
	}
	get := func(url, want string) (body string) {
		t.Helper()
		lab.Eventually(t, url, func(context.Context) error {
			resp, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(
				httptest.NewRequest(http.MethodGet, "http://"+url, nil))
			if err != nil {
				return err
			}
			defer resp.Body.Close()
			text, err := io.ReadAll(resp.Body)
			body = string(text)
			if !strings.Contains(fmt.Sprint(resp.StatusCode, " ", body), want) {
				return fmt.Errorf("%d %s", resp.StatusCode, body)
			}
			return err
		})
		return body
	}
	get(health+"/readyz", "200 ok")
	old, err := net.Dial("tcp", listen)
	if err != nil {
		t.Fatal(err)
	}
	defer old.Close()
	stillAtA := func() {
		t.Helper()
		io.WriteString(old, "GET / HTTP/1.1\r\nHost: x\r\n\r\n")
		resp, err := http.ReadResponse(bufio.NewReader(old), nil)
		if err != nil {
			t.Fatal(err)
		}
		if text, _ := io.ReadAll(resp.Body); string(text) != "a\n" {
			t.Fatalf("the old connection answers %q", text)
		}
	}
	stillAtA()
	servers("# the new site\r\n" + b.URL + "\r\n")
	get(listen+"/", "200 b")
	servers("nonsense")
	var st proxy.Status
	err = json.Unmarshal([]byte(get(health+"/health", "settings_error")), &st)
	if err != nil || !st.Ready || st.Listen != listen || "http://"+st.Current != b.URL {
		t.Errorf("%v: %+v", err, st)
	}
	stillAtA()

	page, err := os.ReadFile("../../docs/proxy.md")
	if err != nil {
		t.Fatal(err)
	}
	metrics := get(health+"/metrics", "twok_proxy_switches_total 1")
	for _, m := range regexp.MustCompile(`TYPE (twok_\w+)`).FindAllStringSubmatch(metrics, -1) {
		if !strings.Contains(string(page), "`"+m[1]+"`") {
			t.Errorf("docs/proxy.md lacks %s", m[1])
		}
	}
	for _, name := range regexp.MustCompile(`twok_proxy_\w+`).FindAllString(string(page), -1) {
		if !strings.Contains(metrics, "TYPE "+name+" ") {
			t.Errorf("docs/proxy.md names %s, which does not exist", name)
		}
	}

	b.Close()
	get(health+"/readyz", "503 no server is known to be ready")
	get(health+"/livez", "200 ok")
	cmd.Process.Signal(syscall.SIGTERM)
	if cmd.Wait() != nil {
		t.Errorf("%v:\n%s", cmd.ProcessState, log.String())
	}
}

// Each variable of the shipped file is a flag's, also those that are commented out.
func TestShippedProxyEnvironment(t *testing.T) {
	text, err := os.ReadFile("../../deploy/systemd/proxy.env")
	if err != nil {
		t.Fatal(err)
	}
	_, help, _ := cliSession(t, "proxy", "--help")
	names := regexp.MustCompile(`(?m)^#?(TWOK_\w+)=`).FindAllStringSubmatch(string(text), -1)
	for _, m := range names {
		if !strings.Contains(help, "$"+m[1]+"]") {
			t.Errorf("twok proxy does not read %s", m[1])
		}
	}
	if len(names) < 3 {
		t.Errorf("the file has %d variables", len(names))
	}
}
