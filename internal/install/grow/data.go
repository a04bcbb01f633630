package grow

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"twok/internal/pair/member"
	"twok/internal/pair/statefile"
	"twok/internal/ui"
)

func hasMember(dataDir string) bool {
	_, err := os.Lstat(filepath.Join(dataDir, "member"))
	return !errors.Is(err, fs.ErrNotExist)
}

// checkUnused refuses a data directory that somebody may need, or that cannot be read.
func checkUnused(dataDir string) error {
	if !hasMember(dataDir) {
		return nil
	}
	what, err := contentOf(dataDir)
	if err == nil && what != "" {
		err = fmt.Errorf("the etcd of this machine has %s, in %s", what, dataDir)
	}
	return ui.Hint(err, "make sure that this is the new machine; if nobody needs that data, stop "+
		"etcd, move "+filepath.Join(dataDir, "member")+" away, and run the same command again")
}

// contentOf names what a database has that a new one lacks, or is empty.
func contentOf(dataDir string) (string, error) {
	db, err := member.OpenDB(member.DBPath(dataDir))
	info, statErr := os.Stat(member.DBPath(dataDir))
	isBlank := errors.Is(statErr, fs.ErrNotExist) || statErr == nil && info.Size() == 0
	if err != nil && isBlank && sizeOf(filepath.Join(dataDir, "member")) == 0 {
		return "", nil // as a start leaves it that has found no cluster, or was stopped at once
	}
	if err != nil {
		return "", err
	}
	defer db.Close()
	for _, b := range []struct {
		bucket, what string
		whenNew      int
	}{{"key", "keys", 0}, {"authUsers", "users", 0}, {"members", "other members", 1}} {
		n := 0
		err := db.Each(b.bucket, func(member.Element) (bool, error) {
			n++
			return n > b.whenNew, nil
		})
		if err != nil || n > b.whenNew {
			return b.what, err
		}
	}
	return "", nil
}

// sizeOf leaves out files that vanish meanwhile, as etcd's temporary ones do.
func sizeOf(dir string) (size int64) {
	entries, _ := os.ReadDir(dir)
	for _, e := range entries {
		if e.IsDir() {
			size += sizeOf(filepath.Join(dir, e.Name()))
		} else if info, err := e.Info(); err == nil {
			size += info.Size()
		}
	}
	return size
}

// setAside is for a stopped member without an agent. The name differs from those of a rejoin, so
// that no forced claim goes back to these data (P18).
func setAside(dataDir, why string, log io.Writer) error {
	if hasMember(dataDir) {
		held, err := member.Held(dataDir)
		if held {
			err = errors.New("an etcd still runs on " + dataDir + ": stop it")
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		aside := filepath.Join(dataDir, "member."+why+time.Now().UTC().Format("-20060102T150405.000Z"))
		if err := os.Rename(filepath.Join(dataDir, "member"), aside); err != nil {
			return err
		}
		fmt.Fprintln(log, "the data is set aside as", aside)
	}
	return os.RemoveAll(filepath.Join(dataDir, statefile.Name))
}
