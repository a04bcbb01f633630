package agent

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.uber.org/zap"

	"twok/internal/daemon"
	etcdprocess "twok/internal/etcd/process"
	"twok/internal/ui"
)

// An agent does not supervise an etcd that says another data directory than its own, or a default
// one: nothing is started and nothing is made. A wrapper that says none, and the same directory by
// another name, pass.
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
		{[]string{etcd, "--data-dir", "/elsewhere"}, "has --data-dir /elsewhere, but the agent has " + dir},
		{[]string{etcd, "--config-file", config}, "has --data-dir /elsewhere"},
		{[]string{"/bin/sh", "-c", `"$@"`, "sh", etcd, "--data-dir", "/elsewhere"}, "has --data-dir /elsewhere"},
		{[]string{etcd}, "has --data-dir default.etcd"},
	} {
		e, err := etcdprocess.NewSupervisor(etcdprocess.Config{DataDir: dir, Argv: c.argv})
		if err != nil {
			t.Fatal(err)
		}
		err = sameDirectory(Config{DataDir: dir, Etcd: e})
		if (c.want == "") != (err == nil) || (err != nil && (!strings.Contains(err.Error(), c.want) || ui.CodeOf(err) != ui.ExitUsage || ui.HintOf(err) == "")) {
			t.Errorf("%q: %v, want %q", c.argv, err, c.want)
		}
	}
	cfg := Defaults()
	cfg.Given.DataDir = filepath.Join(dir, "new")
	cfg.ArbiterName = "http://127.0.0.1:1/pair"
	_, err := NewDaemon(t.Context(), cfg, daemon.Process{Log: zap.NewNop(), Args: []string{etcd, "--data-dir", dir}})
	if ui.CodeOf(err) != ui.ExitUsage || !strings.Contains(ui.HintOf(err), "use the same --data-dir") {
		t.Errorf("another directory: %v", err)
	}
	if names, err := os.ReadDir(dir); err != nil || len(names) != 0 {
		t.Errorf("made: %v, %v", names, err)
	}
}
