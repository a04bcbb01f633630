package preflight

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/fileutil"
	"golang.org/x/sys/unix"

	"twok/internal/daemon"
	etcdprocess "twok/internal/etcd/process"
	"twok/internal/pair/member"
	"twok/internal/textfile"
	"twok/walsurgery"
)

// scratchPrefix begins the names of the scratch directories.
const scratchPrefix = "twok-check-"

// scratchMaxAge is the age at which a scratch directory counts as left by a killed process.
const scratchMaxAge = time.Minute

// InspectDir inspects a data directory and a file of the agent in it, which need not be there. It
// writes a scratch directory and removes it, unless the data directory is empty.
func InspectDir(dataDir, stateFile string) Dir {
	d := Dir{User: os.Geteuid()}
	st, err := os.Stat(dataDir)
	if err != nil {
		d.Err = err
		return d
	}
	d.IsDir = st.IsDir()
	if !d.IsDir {
		return d
	}
	if sys, ok := st.Sys().(*syscall.Stat_t); ok {
		d.Owner = int(sys.Uid)
	}
	if !member.Empty(dataDir) {
		d.Write = scratch(dataDir, func(string) error { return nil })
	} else if err := unix.Access(dataDir, unix.W_OK); err != nil {
		d.Write = &os.PathError{Op: "access", Path: dataDir, Err: err}
	}
	d.Sandboxed = errors.Is(d.Write, syscall.EROFS) && isSandboxed(dataDir)
	if b, err := textfile.ReadBytes(filepath.Join(dataDir, stateFile)); err == nil {
		if !json.Valid(b) {
			d.StateFile = fmt.Errorf("%s is not JSON", filepath.Join(dataDir, stateFile))
		}
	} else if !errors.Is(err, fs.ErrNotExist) {
		d.StateFile = err
	}
	return d
}

// scratch runs f in a fresh directory in parent, and removes that directory.
func scratch(parent string, f func(dir string) error) (err error) {
	if old, err := filepath.Glob(filepath.Join(parent, scratchPrefix+"*")); err == nil {
		for _, o := range old {
			if st, err := os.Lstat(o); err == nil && st.IsDir() && time.Since(st.ModTime()) > scratchMaxAge {
				_ = removeScratch(o) // if this fails, the next call tries again
			}
		}
	}
	dir, err := os.MkdirTemp(parent, scratchPrefix)
	if err != nil {
		return err
	}
	return errors.Join(f(dir), removeScratch(dir))
}

// removeScratch removes a scratch directory. It deletes only the names that this package creates.
func removeScratch(dir string) error {
	for _, name := range []string{"a/first", "b/second", "a/second", "b/first", "a", "b", "lock", ""} {
		if err := os.Remove(filepath.Join(dir, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// TryExchange tries RENAME_EXCHANGE beside member and beside member/wal, on directories of its own.
func TryExchange(dataDir string) Trial {
	var t Trial
	if member.Empty(dataDir) {
		return t
	}
	var st unix.Statfs_t
	memberDir := filepath.Join(dataDir, "member")
	err := unix.Statfs(memberDir, &st)
	if errors.Is(err, fs.ErrNotExist) {
		err = unix.Statfs(dataDir, &st)
	}
	if err == nil {
		t.FileSystem = fileSystem(st.Type)
		t.Overlay = st.Type == unix.OVERLAYFS_SUPER_MAGIC
	}
	for _, p := range []string{memberDir, filepath.Join(memberDir, "wal")} {
		if fi, err := os.Lstat(p); err == nil && fi.Mode()&fs.ModeSymlink != 0 && t.Link == "" {
			t.Link = p
		}
		if mounted, err := isMount(p); err == nil && mounted && t.Mount == "" {
			t.Mount = p
		}
	}
	for _, parent := range []string{dataDir, memberDir} {
		if _, err := os.Stat(parent); parent == memberDir && errors.Is(err, fs.ErrNotExist) {
			continue // etcd makes it, where the data directory is
		}
		t.Exchange = errors.Join(t.Exchange, scratch(parent, exchangeIn))
	}
	return t
}

func exchangeIn(dir string) error {
	a := filepath.Join(dir, "a")
	b := filepath.Join(dir, "b")
	err := errors.Join(os.Mkdir(a, 0o700), os.Mkdir(b, 0o700),
		os.WriteFile(filepath.Join(a, "first"), nil, 0o600),
		os.WriteFile(filepath.Join(b, "second"), nil, 0o600))
	if err != nil {
		return err
	}
	if err := walsurgery.Exchange(a, b); err != nil {
		return err
	}
	for _, name := range []string{"b/first", "a/second"} {
		if _, err := os.Stat(filepath.Join(dir, name)); err != nil {
			return fmt.Errorf("the exchange reported success but had no effect: %w", err)
		}
	}
	return nil
}

// isMount says whether path is a mount point, or on another device than its parent.
func isMount(path string) (bool, error) {
	var st, up unix.Statx_t
	flags := unix.AT_STATX_DONT_SYNC | unix.AT_SYMLINK_NOFOLLOW
	if err := unix.Statx(unix.AT_FDCWD, path, flags, unix.STATX_INO, &st); err != nil {
		return false, &os.PathError{Op: "statx", Path: path, Err: err}
	}
	if st.Attributes_mask&st.Attributes&unix.STATX_ATTR_MOUNT_ROOT != 0 {
		return true, nil
	}
	if err := unix.Statx(unix.AT_FDCWD, filepath.Dir(path), flags, unix.STATX_INO, &up); err != nil {
		return false, &os.PathError{Op: "statx", Path: filepath.Dir(path), Err: err}
	}
	return st.Dev_major != up.Dev_major || st.Dev_minor != up.Dev_minor, nil
}

var fileSystems = map[int64]string{
	unix.EXT4_SUPER_MAGIC: "ext2, ext3 or ext4", unix.XFS_SUPER_MAGIC: "xfs",
	unix.TMPFS_MAGIC: "tmpfs", unix.BTRFS_SUPER_MAGIC: "btrfs", unix.OVERLAYFS_SUPER_MAGIC: "overlay",
	unix.NFS_SUPER_MAGIC: "nfs", unix.FUSE_SUPER_MAGIC: "fuse", unix.F2FS_SUPER_MAGIC: "f2fs",
}

func fileSystem(magic int64) string {
	if name := fileSystems[magic]; name != "" {
		return name
	}
	return fmt.Sprintf("file system %#x", magic)
}

// InspectLocks inspects the files that etcd locks. It locks a scratch file only.
func InspectLocks(dataDir string) Locks {
	l := Locks{Seen: true}
	f, err := os.Open(member.DBPath(dataDir))
	if err == nil {
		var st fs.FileInfo
		st, err = f.Stat()
		if err == nil && !st.Mode().IsRegular() {
			err = fmt.Errorf("%s is not a regular file", f.Name())
		}
		err = errors.Join(err, f.Close())
	}
	l.DB = err
	l.WALHeld, l.WAL = walsurgery.Locked(filepath.Join(dataDir, "member", "wal"))
	if l.DB == nil {
		l.Trial = scratch(filepath.Join(dataDir, "member"), tryLocks)
	}
	return l
}

// tryLocks checks that each kind of lock keeps a second descriptor out.
func tryLocks(dir string) (err error) {
	name := filepath.Join(dir, "lock")
	open := func() (*os.File, error) { return os.OpenFile(name, os.O_RDWR|os.O_CREATE, 0o600) }
	one, err := open()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, one.Close()) }()
	two, err := open()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, two.Close()) }()
	if err := unix.Flock(int(one.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		return fmt.Errorf("flock: %w", err)
	}
	if err := unix.Flock(int(two.Fd()), unix.LOCK_EX|unix.LOCK_NB); !errors.Is(err, unix.EWOULDBLOCK) {
		return fmt.Errorf("a second flock on the same file was not refused: %v", err)
	}
	if err := unix.Flock(int(one.Fd()), unix.LOCK_UN); err != nil {
		return fmt.Errorf("flock: %w", err)
	}
	three, err := fileutil.TryLockFile(name, os.O_RDWR, 0o600)
	if err != nil {
		return fmt.Errorf("WAL-style lock: %w", err)
	}
	defer func() { err = errors.Join(err, three.Close()) }()
	if four, err := fileutil.TryLockFile(name, os.O_RDWR, 0o600); !errors.Is(err, fileutil.ErrLocked) {
		if err == nil {
			err = four.Close()
		}
		return fmt.Errorf("a second WAL-style lock was not refused: %v", err)
	}
	return nil
}

// InspectSpace compares the free space with what the agent needs before it changes the WAL.
func InspectSpace(dataDir string) Space {
	var s Space
	dir := filepath.Join(dataDir, "member", "wal")
	s.Free, s.Need, s.Err = walsurgery.FreeSpace(dir)
	if s.Err == nil {
		s.Err = walsurgery.CheckSpace(dir)
	}
	return s
}

// InspectProcess collects the facts about etcd's process: its flags, its version, and who restarts
// it.
func InspectProcess(ctx context.Context, e etcdprocess.Reader) Process {
	p := Process{Process: e.Process()}
	if p.Running {
		if err := unix.Kill(p.PID, 0); err != nil && !errors.Is(err, unix.ESRCH) {
			p.Signal = fmt.Errorf("signal 0: %w", err)
		}
	}
	p.K3s = p.Running && etcdprocess.IsK3s(p.PID)
	if p.Running && p.Mode == etcdprocess.ModeSignal {
		p.Restarter = inspectRestarter(ctx, p.PID)
	}
	if p.Restarter.Unit != "" {
		p.HasSettings, _ = etcdprocess.HasVariable(p.PID, "TWOK_ARBITER") // etcd-flags reports the error
	}
	if p.Mode == etcdprocess.ModeSupervise {
		p.OwnUnit = inspectOwnUnit(ctx)
	}
	if p.Running || p.Mode == etcdprocess.ModeSupervise {
		p.Next = e.Next(ctx, p.Restarter.Service)
	}
	p.Version, p.VersionErr = e.Version(ctx)
	p.Flags, p.FlagsErr = e.Flags(ctx)
	if c, ok := e.(etcdprocess.Commander); ok {
		command, err := c.Command()
		p.Command = &command
		p.CommandErr = err
	}
	return p
}

// healthTimeout limits the wait for an agent, because another program's port may never answer.
const healthTimeout = 2 * time.Second

// InspectHealth checks whether an address is free, or whether this member's agent answers there.
func InspectHealth(ctx context.Context, addr, memberID string) Health {
	if addr == "" {
		return Health{}
	}
	l, err := net.Listen("tcp", addr)
	if err == nil {
		return Health{Err: l.Close()}
	}
	h := Health{Err: err}
	if !errors.Is(err, unix.EADDRINUSE) || memberID == "" {
		return h
	}
	host, port, serr := net.SplitHostPort(addr)
	if serr != nil {
		return h
	}
	if ip := net.ParseIP(host); host == "" || (ip != nil && ip.IsUnspecified()) {
		host = "localhost"
	}
	ctx, cancel := context.WithTimeout(ctx, healthTimeout)
	defer cancel()
	var who struct {
		MemberID string `json:"member_id"`
		Role     string `json:"role"`
		Mode     string `json:"mode"`
	}
	_, b, rerr := daemon.Ask(ctx, net.JoinHostPort(host, port), "/health")
	if rerr != nil || json.Unmarshal(b, &who) != nil || who.Role == "" {
		return h
	}
	// An agent names no member in mode off, or before it has found its etcd.
	h.Own = strings.EqualFold(who.MemberID, memberID) || who.MemberID == "" && who.Mode != ""
	return h
}

// FindDataDir finds the data directory of a member whose etcd runs on this machine, by the database
// that the process has open. Empty: no such process can be seen from here, or the directory is this
// one.
func FindDataDir(memberID uint64, this string) string {
	const db = "/member/snap/db"
	files, err := filepath.Glob("/proc/[0-9]*/fd/*")
	if err != nil || memberID == 0 {
		return ""
	}
	var seen []string
	for _, f := range files {
		name, err := os.Readlink(f) // a process may have ended, or be somebody else's
		dir, ok := strings.CutSuffix(name, db)
		if err != nil || !ok || slices.Contains(seen, dir) {
			continue
		}
		seen = append(seen, dir)
		md, err := walsurgery.ReadMetadata(filepath.Join(dir, "member", "wal"))
		if err == nil && md.MemberID == memberID {
			if etcdprocess.SamePath(dir, this) {
				return ""
			}
			return dir
		}
	}
	return ""
}

// inspectRestarter finds out who manages a process, and asks systemd for its unit.
func inspectRestarter(ctx context.Context, pid int) Restarter {
	by, err := etcdprocess.ManagerOf(pid)
	r := Restarter{Manager: by, Err: err}
	if r.Unit != "" {
		r.Service, r.Err = etcdprocess.AskSystemd(ctx, r.Unit)
	} else if r.Container != "" {
		ctx, cancel := context.WithTimeout(ctx, healthTimeout) // the other facts need their time too
		defer cancel()
		r.Policy, r.Err = etcdprocess.AskEngine(ctx, by, pid)
	}
	return r
}

// inspectOwnUnit asks systemd for the unit that twok service install gives to a supervising agent.
// It returns nothing for any other unit, and if systemd does not say.
func inspectOwnUnit(ctx context.Context) etcdprocess.Service {
	by, err := etcdprocess.ManagerOf(os.Getpid())
	if err != nil || by.Unit != "twok-etcd.service" {
		return etcdprocess.Service{}
	}
	s, _ := etcdprocess.AskSystemd(ctx, by.Unit)
	return s
}
