package main

import (
	"bytes"
	"context"
	"encoding/json"
	"os"
	"strings"
	"testing"

	"twok/internal/ui"
	"twok/testing/lab"
)

// serveWith runs a server with these variables, and calls use with its URL if it starts.
func serveWith(t *testing.T, env map[string]string, use func(url string)) (code int, said string) {
	t.Helper()
	t.Setenv("TWOK_SERVE_LISTEN", "127.0.0.1:0")
	t.Setenv("TWOK_SERVE_DIR", t.TempDir())
	t.Setenv("TWOK_SERVE_JSON", "true")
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
		if err := json.Unmarshal([]byte(line), &ready); err != nil || ready.Dir != os.Getenv("TWOK_SERVE_DIR") {
			t.Fatalf("%v: %s", err, line)
		}
		use(ready.URL)
		stop()
		code = <-done
	}
	return code, errs.String()
}

// A server that ignored a former variable would admit everybody.
func TestServeRefusesFormerVariables(t *testing.T) {
	for _, name := range []string{"USERS_FILE", "TOKENS_FILE", "CLIENT_CA", "CERT", "KEY"} {
		t.Run(name, func(t *testing.T) {
			code, said := serveWith(t, map[string]string{"TWOK_" + name: "file", "TWOK_SERVE_" + name: ""},
				func(string) { t.Error("it has started") })
			if code != ui.ExitUsage || !strings.Contains(said, "TWOK_"+name+" to TWOK_SERVE_"+name) {
				t.Errorf("exit %d: %s", code, said)
			}
		})
	}
}

func TestServeIsClosedBeyondLoopback(t *testing.T) {
	for _, c := range []struct {
		o         serveOptions
		anonymous bool
		refusal   string
	}{
		{serveOptions{listen: "127.0.0.1:7379"}, true, ""},
		{serveOptions{listen: "localhost:7379"}, false, ""},
		{serveOptions{listen: ":7379"}, true, "anyone"},
		{serveOptions{listen: "0.0.0.0:7379", cert: "cert.pem"}, true, "anyone"},
		{serveOptions{listen: "[::]:7379"}, false, "plain HTTP"},
		{serveOptions{listen: "192.0.2.1:7379", cert: "cert.pem"}, false, ""},
		{serveOptions{listen: ":7379", insecure: true}, true, ""},
	} {
		err := c.o.refuseOpenAccess(c.anonymous)
		if (err == nil) != (c.refusal == "") || err != nil && !strings.Contains(err.Error(), c.refusal) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
