package unprivileged

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestOthersMayChange(t *testing.T) {
	for _, c := range []struct {
		mode     fs.FileMode
		uid, gid uint32
		want     bool
	}{
		{0o755, 0, 50, false},
		{0o775, 0, 0, false},
		{0o775, 0, 50, true},
		{0o757, 0, 0, true},
		{0o500, 1000, 0, true},
		{fs.ModeSymlink | 0o777, 0, 0, false},
		{fs.ModeDir | fs.ModeSticky | 0o777, 0, 0, false},
		{fs.ModeSticky | 0o777, 0, 0, true},
	} {
		if got := othersMayChange(c.mode, c.uid, c.gid); got != c.want {
			t.Errorf("%v %d:%d: got %t", c.mode, c.uid, c.gid, got)
		}
	}
}

func TestTamperableFollowsLinks(t *testing.T) {
	dir, err := filepath.EvalSymlinks(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	open, link := filepath.Join(dir, "open"), filepath.Join(dir, "link")
	script := filepath.Join(dir, "fence")
	err = errors.Join(os.Mkdir(open, 0o755), os.Chmod(open, 0o777),
		os.WriteFile(script, nil, 0o755),
		os.Symlink(script, filepath.Join(open, "middle")), os.Symlink("open/middle", link))
	if err != nil {
		t.Fatal(err)
	}
	if got, err := Tamperable("", link); err != nil || !slices.Contains(got, open) {
		t.Errorf("want %s, got %v, %v", open, got, err)
	}
	if got, err := Tamperable("/bin/sh"); err != nil || len(got) > 0 {
		t.Errorf("/bin/sh: got %v, %v", got, err)
	}
}
