package main

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"twok/testing/lab"
)

// TestInstall: the copy is the program, also over an older one that runs, and an error leaves nothing.
func TestInstall(t *testing.T) {
	program := lab.Twok(t)
	dir := t.TempDir()
	path := filepath.Join(dir, "twok")
	if out, err := exec.Command(program, "install", path).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	if out, err := exec.Command(path, "install", path).CombinedOutput(); err != nil { // a running program's file
		t.Fatalf("over itself: %v: %s", err, out)
	}
	want, err := os.ReadFile(program)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := os.ReadFile(path); err != nil || !bytes.Equal(got, want) {
		t.Errorf("the copy has %d bytes of %d, %v", len(got), len(want), err)
	}
	if err := os.Mkdir(filepath.Join(dir, "taken"), 0o755); err != nil {
		t.Fatal(err)
	}
	for _, args := range [][]string{{}, {"a", "b"}, {filepath.Join(dir, "none", "twok")}, {filepath.Join(dir, "taken")}} {
		if out, err := exec.Command(program, append([]string{"install"}, args...)...).CombinedOutput(); err == nil {
			t.Errorf("install %q: no error: %s", args, out)
		}
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) != 2 {
		t.Errorf("left behind: %v, %v", left, err)
	}
}
