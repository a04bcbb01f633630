package objects

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/dustin/go-humanize"
)

const (
	// partialPrefix begins the name of a file that is being written. No folder has such a name.
	partialPrefix = ".twok-partial~"
	// partialLife is how long such a file may go unwritten before it counts as left by a kill.
	partialLife = 4 * StallLimit
	// flushSize bounds the data that is not on the disk yet. Another program's fsync, such as that
	// of etcd's log or of a record, may have to wait for it.
	flushSize = 1 << 20
	// keptInodes are left for other programs, because small objects use up inodes before bytes.
	keptInodes = 1000
)

// Dir keeps objects in a directory, which may be on NFS. It never creates that directory, so that
// an absent mount is noticed. It leaves room on the disk, which may be etcd's.
func Dir(path string) Store { return DirKeeping(path, 1e9) }

// DirKeeping is Dir that leaves 5 % of the disk free: at least leastFree bytes, and at most 5 GB.
func DirKeeping(path string, leastFree uint64) Store { return Guard(path, dir{path, leastFree}) }

type dir struct {
	root      string
	leastFree uint64
}

func (d dir) path(name string) string { return filepath.Join(d.root, name) }

// check hides fs.ErrNotExist, which would say that only an object is missing.
func (d dir) check() error {
	_, err := os.Stat(d.root)
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("the directory %s does not exist; mount or create it", d.root)
	}
	return err
}

func (d dir) Put(ctx context.Context, name string, r io.Reader, size int64) error {
	return AsFull(d.put(ctx, name, r, size))
}

// AsFull adds ErrFull to the error of a disk that has no room.
func AsFull(err error) error {
	if errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) {
		return fmt.Errorf("%w: %w; free some space on its disk", ErrFull, err)
	}
	return err
}

func (d dir) put(ctx context.Context, name string, r io.Reader, size int64) error {
	if err := d.check(); err != nil {
		return err
	}
	if _, err := os.Lstat(d.path(name)); err == nil {
		return fs.ErrExist
	}
	f, err := os.CreateTemp(d.root, partialPrefix)
	if err != nil {
		return err
	}
	defer os.Remove(f.Name()) // if that fails, a later sweep reports it
	root, err := os.Stat(d.root)
	if err == nil {
		err = errors.Join(d.sweep(f), share(f.Name(), root.Mode()&0o666))
	}
	if err == nil {
		err = d.fill(f, r, size)
	}
	if err := cmp.Or(err, f.Close(), ctx.Err()); err != nil {
		return err
	}
	return d.publish(f.Name(), d.path(name), root.Mode())
}

// share gives a new file or folder the permissions of the directory, because the other member's
// agent may have another user ID. Some file systems have no permissions to change.
func share(path string, mode fs.FileMode) error {
	err := os.Chmod(path, mode&^fs.ModeSticky)
	if errors.Is(err, errors.ErrUnsupported) || errors.Is(err, syscall.EPERM) {
		return nil
	}
	return err
}

// sweep removes what killed processes have left. The new file tells the time, because an NFS
// server has a clock of its own.
func (d dir) sweep(fresh *os.File) error {
	now, err := fresh.Stat()
	if err != nil {
		return err
	}
	entries, err := os.ReadDir(d.root)
	if err != nil {
		return err
	}
	for _, e := range entries {
		if !strings.HasPrefix(e.Name(), partialPrefix) {
			continue
		}
		info, err := e.Info()
		if err == nil && now.ModTime().Sub(info.ModTime()) > partialLife {
			err = os.Remove(d.path(e.Name()))
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// fill looks at the free space again before each piece, because others write to the disk too.
func (d dir) fill(f *os.File, r io.Reader, size int64) error {
	for left := size; ; left -= flushSize {
		var disk syscall.Statfs_t
		if err := syscall.Statfs(d.root, &disk); err != nil {
			return err
		}
		if err := checkRoom(disk, uint64(left), d.leastFree); err != nil {
			return err
		}
		if _, err := io.CopyN(f, r, min(left, flushSize)); err != nil {
			return err
		}
		if err := f.Sync(); err != nil || left <= flushSize {
			return err
		}
	}
}

// checkRoom refuses to write size bytes if too little would be left. Some file systems report no
// sizes, or no inodes.
func checkRoom(disk syscall.Statfs_t, size, leastFree uint64) error {
	free := disk.Bavail * uint64(disk.Bsize)
	kept := min(max(disk.Blocks*uint64(disk.Bsize)/20, leastFree), 5e9)
	switch {
	case disk.Blocks > 0 && free < size+kept:
		return fmt.Errorf("%w: %s of its disk must stay free; free some space or enlarge the disk",
			ErrFull, humanize.Bytes(kept))
	case disk.Files > 0 && disk.Ffree < keptInodes:
		return fmt.Errorf("%w: its disk has almost no free inodes; remove some files", ErrFull)
	}
	return nil
}

// publish gives a whole file its name, durably.
func (d dir) publish(partial, final string, rootMode fs.FileMode) error {
	folder := filepath.Dir(final)
	var err error
	for range 10 { // a Delete may remove the folder while it is empty
		if err = os.Mkdir(folder, 0o700); err == nil {
			err = share(folder, rootMode)
		}
		if err != nil && !errors.Is(err, fs.ErrExist) && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		err = os.Link(partial, final)
		if errors.Is(err, errors.ErrUnsupported) || errors.Is(err, syscall.EPERM) { // no hard links
			err = os.Rename(partial, final)
		}
		if !errors.Is(err, fs.ErrNotExist) {
			break
		}
	}
	if err != nil {
		return err
	}
	return cmp.Or(SyncDir(folder), SyncDir(d.root))
}

// SyncDir makes the names in a directory durable.
func SyncDir(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	return cmp.Or(f.Sync(), f.Close())
}

func (d dir) Get(_ context.Context, name string) (io.ReadCloser, error) {
	f, err := os.Open(d.path(name))
	if err != nil {
		return nil, cmp.Or(d.check(), err)
	}
	return f, nil
}

func (d dir) List(ctx context.Context, folder string) ([]Object, error) {
	entries, err := os.ReadDir(d.path(folder))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, d.check()
	}
	if err != nil {
		return nil, err
	}
	var all []Object
	for _, e := range entries {
		Progress(ctx)
		switch info, err := e.Info(); {
		case errors.Is(err, fs.ErrNotExist): // deleted meanwhile
		case err != nil:
			return nil, err
		case info.Mode().IsRegular():
			all = append(all, Object{Name: folder + "/" + e.Name(), Size: info.Size()})
		}
	}
	return all, nil
}

func (d dir) Delete(_ context.Context, name string) error {
	err := os.Remove(d.path(name))
	if err == nil {
		err = os.Remove(filepath.Dir(d.path(name)))
	}
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return d.check()
	case errors.Is(err, fs.ErrExist): // the folder has other objects
		return nil
	}
	return err
}
