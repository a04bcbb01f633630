package preflight

import (
	"errors"
	"slices"
	"syscall"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"
)

// diskErrors are those of a disk or a file system that has failed. The last two are how ext4 and
// xfs report damage and a wrong checksum.
var diskErrors = []error{syscall.EIO, syscall.EUCLEAN, syscall.EBADMSG}

// DiskFailure returns the error that shows that the data directory's disk has failed, or nil.
func (f *Facts) DiskFailure() error {
	if errors.Is(f.Dir.Write, syscall.EROFS) && !f.Dir.Sandboxed {
		return f.Dir.Write
	}
	for _, err := range []error{f.Dir.Err, f.Dir.Write, f.Dir.StateFile, f.Locks.DB, f.Locks.WAL,
		f.Space.Err} {
		if slices.ContainsFunc(diskErrors, func(e error) bool { return errors.Is(err, e) }) {
			return err
		}
	}
	return nil
}

// isSandboxed says whether this process has a read-only mount of a file system that takes writes.
func isSandboxed(dir string) bool {
	var st unix.Statx_t
	if err := unix.Statx(unix.AT_FDCWD, dir, 0, unix.STATX_MNT_ID, &st); err != nil {
		return false
	}
	mounts, err := procfs.GetMounts()
	i := slices.IndexFunc(mounts, func(m *procfs.MountInfo) bool {
		return uint64(m.MountID) == st.Mnt_id
	})
	if err != nil || i < 0 {
		return true // it is the more likely cause, and its remedy names the other one
	}
	_, mountReadOnly := mounts[i].Options["ro"]
	_, diskReadOnly := mounts[i].SuperOptions["ro"]
	return mountReadOnly && !diskReadOnly
}
