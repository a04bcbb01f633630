package main

import (
	"bytes"
	"context"
	"encoding/json"
	"net/http"
	"os"
	"strings"
	"testing"

	"twok/internal/ui"
	"twok/testing/lab"
)

// serveWith runs a server with these variables, and calls use with its URL if it starts.
func serveWith(t *testing.T, env map[string]string, use func(url string)) (code int, said string) {
	t.Helper()
	t.Setenv("TWOK_LISTEN", "127.0.0.1:0")
	t.Setenv("TWOK_DIR", t.TempDir())
	t.Setenv("TWOK_JSON", "true")
	for name, value := range env {
		t.Setenv(name, value)
	}
	ctx, stop := context.WithCancel(lab.Context(t))
	defer stop()
	out, done := make(lineWriter, 10), make(chan int, 1)
	var errs bytes.Buffer
	go func() { done <- run(ctx, []string{"twok", "arbiter", "serve"}, out, &errs) }()
	select {
	case code = <-done:
	case line := <-out:
		var ready struct{ URL, Dir string }
		if err := json.Unmarshal([]byte(line), &ready); err != nil || ready.Dir != os.Getenv("TWOK_DIR") {
			t.Fatalf("%v: %s", err, line)
		}
		use(ready.URL)
		stop()
		code = <-done
	}
	return code, errs.String()
}

// create is the status of a PUT that creates a value; 0 if there is no answer.
func create(t *testing.T, client *http.Client, url, token string) int {
	t.Helper()
	q, err := http.NewRequestWithContext(t.Context(), "PUT", url+"pair", strings.NewReader("x"))
	if err != nil {
		t.Fatal(err)
	}
	q.Close = true
	q.Header.Set("If-None-Match", "*")
	if token != "" {
		q.Header.Set("Authorization", "Bearer "+token)
	}
	resp, err := client.Do(q)
	if err != nil {
		return 0
	}
	defer resp.Body.Close()
	return resp.StatusCode
}

// A server with the former variables refuses whom it refused before an upgrade.
func TestServeFormerAccounts(t *testing.T) {
	former, now := write(t, "former\n"), write(t, "now\n")
	for name, c := range map[string]struct {
		env        map[string]string
		good, says string
	}{
		"tokens": {map[string]string{"TWOK_TOKENS_FILE": former},
			"former", "rename it to TWOK_SERVE_TOKENS_FILE"},
		"users": {map[string]string{"TWOK_USERS_FILE": write(t, "a:b\n")},
			"", "rename it to TWOK_SERVE_USERS_FILE"},
		"the new name is empty": {
			map[string]string{"TWOK_TOKENS_FILE": former, "TWOK_SERVE_TOKENS_FILE": ""},
			"former", "rename it to TWOK_SERVE_TOKENS_FILE"},
		"the new name wins": {
			map[string]string{"TWOK_TOKENS_FILE": former, "TWOK_SERVE_TOKENS_FILE": now},
			"now", "TWOK_TOKENS_FILE is not used"},
	} {
		t.Run(name, func(t *testing.T) {
			code, said := serveWith(t, c.env, func(url string) {
				for _, token := range []string{"", "former", "now"} {
					want := http.StatusUnauthorized
					if token != "" && token == c.good {
						want = http.StatusCreated
					}
					if got := create(t, http.DefaultClient, url, token); got != want {
						t.Errorf("with the token %q: %d, want %d", token, got, want)
					}
				}
			})
			if code != 0 || !strings.Contains(said, c.says) {
				t.Errorf("exit %d: %s", code, said)
			}
		})
	}
}

// TWOK_CLIENT_CA is the server's, or the server does not start. It is never just ignored.
func TestServeFormerClientCA(t *testing.T) {
	ca := lab.NewCA("test")
	cert, key := ca.Files(t)
	etcds, _ := lab.NewCA("etcd").Files(t)
	for name, c := range map[string]struct {
		env     map[string]string
		refusal string
	}{
		"former names only": {map[string]string{}, ""},
		"beside an agent":   {map[string]string{"TWOK_DATA_DIR": "/x"}, "TWOK_DATA_DIR is set"},
		"beside new names":  {map[string]string{"TWOK_SERVE_CERT": cert}, "has TWOK_SERVE_CERT"},
		"without TLS":       {map[string]string{"TWOK_CERT": "", "TWOK_KEY": ""}, "no certificate"},
		"each has its own": {map[string]string{"TWOK_DATA_DIR": "/x",
			"TWOK_CLIENT_CA": etcds, "TWOK_SERVE_CLIENT_CA": cert}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Setenv("TWOK_CERT", cert)
			t.Setenv("TWOK_KEY", key)
			t.Setenv("TWOK_CLIENT_CA", cert)
			code, said := serveWith(t, c.env, func(url string) {
				nobody := &http.Client{Transport: &http.Transport{TLSClientConfig: ca.Client()}}
				known := &http.Client{Transport: &http.Transport{TLSClientConfig: ca.Client(ca)}}
				if a, b := create(t, nobody, url, ""), create(t, known, url, ""); a != 0 || b != 201 {
					t.Errorf("%d without a certificate, %d with one", a, b)
				}
			})
			refused := code == ui.ExitUsage && strings.Contains(said, "hint: set TWOK_SERVE_CLIENT_CA")
			if c.refusal == "" && code != 0 || c.refusal != "" && !(refused && strings.Contains(said, c.refusal)) {
				t.Errorf("exit %d: %s", code, said)
			}
		})
	}
}
