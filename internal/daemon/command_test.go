package daemon

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/urfave/cli/v2"

	"twok/internal/daemon/setting"
	"twok/internal/ui"
	"twok/testing/lab"
)

type echoConfig struct {
	Wait    time.Duration
	Mode    Mode
	Servers []string
	DataDir string
}

func (c echoConfig) Show(out io.Writer) error {
	_, err := fmt.Fprint(out, c.Wait, " ", c.Mode, " ", c.Servers)
	return err
}

func (echoConfig) Err() error { return nil }

type echoStatus struct {
	Config echoConfig
	Reload Reload
}

func (echoStatus) Healthy() bool { return true }

func (s echoStatus) Gauges(g Gauge) { g("echo_wait_seconds", "", s.Config.Wait.Seconds(), nil) }

func (s echoStatus) WithReload(r Reload) echoStatus {
	s.Reload = r
	return s
}

// echo is a daemon that shows its configuration in /health.
type echo struct {
	busy atomic.Bool

	mu      sync.Mutex
	configs []echoConfig // all that were in force
	stderr  strings.Builder
}

func (e *echo) Run(ctx context.Context) error {
	<-ctx.Done()
	return nil
}

func (e *echo) Reload(_ context.Context, cfg echoConfig) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	switch {
	case cfg.Wait < 0:
		return errors.New("wait is negative")
	case e.busy.Load():
		return fmt.Errorf("%w: it is fenced", ErrBusy)
	}
	e.configs = append(e.configs, cfg)
	return nil
}

func (e *echo) Status() echoStatus {
	e.mu.Lock()
	defer e.mu.Unlock()
	return echoStatus{Config: e.configs[len(e.configs)-1]}
}

func (*echo) Live() error                        { return nil }
func (*echo) Ready(context.Context) error        { return errors.New("never") }
func (*echo) Collectors() []prometheus.Collector { return nil }

func (e *echo) Write(b []byte) (int, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.stderr.Write(b)
}

func (e *echo) logged(text string) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return strings.Contains(e.stderr.String(), text)
}

// run runs `twok echo` with these arguments.
func (e *echo) run(ctx context.Context, stdout io.Writer, args ...string) error {
	command := Command[echoConfig, echoStatus]{
		Defaults: func() echoConfig { return echoConfig{Wait: time.Second, Mode: Enforce} },
		Settings: func(c *echoConfig) setting.Set {
			return setting.Set{
				setting.Duration(&c.Wait, "wait", ""), ModeSetting(&c.Mode),
				setting.List(&c.Servers, "servers", ""), setting.Text(&c.DataDir, "data-dir", "").AtStart(),
			}
		},
		New: func(ctx context.Context, cfg echoConfig, _ Process) (Daemon[echoConfig, echoStatus], error) {
			return e, e.Reload(ctx, cfg)
		},
		Tasks: []Task[echoConfig]{{Name: "check",
			Run: func(_ context.Context, cfg echoConfig, _ Process) (Report, error) { return cfg, nil }}},
	}.Bind(&cli.Command{Name: "echo", HideHelp: true})
	app := cli.App{Commands: []*cli.Command{command}, Writer: stdout, ErrWriter: e, HideHelp: true}
	return app.RunContext(ctx, append([]string{"twok", "echo"}, args...))
}

// running is an echo with its --config-dir and its health listener.
type running struct {
	*echo
	t        *testing.T
	dir, url string
}

func start(t *testing.T, args ...string) running {
	t.Parallel()
	free, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	address := free.Addr().String()
	r := running{&echo{}, t, t.TempDir(), "http://" + address}
	args = append(args, "--config-dir", r.dir, "--health-listen", address)
	if err := r.run(t.Context(), io.Discard, args...); !strings.Contains(ui.HintOf(err), "free port") {
		t.Fatalf("a port that is taken: %v", err)
	}
	if err := free.Close(); err != nil {
		t.Fatal(err)
	}
	done := make(chan error)
	go func() { done <- r.run(t.Context(), io.Discard, args...) }()
	t.Cleanup(func() {
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	r.await(InForce, "", time.Second)
	return r
}

func put(t *testing.T, dir, name, value string) {
	t.Helper()
	hidden := filepath.Join(dir, ".new")
	err := os.WriteFile(hidden, []byte(value+"\n"), 0o600)
	if err = errors.Join(err, os.Rename(hidden, filepath.Join(dir, name))); err != nil {
		t.Fatal(err)
	}
}

// await waits until /health has this state, a cause with this text, and this value of wait.
func (r running) await(state ReloadState, cause string, wait time.Duration) {
	r.t.Helper()
	lab.Eventually(r.t, "/health shows the reload", func(context.Context) error {
		answer := get(r.url + "/health")
		var st echoStatus
		if err := json.Unmarshal([]byte(strings.TrimPrefix(answer, "200 ")), &st); err != nil {
			return fmt.Errorf("%s: %w", answer, err)
		}
		if st.Reload.State != state || !strings.Contains(st.Reload.Cause, cause) || st.Config.Wait != wait {
			return errors.New(answer)
		}
		return nil
	})
}

func TestRoutes(t *testing.T) {
	r := start(t)
	for route, want := range map[string]string{
		"/livez": "200 ok", "/readyz": "503 never", "/other": "404", "/metrics": "echo_wait_seconds 1",
	} {
		if got := get(r.url + route); !strings.Contains(got, want) {
			t.Errorf("%s: %q, want %q", route, got, want)
		}
	}
}

func TestWrongSettingsAreRefused(t *testing.T) {
	r := start(t)
	put(t, r.dir, "wait", "-1s")
	r.await(Refused, "wait is negative", time.Second)
	put(t, r.dir, "wait", "7s")
	r.await(InForce, "", 7*time.Second)
	put(t, r.dir, "data-dir", "/elsewhere")
	r.await(Refused, "data-dir can only be changed with a restart", 7*time.Second)
}

func TestPendingReloadIsNotLoggedAndCanBeTakenBack(t *testing.T) {
	r := start(t)
	r.busy.Store(true)
	put(t, r.dir, "wait", "5s")
	r.await(Pending, "it is fenced", time.Second)
	if r.logged("a setting changed") {
		t.Error("the log says that a pending setting has changed")
	}
	put(t, r.dir, "wait", "soon")
	r.await(Refused, "soon", time.Second)
	r.busy.Store(false)
	put(t, r.dir, "wait", "9s")
	r.await(InForce, "", 9*time.Second)
	lab.Until(t, "the change is logged", func() bool { return r.logged(`"from":"1s","to":"9s"`) })
	r.mu.Lock()
	defer r.mu.Unlock()
	if slices.ContainsFunc(r.configs, func(c echoConfig) bool { return c.Wait == 5*time.Second }) {
		t.Error("a setting that was taken back has run")
	}
}

func TestOverriddenFileChangesNothing(t *testing.T) {
	r := start(t, "--mode", "enforce")
	put(t, r.dir, "mode", "off")
	lab.Until(t, "the log names the flag", func() bool { return r.logged(`"overridden_by":"--mode"`) })
	put(t, r.dir, "wait", "2s")
	r.await(InForce, "", 2*time.Second)
	if r.logged(`"to":"off"`) || r.Status().Config.Mode != Enforce {
		t.Error("the file counts as a change")
	}
}

func TestCheckReadsTheFiles(t *testing.T) {
	dir := t.TempDir()
	put(t, dir, "wait", "'7s'")
	put(t, dir, "mode", "observe")
	put(t, dir, "servers", "a:1, b:2\nc:3")
	put(t, dir, "..data", "Kubernetes' own")
	var out strings.Builder
	err := new(echo).run(t.Context(), &out, "--config-dir", dir, "--mode", "off", "--check")
	if err != nil || out.String() != "7s off [a:1 b:2 c:3]" {
		t.Errorf("%q, %v", &out, err)
	}
}

func TestWrongUsage(t *testing.T) {
	for name, value := range map[string]string{
		"wait": "soon", "check": "true", "json": "true", "nothing": "1", "config-dir": "/x",
	} {
		dir := t.TempDir()
		put(t, dir, name, value)
		err := new(echo).run(t.Context(), io.Discard, "--config-dir", dir, "--check")
		if ui.CodeOf(err) != ui.ExitUsage || !strings.Contains(err.Error(), name) || ui.HintOf(err) == "" {
			t.Errorf("the file %s with %s: %v", name, value, err)
		}
	}
	for _, args := range [][]string{{"--json"}, {"--config-dir", "/no/such/directory"}, {"word"}} {
		if err := new(echo).run(t.Context(), io.Discard, args...); ui.CodeOf(err) != ui.ExitUsage {
			t.Errorf("%q: %v", args, err)
		}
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
