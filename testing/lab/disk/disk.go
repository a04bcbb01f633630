package disk

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"twok/testing/lab"
)

// FS is a kind of file system.
type FS string

// The file systems.
const (
	Ext4 FS = "ext4"
	XFS  FS = "xfs"
)

// FileSystems are all of them.
var FileSystems = []FS{Ext4, XFS}

func (fs FS) mkfs() string { return "mkfs." + string(fs) }

// Prepare puts the programs that New needs on the PATH. Those that the machine lacks are unpacked
// from Debian's packages, so call it before the program leaves the machine's network.
func Prepare(ctx context.Context, log io.Writer) error {
	return lab.OnPath(ctx, log, Ext4.mkfs(), XFS.mkfs())
}

// Disk is a mounted file system on a device of its own.
type Disk struct {
	FS  FS
	Dir string // where it is mounted

	device  *device // nil: closed
	stall   *stall  // nil: not frozen
	mounted bool
}

// New makes an empty file system of 2 GB, and mounts it at dir, which is created if needed.
func New(ctx context.Context, fs FS, dir string) (*Disk, error) {
	d := &Disk{FS: fs, Dir: dir}
	if err := d.create(ctx); err != nil {
		return nil, errors.Join(d.failed("make", err), d.Close())
	}
	return d, nil
}

func (d *Disk) create(ctx context.Context) (err error) {
	if !slices.Contains(FileSystems, d.FS) {
		return fmt.Errorf("the file systems are %s", FileSystems)
	}
	if err := keepMountsPrivate(); err != nil {
		return err
	}
	if err := os.MkdirAll(d.Dir, 0o700); err != nil {
		return err
	}
	if d.device, err = newDevice(); err != nil {
		return err
	}
	out, err := exec.CommandContext(ctx, d.FS.mkfs(), "-q", d.device.path()).CombinedOutput()
	if err != nil {
		return fmt.Errorf("%s: %w: %s", d.FS.mkfs(), err, bytes.TrimSpace(out))
	}
	if err := d.mount(); err != nil {
		return err
	}
	return errors.Join(os.RemoveAll(filepath.Join(d.Dir, "lost+found")), os.Chmod(d.Dir, 0o700),
		d.Sync())
}

// keepMountsPrivate refuses the mount namespace of the machine's first process, because a mount
// there would outlast a killed program. In the sandbox of network.Enter, that process is this
// program.
func keepMountsPrivate() error {
	same := func(name string) bool {
		own, err := os.Readlink("/proc/self/" + name)
		first, ferr := os.Readlink("/proc/1/" + name)
		return err != nil || ferr != nil || own == first
	}
	if _, err := os.Readlink("/proc/1/exe"); err != nil {
		return fmt.Errorf("find the machine's mount namespace: %w; run as root", err)
	}
	if same("ns/mnt") && !same("exe") {
		return errors.New("the program has no mount namespace of its own; " +
			"use cluster.Main or lab.InMountNamespace")
	}
	return unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, "")
}

// Sync makes everything durable that was written so far.
func (d *Disk) Sync() error {
	root, err := os.Open(d.Dir)
	if err != nil {
		return err
	}
	defer root.Close()
	return unix.Syncfs(int(root.Fd()))
}

// Close thaws and unmounts the disk. Its data are gone. It may be called more than once.
func (d *Disk) Close() error {
	if d.device == nil {
		return nil
	}
	err := errors.Join(d.Thaw(), d.unmount())
	if d.mounted { // the device then detaches when the last process has let go
		err = errors.Join(err, unix.Unmount(d.Dir, unix.MNT_DETACH))
	}
	err = errors.Join(err, d.device.close())
	d.device, d.mounted = nil, false
	return d.failed("close", err)
}

func (d *Disk) mount() error {
	options := ""
	if d.FS == Ext4 {
		options = "errors=remount-ro" // as distributions mount it
	}
	if err := unix.Mount(d.device.path(), d.Dir, string(d.FS), 0, options); err != nil {
		return fmt.Errorf("mount %s: %w", d.device.path(), err)
	}
	d.mounted = true
	return nil
}

// unmount returns when the kernel has dropped the file system, and with it all that it had cached.
func (d *Disk) unmount() error {
	if !d.mounted {
		return nil
	}
	if err := whileBusy(func() error { return unix.Unmount(d.Dir, 0) }); err != nil {
		return fmt.Errorf("unmount: %w", err)
	}
	d.mounted = false
	if err := whileBusy(d.device.checkUnused); err != nil {
		return fmt.Errorf("another mount namespace still has the file system: %w", err)
	}
	return nil
}

// whileBusy repeats f for some seconds, because a process that was killed a moment ago may not have
// let go of its files yet.
func whileBusy(f func() error) error {
	for end := time.Now().Add(10 * time.Second); ; time.Sleep(10 * time.Millisecond) {
		if err := f(); !errors.Is(err, unix.EBUSY) || time.Now().After(end) {
			return err
		}
	}
}

// failed names the operation and the disk in an error, if there is one.
func (d *Disk) failed(operation string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s the %s disk at %s: %w", operation, d.FS, d.Dir, err)
}
