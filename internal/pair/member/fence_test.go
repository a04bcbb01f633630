package member

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"twok/internal/pair/failover"
)

func TestFenceKeepsItsReason(t *testing.T) {
	dir := t.TempDir()
	if err := os.MkdirAll(filepath.Dir(FencePath(dir)), 0o700); err != nil {
		t.Fatal(err)
	}
	// etcd leaves its own file there if it is killed while it tests the directory.
	if err := os.WriteFile(FencePath(dir), nil, 0o600); err != nil || Fenced(dir) != failover.None {
		t.Fatalf("etcd's file counts as %s: %v", Fenced(dir), err)
	}
	for _, why := range []failover.Reason{failover.StartWaits, failover.Overridden} {
		if err := Fence(dir, why); err != nil || Fenced(dir) != why {
			t.Fatalf("%s reads as %s: %v", why, Fenced(dir), err)
		}
	}
	readme := filepath.Join(FencePath(dir), fenceReadme)
	if text, err := os.ReadFile(readme); err != nil || !strings.Contains(string(text), "NOT DAMAGED") {
		t.Errorf("%q, %v", text, err)
	}
	if err := os.Remove(readme); err != nil || Fenced(dir) == failover.None {
		t.Errorf("a fence without its text counts as none: %v", err)
	}
	for range 2 {
		if err := Unfence(dir); err != nil || Fenced(dir) != failover.None {
			t.Errorf("after its removal: %s, %v", Fenced(dir), err)
		}
	}
}
