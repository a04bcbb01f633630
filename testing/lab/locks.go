package lab

import (
	"bytes"
	"fmt"
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// FlockWaiters counts the callers that are blocked waiting for the flock of a file.
func FlockWaiters(t testing.TB, path string) int {
	t.Helper()
	var st unix.Stat_t
	if err := unix.Stat(path, &st); err != nil {
		t.Fatal(err)
	}
	b, err := os.ReadFile("/proc/locks")
	if err != nil {
		t.Fatal(err)
	}
	n := 0
	for line := range bytes.Lines(b) {
		if l := string(line); strings.Contains(l, "-> FLOCK") && strings.Contains(l, fmt.Sprintf(":%d ", st.Ino)) {
			n++
		}
	}
	return n
}
