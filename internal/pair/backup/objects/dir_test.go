package objects

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
)

func TestDirRemovesWhatAKillHasLeft(t *testing.T) {
	root := t.TempDir()
	for name, age := range map[string]time.Duration{
		partialPrefix + "dead": time.Hour, partialPrefix + "live": time.Second, "other": time.Hour} {
		path, at := filepath.Join(root, name), time.Now().Add(-age)
		if err := errors.Join(os.WriteFile(path, nil, 0o600), os.Chtimes(path, at, at)); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Chmod(root, 0o770); err != nil { // shared by a group
		t.Fatal(err)
	}
	s := Dir(root)
	if err := s.Put(t.Context(), "a/b", strings.NewReader("text"), 4); err != nil {
		t.Fatal(err)
	}
	if info, err := os.Stat(root + "/a/b"); err != nil || info.Mode() != 0o660 {
		t.Errorf("the file: %v, %v", info, err)
	}
	if err := s.Put(t.Context(), "a/b", strings.NewReader("more"), 4); !errors.Is(err, fs.ErrExist) {
		t.Errorf("a second Put: %v", err)
	}
	r, err := s.Get(t.Context(), "a/b")
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	if text, err := io.ReadAll(r); err != nil || string(text) != "text" {
		t.Errorf("read %q, %v", text, err)
	}
	if err := s.Put(t.Context(), "c/d", strings.NewReader(""), 1<<60); !errors.Is(err, ErrFull) {
		t.Errorf("more than the disk holds: %v", err)
	}
	if err := s.Delete(t.Context(), "a/b"); err != nil {
		t.Fatal(err)
	}
	left, err := fs.Glob(os.DirFS(root), "*")
	if want := []string{partialPrefix + "live", "other"}; err != nil || !slices.Equal(left, want) {
		t.Errorf("left %q, %v; want %q", left, err, want)
	}
}

func TestRoomThatIsKept(t *testing.T) {
	const gb = 1e9
	for _, c := range []struct {
		total, free, size, inodes uint64
		full                      bool
	}{
		{10 * gb, 2 * gb, gb, 5000, false},
		{10 * gb, 2 * gb, gb + 1, 5000, true},
		{60 * gb, 4 * gb, gb, 5000, false},
		{60 * gb, 4 * gb, gb + 1, 5000, true},
		{900 * gb, 6 * gb, gb, 5000, false},
		{900 * gb, 6 * gb, gb + 1, 5000, true},
		{10 * gb, 9 * gb, 1, 999, true},
		{0, 0, gb, 5000, false},
	} {
		disk := syscall.Statfs_t{Bsize: 1, Blocks: c.total, Bavail: c.free, Files: 1e6, Ffree: c.inodes}
		if err := checkRoom(disk, c.size, gb); errors.Is(err, ErrFull) != c.full {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
