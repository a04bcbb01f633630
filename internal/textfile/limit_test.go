package textfile

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestWhatIsNoSmallFileIsRefused(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	large, fifo := filepath.Join(dir, "large"), filepath.Join(dir, "fifo")
	must(t, errors.Join(os.WriteFile(large, nil, 0o600), os.Truncate(large, 300<<20), unix.Mkfifo(fifo, 0o600)))
	for name, want := range map[string]string{large: "8 MiB", "/dev/zero": "8 MiB", fifo: "is a pipe"} {
		_, readErr := Read(name)
		for _, err := range []error{readErr, CheckLimit(name)} {
			if err == nil || !strings.Contains(err.Error(), name) || !strings.Contains(err.Error(), want) {
				t.Errorf("%s: %v, want %q", name, err, want)
			}
		}
	}
	must(t, os.Truncate(large, Limit))
	for _, name := range []string{large, os.DevNull} {
		_, err := ReadBytes(name)
		must(t, errors.Join(err, CheckLimit(name)))
	}
}

func TestSecretFromAPipeOfTheShell(t *testing.T) {
	r, w, err := os.Pipe()
	must(t, err)
	defer r.Close()
	_, err = w.WriteString("secret\n")
	must(t, errors.Join(err, w.Close()))
	name := fmt.Sprintf("/dev/fd/%d", r.Fd())
	must(t, CheckLimit(name))
	if got, err := Secret(name); got != "secret" || err != nil {
		t.Errorf("%q, %v", got, err)
	}
}

func TestReplaceFollowsNoLink(t *testing.T) {
	dir := t.TempDir()
	name, victim := filepath.Join(dir, "file"), filepath.Join(dir, "victim")
	must(t, errors.Join(os.WriteFile(victim, []byte("old"), 0o600), os.Symlink(victim, name+".tmp")))
	must(t, Replace(name, []byte("new"), func(f *os.File) error { return f.Chmod(0o644) }))
	for file, want := range map[string]string{name: "new", victim: "old"} {
		if got, err := Read(file); got != want || err != nil {
			t.Errorf("%s: %q, %v", file, got, err)
		}
	}
}
