package main

import (
	"bytes"
	"context"
	"encoding/json"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"twok/internal/ui"
	"twok/testing/lab"
)

func write(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// What is wrong with the credentials has no hint about URLs.
func TestHintOfCredentials(t *testing.T) {
	t.Setenv("TWOK_ARBITER_TOKEN_FILE", filepath.Join(t.TempDir(), "none"))
	_, err := arbiterRegister("http://127.0.0.1:1/pair")
	if ui.CodeOf(err) != ui.ExitUsage || !strings.Contains(ui.HintOf(err), "twok arbiter --help") || strings.Contains(ui.HintOf(err), "supported") {
		t.Errorf("%v, hint %q", err, ui.HintOf(err))
	}
	if _, err := arbiterRegister("ftp://127.0.0.1:1/pair"); !strings.HasPrefix(ui.HintOf(err), "supported URLs: ") {
		t.Errorf("%v, hint %q", err, ui.HintOf(err))
	}
}

// The embedded arbiter with TLS, client certificates and users; an agent's part
// comes from the environment.
func TestServeSecured(t *testing.T) {
	for listen, everywhere := range map[string]bool{"127.0.0.1:7379": false, "0.0.0.0:7379": true, "[::]:7379": true, "10.0.0.1:7379": false} {
		addr, err := net.ResolveTCPAddr("tcp", listen)
		if err != nil {
			t.Fatal(err)
		}
		if got := agentAdvice("http://x/", addr); strings.Contains(got, "instead of 127.0.0.1") != everywhere {
			t.Errorf("%s: %s", listen, got)
		}
	}
	cert, key := lab.NewCA("test").Files(t)
	first, err := os.ReadFile(cert)
	if err != nil {
		t.Fatal(err)
	}
	authorities, users := write(t, string(first)), write(t, "twok:right\n")
	ctx, stop := context.WithCancel(t.Context())
	out := make(lineWriter, 10)
	var errs bytes.Buffer
	done := make(chan int, 1)
	go func() {
		done <- run(ctx, []string{"twok", "arbiter", "serve", "--listen", "127.0.0.1:0", "--dir", t.TempDir(), "--json",
			"--cert", cert, "--key", key, "--client-ca", authorities, "--users-file", users}, out, &errs)
	}()
	var ready struct{ URL string }
	select {
	case line := <-out:
		if err := json.Unmarshal([]byte(line), &ready); err != nil || !strings.HasPrefix(ready.URL, "https://") {
			t.Fatalf("%v: %s", err, line)
		}
	case code := <-done:
		t.Fatalf("exit %d: %s", code, errs.String())
	case <-time.After(lab.WaitTimeout):
		t.Fatal("the arbiter does not start")
	}
	show := func(want int) {
		t.Helper()
		var stderr string
		for end := time.Now().Add(lab.WaitTimeout); time.Now().Before(end); {
			var code int
			_, stderr, code = twok(t, "arbiter", "show", "--arbiter", ready.URL+"pair")
			if code == want {
				return
			}
			if want != exitForbidden { // TLS 1.3 may break the connection before its alert is read
				break
			}
		}
		t.Errorf("want exit %d: %s", want, stderr)
	}
	show(exitMisconfigured) // nobody vouches for the certificate
	t.Setenv("TWOK_ARBITER_CA_FILE", write(t, string(first)))
	show(exitForbidden) // no client certificate
	t.Setenv("TWOK_ARBITER_CERT_FILE", write(t, string(first)))
	firstKey, err := os.ReadFile(key)
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("TWOK_ARBITER_KEY_FILE", write(t, string(firstKey)))
	show(exitForbidden) // no user
	t.Setenv("TWOK_ARBITER_USER", "twok")
	t.Setenv("TWOK_ARBITER_PASSWORD_FILE", write(t, "wrong\n"))
	show(exitForbidden)
	t.Setenv("TWOK_ARBITER_PASSWORD_FILE", write(t, "right\n"))
	show(exitAbsent)

	// Everything is rotated in place, and the arbiter goes on (F12).
	rotate := func(file string, from ...string) {
		t.Helper()
		var all []byte
		for _, f := range from {
			b, err := os.ReadFile(f)
			if err != nil {
				t.Fatal(err)
			}
			all = append(all, b...)
		}
		if err := os.WriteFile(file, all, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	newCert, newKey := lab.NewCA("test").Files(t)
	clientCert, clientKey := lab.NewCA("test").Files(t)
	t.Setenv("TWOK_ARBITER_CERT_FILE", clientCert)
	t.Setenv("TWOK_ARBITER_KEY_FILE", clientKey)
	show(exitForbidden) // signed by nobody whom the arbiter knows
	rotate(authorities, cert, clientCert)
	show(exitAbsent)
	rotate(key, newKey)
	rotate(cert, newCert)
	show(exitMisconfigured) // the client has the old authority
	t.Setenv("TWOK_ARBITER_CA_FILE", newCert)
	show(exitAbsent)
	rotate(authorities, newCert)
	show(exitForbidden)
	stop()
	if code := <-done; code != 0 {
		t.Errorf("exit %d: %s", code, errs.String())
	}
	for args, says := range map[string]string{
		"--cert x": "--cert and --key", "--client-ca " + cert: "--cert and --key", "--cert /nowhere --key /nowhere": "no such file",
		"--users-file /nowhere": "no such file", "--users-file " + key: "USER:PASSWORD",
		"--cert " + cert + " --key " + key + " --client-ca " + key: "no certificate",
	} {
		_, stderr, code := twok(t, append([]string{"arbiter", "serve", "--listen", "127.0.0.1:0", "--dir", t.TempDir()}, strings.Fields(args)...)...)
		if code != ui.ExitUsage || !strings.Contains(stderr, says) {
			t.Errorf("%s: exit %d: %s", args, code, stderr)
		}
	}
}

// The installer stores the text of a quota, and the service reads it again.
func TestServeQuotaKeepsItsValue(t *testing.T) {
	for typed, stored := range map[string]string{
		"0": "0B", "10GB": "10GB", "1500 mb": "1.5GB", "1GiB": "1073741824"} {
		size, err := parseSize(typed)
		if got := formatSize(size); err != nil || got != stored {
			t.Errorf("%s is stored as %s, want %s; %v", typed, got, stored, err)
		}
	}
	for _, typed := range []string{"", "-1", "much", "10EB"} {
		if size, err := parseSize(typed); err == nil {
			t.Errorf("%q is read as %d", typed, size)
		}
	}
}
