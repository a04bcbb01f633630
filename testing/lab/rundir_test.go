package lab

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// RunDir removes the directories of dead runs. It leaves those of live runs, those with KeepFile,
// and unrelated ones.
func TestRunDir(t *testing.T) {
	tmp := t.TempDir()
	t.Setenv("TMPDIR", tmp)
	dead := exec.Command("true")
	if err := dead.Run(); err != nil {
		t.Fatal(err)
	}
	mine, remove, err := RunDir("twok-x-")
	if err != nil {
		t.Fatal(err)
	}
	names := map[string]bool{ // and whether they stay
		fmt.Sprintf("twok-x-%d-1", dead.Process.Pid): false, fmt.Sprintf("twok-x-%d-2", dead.Process.Pid): true,
		fmt.Sprintf("twok-y-%d-1", dead.Process.Pid): true, "twok-x-y-1": true, "other": true, filepath.Base(mine): true,
	}
	for n := range names {
		if err := os.MkdirAll(filepath.Join(tmp, n, "below"), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.WriteFile(filepath.Join(tmp, fmt.Sprintf("twok-x-%d-2", dead.Process.Pid), KeepFile), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	other, _, err := RunDir("twok-x-")
	if err != nil || other == mine {
		t.Fatalf("%s once more, %v", other, err)
	}
	for n, stays := range names {
		if _, err := os.Stat(filepath.Join(tmp, n)); (err == nil) != stays {
			t.Errorf("%s: it should stay: %t; %v", n, stays, err)
		}
	}
	if err := remove(); err != nil {
		t.Error(err)
	}
	if _, err := os.Stat(mine); err == nil {
		t.Error("the run's own directory is still there")
	}
}
