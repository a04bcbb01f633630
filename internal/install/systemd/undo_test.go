package systemd

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"
)

func TestSnapshotRestores(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("a restored directory belongs to root")
	}
	dir := t.TempDir()
	in := func(name string) string { return filepath.Join(dir, name) }
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	t.Setenv("PATH", dir)
	must(errors.Join(os.WriteFile(in("systemctl"), []byte("#!/bin/sh\n"), 0o700), os.Mkdir(in("d"), 0o755),
		os.WriteFile(in("d/obsolete"), []byte("old"), 0o600), os.WriteFile(in("target"), []byte("old"), 0o600),
		os.Symlink("target", in("link"))))
	p := Plan{Name: "twok-test.service", Unit: &Unit{}, Settings: &Settings{Path: in("new")},
		Files: []File{{Path: in("link")}}, Obsolete: []string{in("d/obsolete"), in("gone")}}
	s, err := p.Snapshot()
	must(err)
	must(errors.Join(os.RemoveAll(in("d")), os.WriteFile(in("link"), nil, 0), os.WriteFile(in("new"), nil, 0o600)))
	for _, want := range []bool{true, false} {
		if changed, err := s.Restore(t.Context(), io.Discard); changed != want || err != nil {
			t.Errorf("changed is %t: %v", changed, err)
		}
	}
	for _, name := range []string{"d/obsolete", "target"} {
		data, err := os.ReadFile(in(name))
		must(err)
		if info, err := os.Stat(in(name)); err != nil || string(data) != "old" || info.Mode() != 0o600 {
			t.Errorf("%s: %q, %v, %v", name, data, info, err)
		}
	}
	if _, err := os.Readlink(in("link")); err != nil || exists(in("new")) {
		t.Errorf("the link is gone, or the new file is not: %v", err)
	}
}

func TestAFailedWriteLeavesTheFilesAsTheyWere(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("the files belong to root")
	}
	dir := t.TempDir()
	token, dangling := filepath.Join(dir, "token"), filepath.Join(dir, "dangling")
	t.Setenv("PATH", dir)
	if err := errors.Join(os.WriteFile(filepath.Join(dir, "systemctl"), []byte("#!/bin/sh\n"), 0o700),
		os.WriteFile(token, []byte("old"), 0o600), os.Symlink("nowhere", dangling)); err != nil {
		t.Fatal(err)
	}
	p := Plan{Name: "twok-test.service", Unit: &Unit{},
		Settings: &Settings{Path: filepath.Join(dangling, "agent.env")},
		Files:    []File{{Path: token, Data: []byte("new")}}}
	before, err := p.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := p.Apply(t.Context(), io.Discard, before); !errors.Is(err, os.ErrExist) {
		t.Errorf("got %v", err)
	}
	if data, err := os.ReadFile(token); string(data) != "old" {
		t.Errorf("the token is %q: %v", data, err)
	}
}
