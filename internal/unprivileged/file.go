package unprivileged

import (
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"syscall"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"
)

// maxCopy is many times the size of an etcd.
const maxCopy = 256 << 20

// openToAll returns the file, or a copy in memory of a program that only its owner or its group may
// run.
func openToAll(file *os.File) (*os.File, error) {
	info, err := file.Stat()
	if err != nil {
		return nil, err
	}
	mode := info.Mode()
	if mode&0o005 == 0o005 || mode&0o111 == 0 || !mode.IsRegular() || info.Size() > maxCopy {
		return file, nil
	}
	fd, err := unix.MemfdCreate("program", unix.MFD_CLOEXEC|unix.MFD_EXEC)
	if errors.Is(err, unix.EINVAL) { // before Linux 6.3 each such file is executable
		fd, err = unix.MemfdCreate("program", unix.MFD_CLOEXEC)
	}
	if err != nil {
		return nil, fmt.Errorf("%w, and make it executable for all users: copy it: %w",
			ErrOnlyAsRoot, err)
	}
	public := os.NewFile(uintptr(fd), file.Name())
	if _, err := io.Copy(public, io.NewSectionReader(file, 0, info.Size())); err != nil {
		return nil, errors.Join(err, public.Close())
	}
	return public, nil
}

// isRootsOwn says whether only root can write a file, and whether it is on a mount of this process.
// The root of a container can write the files of its own mounts. What cannot be read counts as no.
func isRootsOwn(file *os.File) bool {
	info, err := file.Stat()
	if err != nil || info.Sys().(*syscall.Stat_t).Uid != 0 || info.Mode()&0o022 != 0 {
		return false
	}
	opened, infoErr := os.ReadFile(fmt.Sprintf("/proc/self/fdinfo/%d", file.Fd()))
	mounts, err := procfs.GetMounts()
	holdsIt := func(m *procfs.MountInfo) bool {
		return strings.Contains(string(opened), fmt.Sprintf("\nmnt_id:\t%d\n", m.MountID))
	}
	return infoErr == nil && err == nil && slices.ContainsFunc(mounts, holdsIt)
}
