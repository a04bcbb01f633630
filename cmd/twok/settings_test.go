package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/urfave/cli/v2"
)

// agentWith runs `twok agent` with these arguments and f in the agent's place.
func agentWith(t *testing.T, f cli.ActionFunc, args ...string) error {
	t.Helper()
	c := agentCommand()
	c.Action = f
	a := &cli.App{Commands: []*cli.Command{c}, ExitErrHandler: func(*cli.Context, error) {}}
	prepare(a.Commands)
	return a.RunContext(t.Context(), append([]string{"twok", "agent"}, args...))
}

// TestSettingsFromFiles: a file stands for its flag, and what was typed or is in the
// environment wins.
func TestSettingsFromFiles(t *testing.T) {
	dir := t.TempDir()
	put := func(name, value string) {
		t.Helper()
		if err := os.WriteFile(filepath.Join(dir, name), []byte(value+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	put("arbiter", "http://127.0.0.1:1/pair")
	put("data-dir", dir)
	put("claim-after", "7s")
	put("mode", "observe")
	put("log-level", "error")
	put("..data", "Kubernetes' own")
	t.Setenv("TWOK_LOG_LEVEL", "warn")
	err := agentWith(t, func(c *cli.Context) error {
		if c.String("data-dir") != dir || c.Duration("claim-after") != 7*time.Second || c.String("mode") != "off" || c.String("log-level") != "warn" {
			t.Errorf("data-dir %s, claim-after %v, mode %s, log-level %s", c.String("data-dir"), c.Duration("claim-after"), c.String("mode"), c.String("log-level"))
		}
		if !c.IsSet("claim-after") || c.IsSet("head-start") {
			t.Error("a file must count as given, and a default must not")
		}
		return nil
	}, "--config-dir", dir, "--mode", "off")
	if err != nil {
		t.Fatal(err)
	}
	put("claim-after", "soon")
	err = agentWith(t, func(*cli.Context) error { t.Error("it started"); return nil }, "--config-dir", dir)
	if codeOf(err) != exitUsage || !strings.Contains(err.Error(), "claim-after") || hintOf(err) == "" {
		t.Errorf("a wrong setting at the start: %v", err)
	}
	err = agentWith(t, func(*cli.Context) error { t.Error("it started"); return nil }, "--config-dir", filepath.Join(dir, "none"))
	if codeOf(err) != exitUsage {
		t.Errorf("no directory: %v", err)
	}
}
