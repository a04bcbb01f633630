package lab

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// KeepFile is the name of a marker file. RunDir does not remove a directory that contains it.
const KeepFile = "kept"

// RunDir makes a temporary directory for this run of a program, and remove removes it. Directories
// with the same prefix that killed runs have left are removed first.
func RunDir(prefix string) (dir string, remove func() error, err error) {
	old, err := filepath.Glob(filepath.Join(os.TempDir(), prefix+"[0-9]*-*"))
	if err != nil {
		return "", nil, err
	}
	for _, d := range old {
		owner, _, _ := strings.Cut(strings.TrimPrefix(filepath.Base(d), prefix), "-")
		if _, err := os.Stat("/proc/" + owner); errors.Is(err, fs.ErrNotExist) {
			if err := removeRun(d); err != nil {
				return "", nil, fmt.Errorf("remove what process %s left: %w", owner, err)
			}
		}
	}
	dir, err = os.MkdirTemp("", fmt.Sprintf("%s%d-", prefix, os.Getpid()))
	return dir, func() error { return removeRun(dir) }, err
}

func removeRun(dir string) error {
	if _, err := os.Stat(filepath.Join(dir, KeepFile)); err == nil {
		return nil
	}
	return os.RemoveAll(dir)
}
