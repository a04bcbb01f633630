package member

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

var (
	// ErrHeld: another process holds the lock now. Remedy: stop etcd, or use Acquire.
	ErrHeld = errors.New("the lock is held by another process")
	// ErrReplaced: the lock was granted on a file that is no longer the database (online defrag,
	// received snapshot). The lock was released. Remedy: start over, as Acquire does.
	ErrReplaced = errors.New("the database file was replaced while waiting for its lock")
	// errLost: a lock that was ours is not any more. Remedy: abort, trust nothing
	// that was read since the last Verify, start over.
	errLost = errors.New("the lock on the database was lost")
	// errReleased: a Lock or a queued request was used after its end.
	errReleased = errors.New("the lock was released")
)

// DBPath is the database of a data directory, the file whose flock etcd waits for.
func DBPath(dataDir string) string { return filepath.Join(dataDir, "member", "snap", "db") }

// WALPath is the WAL of a data directory.
func WALPath(dataDir string) string { return filepath.Join(dataDir, "member", "wal") }

// Lock holds flock(LOCK_EX) of a member's database. Safe for concurrent use.
// It proves that no other etcd has the database; that none has the WAL is proved
// by wal.Open alone (see the package comment).
type Lock struct {
	mu       sync.Mutex
	path     string
	fd       int // -1 after Release
	dev, ino uint64
}

// TryLock takes the lock without waiting. ErrHeld when somebody has it,
// fs.ErrNotExist when there is no database, ErrReplaced as for Wait.
func TryLock(dataDir string) (*Lock, error) {
	path := DBPath(dataDir)
	fd, err := openDB(path)
	if err != nil {
		return nil, err
	}
	if err := flock(fd, unix.LOCK_EX|unix.LOCK_NB); err != nil {
		unix.Close(fd)
		if errors.Is(err, unix.EWOULDBLOCK) {
			err = ErrHeld
		}
		return nil, fmt.Errorf("lock %s: %w", path, err)
	}
	return newLock(path, fd)
}

// WithLock runs f while it holds the database's lock, so that a starting etcd reads nothing
// meanwhile. It does not wait: the error is ErrHeld if somebody has the lock.
func WithLock(dataDir string, f func() error) error {
	l, err := TryLock(dataDir)
	if err != nil {
		return err
	}
	return errors.Join(f(), l.Release())
}

// Held says whether somebody has the database's lock. /proc/locks hides other PID namespaces, so
// Held takes the lock for a moment: do not call it beside a claim. While etcd swaps the file, as at
// the end of a defrag, it holds no lock.
func Held(dataDir string) (bool, error) {
	l, err := TryLock(dataDir)
	switch {
	case errors.Is(err, ErrHeld):
		return true, nil
	case errors.Is(err, fs.ErrNotExist):
		return false, nil
	case err != nil:
		return false, err
	}
	return false, l.Release()
}

// newLock takes over fd, which holds LOCK_EX. On an error fd is closed.
func newLock(path string, fd int) (*Lock, error) {
	var st unix.Stat_t
	if err := unix.Fstat(fd, &st); err != nil {
		unlock(fd)
		return nil, fmt.Errorf("lock %s: stat of the descriptor: %w", path, err)
	}
	l := &Lock{path: path, fd: fd, dev: uint64(st.Dev), ino: st.Ino}
	if err := l.samePath(); err != nil {
		unlock(fd)
		return nil, err
	}
	return l, nil
}

// Inode is the device and inode number of the locked file. Both stay taken while
// the lock is held, so they name no other file.
func (l *Lock) Inode() (dev, ino uint64) { return l.dev, l.ino }

// Verify says whether the lock is still ours: the path names the locked inode
// (else ErrReplaced) and LOCK_EX is granted to our descriptor at once (else errLost).
// After errLost the lock is gone for good; Release only closes the descriptor. After
// ErrReplaced the old file is still locked, which is expected of a caller that
// replaced it itself.
func (l *Lock) Verify() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.fd < 0 {
		return fmt.Errorf("verify lock of %s: %w", l.path, errReleased)
	}
	if err := flock(l.fd, unix.LOCK_EX|unix.LOCK_NB); err != nil {
		if errors.Is(err, unix.EWOULDBLOCK) {
			err = errLost
		}
		return fmt.Errorf("lock %s: take it again: %w", l.path, err)
	}
	return l.samePath()
}

// IsReplaced says whether the path has ceased to name the locked file.
func (l *Lock) IsReplaced() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return errors.Is(l.samePath(), ErrReplaced)
}

func (l *Lock) samePath() error {
	var st unix.Stat_t
	if err := unix.Stat(l.path, &st); err != nil {
		if errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("lock %s: no file at the path anymore: %w", l.path, ErrReplaced)
		}
		return fmt.Errorf("lock %s: stat: %w", l.path, err)
	}
	if uint64(st.Dev) != l.dev || st.Ino != l.ino {
		return fmt.Errorf("lock %s: locked inode %d, the path refers to inode %d: %w",
			l.path, l.ino, st.Ino, ErrReplaced)
	}
	return nil
}

// Release releases the lock; a waiting etcd goes on within 50 ms. A second call does nothing.
func (l *Lock) Release() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.fd < 0 {
		return nil
	}
	err := unlock(l.fd)
	l.fd = -1
	if err != nil {
		return fmt.Errorf("release lock of %s: %w", l.path, err)
	}
	return nil
}

// open opens the locked file itself, whatever its path names by now.
func (l *Lock) open() (*DBFile, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	fd, err := unix.FcntlInt(uintptr(l.fd), unix.F_DUPFD_CLOEXEC, 3)
	if err != nil {
		return nil, damaged(l.path, fmt.Errorf("duplicate the locked descriptor: %w", err))
	}
	return newDBFile(os.NewFile(uintptr(fd), l.path))
}

// Acquire takes the lock while somebody may be restarting etcd: it queues, calls
// stop, waits, and starts over when the file was replaced or another etcd was quicker.
// stop ends every etcd of this data directory (etcdprocess.Etcd.Stop); its error ends
// Acquire. Without an end of ctx it tries for ever. When it fails, no lock is held and
// none will be granted; etcd may be stopped.
func Acquire(ctx context.Context, dataDir string, stop func(context.Context) error) (*Lock, error) {
	for {
		l, err := acquireOnce(ctx, dataDir, stop)
		if err == nil {
			return l, nil
		}
		if ctx.Err() != nil || !(errors.Is(err, ErrReplaced) || errors.Is(err, errAgain)) {
			return nil, err
		}
	}
}

// acquireRoundTimeout is how long one queued request waits before etcd is stopped again.
const acquireRoundTimeout = 500 * time.Millisecond

var errAgain = errors.New("another process got the lock first")

func acquireOnce(ctx context.Context, dataDir string,
	stop func(context.Context) error) (*Lock, error) {
	q, err := queue(dataDir)
	if err != nil {
		return nil, err
	}
	defer q.Close()
	if err := stop(ctx); err != nil {
		return nil, fmt.Errorf("lock %s: stop etcd: %w", DBPath(dataDir), err)
	}
	round, cancel := context.WithTimeout(ctx, acquireRoundTimeout)
	defer cancel()
	l, err := q.Wait(round)
	if err != nil && ctx.Err() == nil && round.Err() != nil {
		return nil, fmt.Errorf("%w: %w", errAgain, err)
	}
	return l, err
}

func openDB(path string) (int, error) {
	for {
		fd, err := unix.Open(path, unix.O_RDONLY|unix.O_CLOEXEC|unix.O_NOCTTY, 0)
		if errors.Is(err, unix.EINTR) {
			continue
		}
		if err != nil {
			return -1, fmt.Errorf("lock %s: open: %w", path, err)
		}
		return fd, nil
	}
}

func flock(fd, how int) error {
	for {
		err := unix.Flock(fd, how)
		if !errors.Is(err, unix.EINTR) {
			return err
		}
	}
}

func unlock(fd int) error {
	return errors.Join(flock(fd, unix.LOCK_UN), unix.Close(fd))
}
