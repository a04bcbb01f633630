package main

import (
	"bytes"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"twok/internal/agent"
	"twok/internal/etcdproc"
	"twok/internal/preflight"
	"twok/testing/lab"
)

// Without an etcd the check refuses and says what is missing; with wrong usage it ends with 2. (On real pairs: testing/e2e.)
func TestAgentCheckUsage(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	check := func(want int, args ...string) (string, string) {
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

	out, stderr := check(exitError, with("--check")...)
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
	out, _ = check(exitError, with("--check", "--json", "--", "/bin/true", "--data-dir", "/elsewhere")...)
	var r struct {
		OK     bool
		Checks []preflight.Result
	}
	if err := json.Unmarshal([]byte(out), &r); err != nil || r.OK || len(r.Checks) != len(preflight.Checks()) {
		t.Fatalf("%v: %s", err, out)
	}
	for _, c := range r.Checks {
		for name, says := range map[string]string{"etcd-version": "is it etcd?", "etcd-flags": "/elsewhere", "etcd-process": "etcd-down", "arbiter-probe": "arbiter is unavailable"} {
			if c.Name == name && (c.State != preflight.Refused || !strings.Contains(c.Detail, says)) {
				t.Errorf("%+v, want %q", c, says)
			}
		}
	}
	if left, err := filepath.Glob(filepath.Join(dir, "*")); err != nil || len(left) != 0 {
		t.Errorf("left behind: %q, %v", left, err)
	}

	check(exitUsage, with("--json")...)
	check(exitUsage, with("--check", "--claim-after", "900ms", "--election-timeout", "1s")...)
	check(exitUsage, with("--check", "--head-start", "1h")...)
	check(exitUsage, "--check", "--data-dir", dir)
	check(exitUsage, "--check", "--data-dir", dir, "--arbiter", "ftp://x/y")
	check(exitUsage, with("--check", "--client-cert", "x")...)
	check(exitUsage, with("--check", "etcd")...)
	if _, err := os.Stat(dir); err != nil {
		t.Error(err)
	}
}

// An agent does not supervise an etcd that says another data directory than its own, or a default one: nothing is
// started and nothing is made. A wrapper that says none, and the same directory by another name, pass.
func TestSameDirectory(t *testing.T) {
	dir := t.TempDir()
	link := filepath.Join(t.TempDir(), "link")
	if err := os.Symlink(dir, link); err != nil {
		t.Fatal(err)
	}
	config := filepath.Join(t.TempDir(), "etcd.yml")
	if err := os.WriteFile(config, []byte("data-dir: /elsewhere\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	etcd := filepath.Join(t.TempDir(), "etcd")
	if err := os.WriteFile(etcd, []byte("#!/bin/sh\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		argv []string
		want string // empty: the same
	}{
		{[]string{etcd, "--data-dir", dir}, ""},
		{[]string{etcd, "--data-dir=" + dir + "/"}, ""},
		{[]string{etcd, "--data-dir", link}, ""},
		{[]string{"/bin/sh", "-c", "exec etcd --data-dir x"}, ""},
		{[]string{"/no/such/etcd", "--data-dir", "/elsewhere"}, ""},
		{[]string{etcd, "--data-dir", "/elsewhere"}, "has --data-dir /elsewhere, the agent " + dir},
		{[]string{etcd, "--config-file", config}, "has --data-dir /elsewhere"},
		{[]string{"/bin/sh", "-c", `"$@"`, "sh", etcd, "--data-dir", "/elsewhere"}, "has --data-dir /elsewhere"},
		{[]string{etcd}, "has --data-dir default.etcd"},
	} {
		e, err := etcdproc.NewSupervisor(etcdproc.Config{DataDir: dir, Argv: c.argv})
		if err != nil {
			t.Fatal(err)
		}
		err = sameDirectory(agent.Config{DataDir: dir, Etcd: e})
		if (c.want == "") != (err == nil) || (err != nil && (!strings.Contains(err.Error(), c.want) || codeOf(err) != exitUsage || hintOf(err) == "")) {
			t.Errorf("%q: %v, want %q", c.argv, err, c.want)
		}
	}
	process := os.Args
	os.Args = []string{"twok", "agent", "--data-dir", filepath.Join(dir, "new"), "--arbiter", "http://127.0.0.1:1/pair", "--", etcd, "--data-dir", dir}
	defer func() { os.Args = process }()
	var out, errs bytes.Buffer
	if code := run(lab.Context(t), os.Args, &out, &errs); code != exitUsage || !strings.Contains(errs.String(), "give both the same --data-dir") {
		t.Errorf("exit %d: %s", code, errs.String())
	}
	if names, err := os.ReadDir(dir); err != nil || len(names) != 0 {
		t.Errorf("made: %v, %v", names, err)
	}
}
