package daemon

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// echo is a service that tells its setting at /health, and what was refused at /readyz.
type echo struct {
	Health
	yield   chan struct{}
	refused atomic.Pointer[string]
	running *atomic.Int32
}

func (e *echo) Yield()             { close(e.yield) }
func (e *echo) Refused(why string) { e.refused.Store(&why) }

func (e *echo) Run(ctx context.Context) error {
	defer e.running.Add(-1)
	if e.running.Add(1) > 1 {
		return errors.New("two services run at once")
	}
	select {
	case <-ctx.Done():
	case <-e.yield:
	}
	return nil
}

func newEcho(v Values, running *atomic.Int32) (Service, error) {
	if v.Duration("wait") < 0 {
		return nil, errors.New("wait is negative")
	}
	e := &echo{yield: make(chan struct{}), running: running}
	e.Live = func() error { return nil }
	e.Ready = func(context.Context) error {
		if why := e.refused.Load(); why != nil && *why != "" {
			return errors.New(*why)
		}
		return nil
	}
	e.Status = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, v.Duration("wait"), " ", v.String("mode"), " ", v.StringSlice("servers"))
	})
	return e, nil
}

func TestRunFollowsItsFiles(t *testing.T) {
	dir := t.TempDir()
	put := func(name, value string) {
		t.Helper()
		hidden := filepath.Join(dir, ".new")
		err := os.WriteFile(hidden, []byte(value+"\n"), 0o600)
		if err = errors.Join(err, os.Rename(hidden, filepath.Join(dir, name))); err != nil {
			t.Fatal(err)
		}
	}
	free, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	put("wait", "7s")
	put("mode", "observe")
	put("servers", "a:1, b:2\nc:3")
	put("..data", "Kubernetes' own")
	s, err := Load("twok echo", []Option{
		{Name: configDir, Value: dir, Given: true},
		{Name: healthListen, Value: free.Addr().String(), Given: true},
		{Name: logLevel, Value: "fatal"},
		{Name: "wait", Kind: Duration, Value: "1s"},
		{Name: "mode", Value: "off", Given: true},
		{Name: "servers", Kind: List},
		{Name: "data-dir", AtStart: true},
		{Name: "yes", Kind: Bool, NoFile: true},
	})
	if err != nil {
		t.Fatal(err)
	}
	for name, value := range map[string]string{
		"wait": "soon", "yes": "true", "nothing": "1", "data-dir": "/elsewhere", configDir: "/x",
	} {
		if _, err := s.reload(map[string]string{name: value}); err == nil ||
			!strings.Contains(err.Error(), name) {
			t.Errorf("%s=%s: %v", name, value, err)
		}
	}
	log, err := NewLog(s.Values())
	if err != nil {
		t.Fatal(err)
	}
	var running, ended atomic.Int32
	cfg := Config{Settings: s, Log: log,
		Make: func(v Values) (Service, error) { return newEcho(v, &running) },
		End:  func() error { ended.Add(1); return nil }}
	if err := Run(t.Context(), cfg); !errors.As(err, new(ListenError)) {
		t.Fatalf("a port that is taken: %v", err)
	}
	if err := free.Close(); err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- Run(ctx, cfg) }()
	await := func(path, want string) {
		t.Helper()
		got := ""
		for end := time.Now().Add(time.Minute); got != want; time.Sleep(20 * time.Millisecond) {
			if got = get("http://" + free.Addr().String() + path); time.Now().After(end) {
				t.Fatalf("%s: %q, want %q", path, got, want)
			}
		}
	}
	await("/health", "200 7s off [a:1 b:2 c:3]")
	await("/livez", "200 ok")
	await("/other", "404 404 page not found")
	put("wait", "-1s")
	await("/readyz", "503 wait is negative")
	await("/health", "200 7s off [a:1 b:2 c:3]")
	put("wait", "7s")
	await("/readyz", "200 ok")
	put("wait", "9s")
	await("/health", "200 9s off [a:1 b:2 c:3]")
	stop()
	if err := <-done; err != nil || running.Load() != 0 || ended.Load() != 1 {
		t.Errorf("%v; %d services run, End was called %d times", err, running.Load(), ended.Load())
	}
}

// get returns the status and the body of an answer, or the error.
func get(url string) string {
	resp, err := http.Get(url)
	if err != nil {
		return err.Error()
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		return err.Error()
	}
	return fmt.Sprint(resp.StatusCode, " ", strings.TrimSpace(string(body)))
}
