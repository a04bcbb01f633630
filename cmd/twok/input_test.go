package main

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"twok/internal/ui"
	"twok/testing/lab"
)

// program runs the real twok in a directory with these files, and returns all that it prints.
func program(t *testing.T, files map[string]string, env []string, args ...string) (string, int) {
	cmd := exec.CommandContext(lab.Context(t), lab.Twok(t), args...)
	cmd.Dir, cmd.Env = saved(t, files), append([]string{"PATH=" + os.Getenv("PATH")}, env...)
	out, _ := cmd.CombinedOutput()
	return string(out), cmd.ProcessState.ExitCode()
}

func saved(t *testing.T, files map[string]string) string {
	dir := t.TempDir()
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// servingFrom starts the arbiter in a directory with these files, and returns its URL.
func servingFrom(t *testing.T, files map[string]string, args ...string) string {
	cmd := exec.CommandContext(t.Context(), lab.Twok(t), append([]string{"arbiter", "serve",
		"--json", "--listen", "127.0.0.1:0", "--dir", "records"}, args...)...)
	cmd.Dir, cmd.Stderr = saved(t, files), os.Stderr
	out, err := cmd.StdoutPipe()
	if err = cmp.Or(err, cmd.Start()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { cmd.Wait() })
	var ready struct{ URL string }
	if err := json.NewDecoder(bufio.NewReader(out)).Decode(&ready); err != nil {
		t.Fatal(err)
	}
	return ready.URL
}

func utf16LE(text string) string {
	return "\xff\xfe" + strings.Join(strings.Split(text, ""), "\x00") + "\x00"
}

// A token means the same however it was saved, at either side. A record that is absent shows that
// the server let the client in.
func TestSecretsAsSaved(t *testing.T) {
	t.Parallel()
	const plain = "s3cr3t\n"
	show := func(t *testing.T, url, token string) (string, int) {
		return program(t, map[string]string{"token": token}, []string{"TWOK_ARBITER_TOKEN_FILE=token"},
			"arbiter", "show", "--arbiter", url+"pair")
	}
	usual := servingFrom(t, map[string]string{"tokens": plain}, "--tokens-file", "tokens")
	for token, want := range map[string]int{
		"s3cr3t \n": exitAbsent, "\ufeffs3cr3t\r\n": exitAbsent, "# my pair\n\ns3cr3t\n\n": exitAbsent,
		"\ts3cr3t": exitAbsent, utf16LE("s3cr3t\r\n"): exitAbsent,
		"\"s3cr3t\"\n": exitForbidden, "Bearer s3cr3t\n": exitForbidden,
	} {
		t.Run(fmt.Sprintf("%q", token), func(t *testing.T) {
			odd := servingFrom(t, map[string]string{"tokens": token}, "--tokens-file", "tokens")
			for _, side := range [][2]string{{usual, token}, {odd, plain}} {
				out, code := show(t, side[0], side[1])
				if code != want || want == exitForbidden && !strings.Contains(out, "quotes or the word") ||
					strings.Contains(out, "s3cr3t") {
					t.Errorf("the client has %q: exit %d, want %d: %s", side[1], code, want, out)
				}
			}
			if out, code := show(t, odd, token); code != exitAbsent {
				t.Errorf("at both sides: exit %d: %s", code, out)
			}
		})
	}
}

func TestAccountsLimitedToNames(t *testing.T) {
	t.Parallel()
	url := servingFrom(t, map[string]string{"tokens": "shop token old\n",
		"access": "# who\r\nshop, /shop2 token new\r\nteam/*\tuser  al:a b\r\n"},
		"--tokens-file", "tokens", "--access-file", "access")
	for _, c := range []struct {
		secret, key string
		want        int
	}{
		{"new", "shop", 201}, {"new", "shop2", 201}, {"new", "shop.probe.0a", 201},
		{"new", "shop3", 403}, {"new", "shop/x", 403}, {"new", "team/x", 403}, {"new", "shop.probe.a/b", 403},
		{"al:a b", "team/x", 201}, {"al:a b", "teams", 403}, {"al:a b", "shop", 403}, {"al:a", "team/y", 401},
		{"shop token old", "anything", 201}, {"old", "shop", 401}, // a line of --tokens-file is one token
	} {
		for _, method := range []string{http.MethodPut, http.MethodGet} {
			req, _ := http.NewRequestWithContext(t.Context(), method, url+c.key, nil)
			req.Header.Set("If-None-Match", "*")
			req.Header.Set("Authorization", "Bearer "+c.secret)
			if user, password, ok := strings.Cut(c.secret, ":"); ok {
				req.SetBasicAuth(user, password)
			}
			resp, err := http.DefaultClient.Do(req)
			if err != nil {
				t.Fatal(err)
			}
			resp.Body.Close()
			if got := resp.StatusCode; got != c.want && (got != 200 || c.want != 201) {
				t.Errorf("%s %s as %q: %d, want %d", method, c.key, c.secret, got, c.want)
			}
		}
	}
	out, code := program(t, map[string]string{"token": "new"}, []string{"TWOK_ARBITER_TOKEN_FILE=token"},
		"arbiter", "probe", "--rounds", "1", url+"shop")
	if code != 0 {
		t.Errorf("the probe: exit %d: %s", code, out)
	}
	for _, line := range []string{"s3cr3t", "a*b token s3cr3t", "shop user s3cr3t"} {
		out, code := program(t, map[string]string{"access": line}, nil, "arbiter", "serve",
			"--listen", "127.0.0.1:0", "--dir", "records", "--access-file", "access")
		if code != ui.ExitUsage || !strings.Contains(out, "entry 1") || strings.Contains(out, "s3cr3t") {
			t.Errorf("%q: exit %d: %s", line, code, out)
		}
	}
}

func TestCertificatesAsSaved(t *testing.T) {
	t.Parallel()
	ca := lab.NewCA("CA")
	own, _ := ca.PEM()
	other, _ := lab.NewCA("another").PEM()
	cert, key := ca.Issue("arbiter").PEM()
	url := servingFrom(t, map[string]string{"cert": "\ufeff" + string(cert), "key": utf16LE(string(key))},
		"--cert", "cert", "--key", "key")
	for name, text := range map[string]string{
		"BOM":                "\ufeff" + string(own),
		"first of a bundle":  "\ufeff" + string(own) + string(other),
		"second of a bundle": string(other) + "\ufeff" + strings.ReplaceAll(string(own), "\n", "\r\n"),
		"no line end":        strings.TrimSpace(string(other)) + string(own),
		"indented":           "  " + strings.ReplaceAll(string(own), "\n", "\n  "),
		"on one line":        strings.ReplaceAll(string(own), "\n", " "),
		"DER":                string(ca.Leaf.Raw),
	} {
		out, code := program(t, map[string]string{"ca": text}, []string{"TWOK_ARBITER_CA_FILE=ca"},
			"arbiter", "show", "--arbiter", url+"pair")
		if code != exitAbsent {
			t.Errorf("%s: exit %d: %s", name, code, out)
		}
	}
}

func TestValuesAsTyped(t *testing.T) {
	t.Parallel()
	url := servingFrom(t, nil) + "pair"
	cert, key := lab.NewCA("CA").Files(t)
	n := lab.NewNode(t, lab.Versions()[0])
	n.ClientURL = strings.Replace(n.ClientURL, "http", "https", 1)
	n.Start("--cert-file", cert, "--key-file", key)
	secure, dead := strings.TrimPrefix(n.ClientURL, "https://"), lab.FreeAddress(t)
	lab.Eventually(t, "etcd answers", func(context.Context) error {
		out, _ := program(t, nil, nil, "status", "--endpoints", n.ClientURL, "--client-ca", cert, "--agents", dead)
		if !strings.Contains(out, "leader") {
			return fmt.Errorf("%s", out)
		}
		return nil
	})
	check := "agent --check --data-dir . --peer-url http://" + dead + " --client-url http://" + dead
	for _, c := range []struct {
		args, env string
		files     map[string]string
		want      string
	}{
		{args: "arbiter show --arbiter " + url + "/", want: "absent"},
		{args: "arbiter show --arbiter HTTP" + url[4:], want: "absent"},
		{args: "arbiter probe --rounds 1 " + url + "/", want: url + ".probe.cli"},
		{args: "arbiter show", env: "TWOK_ARBITER=" + url + "\r,TWOK_TIMEOUT=1min\r,TWOK_JSON=No\r", want: "absent"},
		{args: "pause --for 1d --arbiter " + url, want: "absent"},
		{args: "pause --for=30 --arbiter " + url, want: "needs a unit, such as 20s"},
		{args: "status --agents " + dead + " --client-ca " + cert + " --endpoints " + secure, want: "leader"},
		{args: "status --timeout 1s --agents " + dead + " --endpoints http://" + secure, want: "speaks TLS: write https://"},
		{args: "status --timeout 100ms --endpoints " + dead + " --agents http://" + dead + "/", want: "agent at " + dead + ": dial"},
		{args: check + " --json --arbiter " + url + " --client-url http://" + secure, want: "speaks TLS: write https://"},
		{args: "arbiter show --config-dir .", want: "absent", files: map[string]string{
			"arbiter": "\ufeff# ours\r\n\"" + url + "\"\r\n", "timeout": "1 hour"}},
		{args: "agent --config-dir . --head-start 1h" + check[13:], want: "head-start is 1h",
			files: map[string]string{"arbiter": url, "mode": "\ufeffObserve\n", "mode~": "x", "#mode#": "x", "mode.bak": "x"}},
		{args: check + " --config-dir .", want: "needs a unit, such as 20s",
			files: map[string]string{"arbiter": url, "claim-after": "20\n"}},
		{args: "arbiter show --arbiter https://me:s3cr3t/s3cr3t@" + dead + "/pair", want: "credentials do not belong"},
		{args: "arbiter show --arbiter s3://b/k?endpoint=http://me:s3cr3t@" + dead, want: "credentials do not belong"},
		{args: "arbiter show http://me:s3cr3t@" + dead + "/pair", want: "a URL goes after its flag"},
		{args: "status --timeout 100ms --agents " + dead + " --endpoints http://me:s3cr3t,s3cr3t@" + dead, want: "are not used"},
	} {
		t.Run(strings.Join(strings.Fields(c.args)[:2], " "), func(t *testing.T) {
			t.Parallel()
			out, _ := program(t, c.files, strings.Split(c.env, ","), strings.Fields(c.args)...)
			if !strings.Contains(out, c.want) || strings.Contains(out, "s3cr3t") {
				t.Errorf("%s %s: want %q and no password:\n%s", c.env, c.args, c.want, out)
			}
		})
	}
}

// An agent names a mistyped variable in its log, at /health and in its check, and a password nowhere.
func TestAgentNamesTyposAndNoPassword(t *testing.T) {
	t.Parallel()
	cert, key := lab.NewCA("CA").Files(t)
	n := lab.NewNode(t, lab.Versions()[0])
	n.ClientURL = strings.Replace(n.ClientURL, "http", "https", 1)
	n.Start("--cert-file", cert, "--key-file", key)
	health, log := lab.FreeAddress(t), filepath.Join(t.TempDir(), "log")
	env := []string{"TWOK_MOD=observe", "TWOK_ARBITER_SERVICE_HOST=x", "TWOK_ARBITER=" + servingFrom(t, nil) + "pair",
		"TWOK_DATA_DIR=" + n.DataDir, "TWOK_PEER_URL=" + n.PeerURL, "TWOK_CLIENT_CA=" + cert, "TWOK_HEALTH_LISTEN=" + health,
		"TWOK_CLIENT_URL=" + strings.Replace(n.ClientURL, "//", "//root:s3cr3t@", 1)}
	procs, err := lab.NewProcesses(nil)
	if err != nil {
		t.Fatal(err)
	}
	defer procs.Close()
	if _, err := procs.Start("a", log, env, lab.Twok(t), "agent"); err != nil {
		t.Fatal(err)
	}
	printed := map[string]string{}
	for _, page := range [][2]string{{"/health", `"clock"`}, {"/metrics", `certificate="https`}} {
		lab.Until(t, page[0]+" shows the checks", func() bool {
			resp, err := http.Get("http://" + health + page[0])
			if err != nil {
				return false
			}
			defer resp.Body.Close()
			b, _ := io.ReadAll(resp.Body)
			printed[page[0]] = string(b)
			return strings.Contains(string(b), page[1])
		})
	}
	printed["--check"], _ = program(t, nil, env, "agent", "--check")
	b, _ := os.ReadFile(log)
	printed["the log"] = string(b)
	for where, text := range printed {
		named := strings.Contains(text, "TWOK_MOD is not a known setting") && strings.Contains(text, "TWOK_MODE")
		if !named && where != "/metrics" || strings.Contains(text, "s3cr3t") || strings.Contains(text, "SERVICE_HOST") {
			t.Errorf("%s: want TWOK_MOD with TWOK_MODE, and no password:\n%s", where, text)
		}
	}
}

func TestKeyInPlaceOfItsPath(t *testing.T) {
	const key = "-----BEGIN PRIVATE KEY-----\nSECRET\n-----END PRIVATE KEY-----\n"
	refused := func(t *testing.T, origin string, args ...string) {
		stdout, stderr, code := twok(t, args...)
		if code != 2 || strings.Contains(stdout+stderr, "SECRET") || !strings.Contains(stderr, origin+" contains a key") {
			t.Errorf("exit %d: %s%s", code, stdout, stderr)
		}
	}
	check := []string{"proxy", "--check", "--servers", "127.0.0.1:1"}
	t.Run("file", func(t *testing.T) {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, "key"), []byte(key), 0o600); err != nil {
			t.Fatal(err)
		}
		refused(t, "key", append(check, "--config-dir", dir)...)
	})
	for _, name := range []string{"TWOK_PROXY_KEY", "TWOK_ARBITER_KEY_FILE"} {
		t.Run(name, func(t *testing.T) {
			t.Setenv(name, key)
			refused(t, name, check...)
		})
	}
}

func TestJoinTokenIsNoArgument(t *testing.T) {
	const token = "twok-join-1.aHVudGVyMiBodW50ZXIyIGh1bnRlcjI.00000000"
	t.Setenv("TWOK_JOIN_FILE", token)
	for _, args := range [][]string{{"--join", token}, {"--join=" + token}, {"--join-file", token}, nil} {
		out, errs, code := twok(t, append([]string{"service", "install", "agent", "--print"}, args...)...)
		if code != 2 || strings.Contains(out+errs, token) || !strings.Contains(errs, "paste") {
			t.Errorf("%q: exit %d: %s%s", args, code, out, errs)
		}
	}
}

func TestPasswordIsNotPrinted(t *testing.T) {
	for _, args := range [][]string{{"--user", "root:hunter2"}, {"--user", "root", "--password", "hunter2"}} {
		out, errs, code := twok(t, append([]string{"service", "install", "agent", "--print"}, args...)...)
		if code != 2 || strings.Contains(out+errs, "hunter2") || !strings.Contains(errs, "password") {
			t.Errorf("%q: exit %d: %s%s", args, code, out, errs)
		}
	}
}
