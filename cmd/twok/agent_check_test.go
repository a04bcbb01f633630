package main

import (
	"bytes"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"twok/internal/daemon/check"
	"twok/internal/pair/preflight"
	"twok/internal/ui"
	"twok/testing/lab"
)

// Without an etcd the check refuses and says what is missing; with wrong usage it ends with 2. (On real pairs: testing/e2e.)
func TestAgentCheckUsage(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	runCheck := func(want int, args ...string) (string, string) {
		t.Helper()
		var out, errs bytes.Buffer
		cmd := exec.Command(lab.Twok(t), append([]string{"agent"}, args...)...)
		cmd.Stdout, cmd.Stderr = &out, &errs
		if err := cmd.Run(); cmd.ProcessState.ExitCode() != want {
			t.Errorf("%q: %v, want %d: %s%s", args, err, want, out.String(), errs.String())
		}
		return out.String(), errs.String()
	}
	base := []string{"--data-dir", dir, "--arbiter", "http://127.0.0.1:1/pair", "--client-url", "http://127.0.0.1:1", "--peer-url", "http://127.0.0.1:1"}
	with := func(more ...string) []string { return append(append([]string{}, base...), more...) }

	out, stderr := runCheck(ui.ExitError, with("--check")...)
	for line := range strings.Lines(out) {
		if words := strings.Fields(line); len(line) > 81 && len(words) > 3 {
			t.Errorf("%d columns: %s", len(line)-1, line)
		}
	}
	if !strings.HasPrefix(out, "REFUSED  etcd-process\n") || !strings.Contains(out, "\nNOT CHECKED, because etcd-process ") || strings.Count(stderr, "\n") != 6 ||
		!strings.HasPrefix(stderr, "checking the data directory") ||
		!strings.Contains(stderr, "twok: error: this member cannot be armed: ") || !strings.Contains(stderr, "#check-") {
		t.Errorf("%s%s", out, stderr)
	}

	// In supervise mode a program that is no etcd is named, and what it was told is read.
	out, _ = runCheck(ui.ExitError, with("--check", "--json", "--", "/bin/true", "--data-dir", "/elsewhere")...)
	var r struct {
		OK     bool
		Checks []check.Result
	}
	if err := json.Unmarshal([]byte(out), &r); err != nil || r.OK || len(r.Checks) != len(preflight.Checks()) {
		t.Fatalf("%v: %s", err, out)
	}
	for _, c := range r.Checks {
		for name, says := range map[string]string{"etcd-version": "is it etcd?", "etcd-flags": "/elsewhere", "etcd-process": "etcd-down", "arbiter-probe": "arbiter is unavailable"} {
			if c.Name == name && (c.State != check.Refused || !strings.Contains(c.Detail, says)) {
				t.Errorf("%+v, want %q", c, says)
			}
		}
	}
	if left, err := filepath.Glob(filepath.Join(dir, "*")); err != nil || len(left) != 0 {
		t.Errorf("left behind: %q, %v", left, err)
	}

	runCheck(ui.ExitUsage, with("--json")...)
	runCheck(ui.ExitUsage, with("--check", "--claim-after", "400ms", "--election-timeout", "1s")...)
	runCheck(ui.ExitUsage, with("--check", "--head-start", "1h")...)
	runCheck(ui.ExitUsage, "--check", "--data-dir", dir)
	runCheck(ui.ExitUsage, "--check", "--data-dir", dir, "--arbiter", "ftp://x/y")
	runCheck(ui.ExitUsage, with("--check", "--client-cert", "x")...)
	runCheck(ui.ExitUsage, with("--check", "etcd")...)
	if _, err := os.Stat(dir); err != nil {
		t.Error(err)
	}
}
