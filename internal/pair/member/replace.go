package member

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"twok/walsurgery"
)

// Replace renames a file over the database, and makes l the lock of that file. The file is locked
// first, so no etcd gets in between.
//
// It returns the lock of the replaced file, also with an error that came after the rename. An etcd
// may be waiting for that lock, so the caller evicts it (etcdprocess.Evict) before the release.
func (l *Lock) Replace(path string) (replaced *Lock, err error) {
	if err := l.Verify(); err != nil {
		return nil, err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	fd, err := openDB(path)
	if err != nil {
		return nil, err
	}
	var st unix.Stat_t
	err = errors.Join(flock(fd, unix.LOCK_EX|unix.LOCK_NB), unix.Fstat(fd, &st))
	if err == nil {
		err = os.Rename(path, l.path)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("replace %s with %s: %w", l.path, path, err), unlock(fd))
	}
	replaced = &Lock{path: l.path, fd: l.fd, dev: l.dev, ino: l.ino}
	l.fd = fd
	l.dev, l.ino = uint64(st.Dev), st.Ino
	return replaced, walsurgery.SyncDir(filepath.Dir(l.path))
}
