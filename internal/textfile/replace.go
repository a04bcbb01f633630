package textfile

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// Replace writes a file beside the old one and renames it, so that a crash leaves one of the two.
// After nil the new one survives a crash. It has the mode 0600, until setAccess gives it another
// mode or owner.
func Replace(name string, data []byte, setAccess func(*os.File) error) error {
	// The name is always the same, so that crashes leave no more than one such file. It is made anew,
	// because whoever owns the directory could have put a link there.
	next := name + ".tmp"
	if err := unix.Unlink(next); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return &fs.PathError{Op: "remove", Path: next, Err: err}
	}
	f, err := os.OpenFile(next, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	err = errors.Join(err, setAccess(f), f.Sync(), f.Close())
	if err == nil {
		err = os.Rename(next, name)
	}
	if err != nil {
		return errors.Join(err, os.Remove(next))
	}
	dir, err := os.Open(filepath.Dir(name))
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}
