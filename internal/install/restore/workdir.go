package restore

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"golang.org/x/sys/unix"

	"twok/walsurgery"
)

// workName is the directory in which a member is prepared. It is in the data directory, so that a
// rename can put the result in place. It never holds old data, so whoever finds it may remove it.
const workName = "twok-restore.tmp"

// workDir is locked, so that one restore runs at a time.
type workDir struct {
	dir            *os.File
	dataDir        string
	createdDataDir bool
}

func openWorkDir(dataDir string) (_ *workDir, err error) {
	w := &workDir{dataDir: dataDir}
	if _, err := os.Stat(dataDir); errors.Is(err, fs.ErrNotExist) {
		w.createdDataDir = true
		if err := errors.Join(os.MkdirAll(filepath.Dir(dataDir), 0o755),
			os.Mkdir(dataDir, 0o700)); err != nil {
			return nil, err
		}
	}
	name := filepath.Join(dataDir, workName)
	if err := os.Mkdir(name, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return nil, err
	}
	w.dir, err = os.OpenFile(name, os.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW, 0)
	if err != nil {
		return nil, err
	}
	if err := w.take(); err != nil {
		return nil, errors.Join(fmt.Errorf("%s: %w", name, err), w.dir.Close())
	}
	return w, nil
}

func (w *workDir) take() error {
	err := unix.Flock(int(w.dir.Fd()), unix.LOCK_EX|unix.LOCK_NB)
	if errors.Is(err, unix.EWOULDBLOCK) {
		return errors.New("another restore is using it")
	}
	info, statErr := w.dir.Stat()
	if err := errors.Join(err, statErr); err != nil {
		return err
	}
	if int(info.Sys().(*syscall.Stat_t).Uid) != os.Geteuid() {
		return errors.New("it belongs to another user: remove it")
	}
	return w.clear()
}

// path does not go by the directory's name, under which etcd's user could put a link.
func (w *workDir) path(name string) string { return filepath.Join(pathOf(w.dir), name) }

// tryExchange refuses a file system on which the data could not be replaced in one step.
func (w *workDir) tryExchange() error {
	a, b := w.path("a"), w.path("b")
	err := errors.Join(os.Mkdir(a, 0o700), os.Mkdir(b, 0o700))
	if err == nil {
		err = walsurgery.Exchange(a, b)
	}
	if err != nil {
		return fmt.Errorf("the file system of %s cannot be used: %w", w.dataDir, err)
	}
	return nil
}

func (w *workDir) clear() error {
	entries, err := os.ReadDir(pathOf(w.dir))
	for _, e := range entries {
		err = errors.Join(err, os.RemoveAll(w.path(e.Name())))
	}
	return err
}

// Close also removes a data directory that was made for nothing.
func (w *workDir) Close() error {
	err := errors.Join(w.clear(), os.Remove(filepath.Join(w.dataDir, workName)), w.dir.Close())
	if entries, _ := os.ReadDir(w.dataDir); err == nil && w.createdDataDir && len(entries) == 0 {
		return os.Remove(w.dataDir)
	}
	return err
}

// finishTree gives a tree to etcd's user, and syncs its directories.
func finishTree(root string, to owner) error {
	return filepath.WalkDir(root, func(path string, e fs.DirEntry, err error) error {
		if err == nil {
			err = to.take(path)
		}
		if err == nil && e.IsDir() {
			err = walsurgery.SyncDir(path)
		}
		return err
	})
}

// owner is etcd's user.
type owner struct{ uid, gid int }

func (o owner) take(path string) error {
	if os.Geteuid() != 0 && o.uid == os.Geteuid() {
		return nil // it may not be allowed to set the group
	}
	return os.Chown(path, o.uid, o.gid)
}

func ownerOf(path string) (owner, error) {
	var st unix.Stat_t
	if err := unix.Stat(path, &st); err != nil {
		return owner{}, &fs.PathError{Op: "stat", Path: path, Err: err}
	}
	return owner{int(st.Uid), int(st.Gid)}, nil
}
