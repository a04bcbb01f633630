package member

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"golang.org/x/sys/unix"
)

// AgentLockName is the file in the data directory that names the agent's process, for people. It is
// locked as well, for agents of versions that do not lock the directory. etcd
// warns about it at its start ("found invalid file under data directory") and goes on.
const AgentLockName = "twok-agent.lock"

// AgentLock makes this process the one agent of a data directory (P20). It does not wait. ErrHeld:
// another agent runs here; the error names its process ID (as seen in that agent's own PID
// namespace). fs.ErrNotExist: there is no data directory yet. The lock is that of the directory, so
// it holds although somebody removes the file. Closing gives it up and leaves the file. The end of
// the process, SIGKILL too, gives it up.
func AgentLock(dataDir string) (io.Closer, error) {
	l, err := LockDirectory(dataDir)
	if err != nil {
		return nil, err
	}
	if err := l.WriteLockFile(); err != nil {
		return nil, errors.Join(err, l.Close())
	}
	return l, nil
}

// LockDirectory is AgentLock without the file, which WriteLockFile adds.
func LockDirectory(dataDir string) (*DirectoryLock, error) {
	dir, err := os.Open(dataDir)
	if err != nil {
		return nil, fmt.Errorf("agent lock: %w", err)
	}
	l := &DirectoryLock{dir: dir, path: filepath.Join(dataDir, AgentLockName)}
	if err := l.take(dir); err != nil {
		return nil, err
	}
	return l, nil
}

// take locks f, or closes it.
func (l *DirectoryLock) take(f *os.File) error {
	err := flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB)
	if err == nil {
		return nil
	}
	f.Close()
	if !errors.Is(err, unix.EWOULDBLOCK) {
		return fmt.Errorf("agent lock %s: flock: %w", l.path, err)
	}
	b, _ := os.ReadFile(l.path) // there is none in an empty directory
	holder := cmp.Or(strings.TrimSpace(string(b[:min(len(b), 64)])), "unknown")
	return fmt.Errorf("agent lock %s: %w: another agent (pid %s) runs on this data directory: "+
		"stop it first", l.path, ErrHeld, holder)
}

// WriteLockFile locks the file AgentLockName too, and writes the process ID into it. Call it at
// most once, and not while Close runs.
func (l *DirectoryLock) WriteLockFile() error {
	f, err := os.OpenFile(l.path, os.O_RDWR|os.O_CREATE|unix.O_NOFOLLOW, 0o600)
	if err != nil {
		return fmt.Errorf("agent lock %s: %w", l.path, err)
	}
	if err := l.take(f); err != nil {
		return err
	}
	l.f = f
	err = errors.Join(f.Truncate(0), GiveToOwner(f))
	if err == nil {
		// The content is only a hint for people, so a full disk must not keep the agent from starting.
		_, err = fmt.Fprintf(f, "%d\n", os.Getpid())
		if errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT) {
			err = nil
		}
	}
	if err != nil {
		return fmt.Errorf("agent lock %s: write the process ID: %w", l.path, err)
	}
	return nil
}

// Empty says whether a data directory holds nothing but a file system's lost+found. twok writes no
// file of its own into such a directory, because Talos, kubeadm and Bitnami's scripts take any file
// there for the data of a member.
func Empty(dataDir string) bool {
	entries, err := os.ReadDir(dataDir)
	return err == nil && (len(entries) == 0 || len(entries) == 1 && entries[0].Name() == "lost+found")
}

// GiveToOwner gives a file that this process has just made in a data directory to the directory's
// owner, because an agent that runs as root today may run as etcd's user tomorrow. It does nothing
// unless the process is root and is allowed to change owners.
func GiveToOwner(f *os.File) error {
	if os.Geteuid() != 0 {
		return nil
	}
	dir := filepath.Dir(f.Name())
	var st unix.Stat_t
	if err := unix.Stat(dir, &st); err != nil {
		return fmt.Errorf("owner of %s: %w", dir, err)
	}
	if err := f.Chown(int(st.Uid), int(st.Gid)); err != nil && !errors.Is(err, unix.EPERM) {
		return fmt.Errorf("change the owner of %s to that of its directory: %w", f.Name(), err)
	}
	return nil
}

// DirectoryLock is an agent's lock on its data directory.
type DirectoryLock struct {
	once   sync.Once
	path   string
	f, dir *os.File // f is nil before WriteLockFile
	err    error
}

// Close releases the lock.
func (l *DirectoryLock) Close() error {
	l.once.Do(func() {
		if l.f != nil {
			l.err = errors.Join(flock(int(l.f.Fd()), unix.LOCK_UN), l.f.Close())
		}
		l.err = errors.Join(l.err, flock(int(l.dir.Fd()), unix.LOCK_UN), l.dir.Close())
	})
	return l.err
}
