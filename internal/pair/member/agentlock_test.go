package member

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

// A second agent does not start although somebody removed the lock file of the first one: it would
// take the other's claim for that of a copy of the disk, and stop the survivor.
func TestAgentLockWithoutItsFile(t *testing.T) {
	dir := t.TempDir()
	first, err := AgentLock(dir)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Remove(filepath.Join(dir, AgentLockName)); err != nil {
		t.Fatal(err)
	}
	if second, err := AgentLock(dir); !errors.Is(err, ErrHeld) {
		t.Fatalf("a second agent runs: %v, %v", second, err)
	}
	if err := first.Close(); err != nil {
		t.Fatal(err)
	}
	third, err := AgentLock(dir)
	if err != nil {
		t.Fatalf("after the first agent's end: %v", err)
	}
	if err := third.Close(); err != nil {
		t.Fatal(err)
	}
}
