package disk

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// The shutdown ioctl, which is the same on both file systems, and its flag that writes nothing.
const (
	ioctlShutdown = 0x8004587d
	noLogFlush    = 2
)

// canary is the name and the content of the file by which PowerLoss sees its own effect.
const canary = "not-synced"

// PowerLoss drops everything that has not reached the device, and mounts the disk again. The disk
// must be sound: after ReadOnly or FailWrites, use Repair.
func (d *Disk) PowerLoss() error { return d.failed("cut the power of", d.powerLoss()) }

func (d *Disk) powerLoss() error {
	if d.stall != nil {
		return errors.New("it is frozen")
	}
	path := filepath.Join(d.Dir, canary)
	if err := os.WriteFile(path, []byte(canary), 0o600); err != nil {
		return err
	}
	for _, step := range []func() error{d.shutDown, d.unmount, d.mount} {
		if err := step(); err != nil {
			return err
		}
	}
	left, err := os.ReadFile(path)
	switch {
	case errors.Is(err, os.ErrNotExist):
		return nil
	case err != nil:
		return err
	case string(left) == canary:
		return errors.New("a write that was not synced is still there: this showed nothing")
	}
	return errors.Join(os.Remove(path), d.Sync())
}

func (d *Disk) shutDown() error {
	root, err := os.Open(d.Dir)
	if err != nil {
		return err
	}
	defer root.Close()
	if err := unix.IoctlSetPointerInt(int(root.Fd()), ioctlShutdown, noLogFlush); err != nil {
		return fmt.Errorf("shut the file system down: %w", err)
	}
	return nil
}

// Freeze makes each write to the device wait, as on a storage network that hangs. A program gets
// stuck at its next sync, or at whatever needs the journal, and SIGKILL does not end it then.
func (d *Disk) Freeze() (err error) {
	if d.stall == nil {
		d.stall, err = beginStall(d.device.image)
	}
	return d.failed("freeze", err)
}

// Waiting is how many writes wait for the device now. It shows that a freeze has an effect.
func (d *Disk) Waiting() (int, error) {
	n, err := d.device.writesInFlight()
	return n, d.failed("count the writes to", err)
}

// Thaw lets the writes go on, and none is lost. It does nothing to a disk that is not frozen.
func (d *Disk) Thaw() error {
	if d.stall == nil {
		return nil
	}
	err := d.stall.end()
	d.stall = nil
	return d.failed("thaw", err)
}

// ReadOnly makes the file system refuse changes. ext4 aborts its journal, as it does when it finds
// damage, and that hits open files too. xfs has no such state, so it is remounted, which fails
// while a file is open for writing.
func (d *Disk) ReadOnly() error {
	flags, options := uintptr(unix.MS_REMOUNT|unix.MS_RDONLY), ""
	if d.FS == Ext4 {
		flags, options = unix.MS_REMOUNT, "abort"
	}
	err := whileBusy(func() error { return unix.Mount("", d.Dir, "", flags, options) })
	return d.failed("write-protect", err)
}

// FailWrites makes the device answer each write with an I/O error. A sync then fails with EIO. As
// soon as a write of the journal has failed, ext4 turns read-only, and xfs fails reads too.
func (d *Disk) FailWrites() error {
	if d.stall != nil {
		return d.failed("break", errors.New("it is frozen"))
	}
	return d.failed("break", d.device.failWrites())
}

// Repair ends every fault, and mounts the disk again with what has reached the device.
func (d *Disk) Repair() error { return d.failed("repair", d.repair()) }

func (d *Disk) repair() error {
	if err := errors.Join(d.Thaw(), d.unmount()); err != nil {
		return err
	}
	sound, err := d.device.clone()
	if err != nil {
		return err
	}
	old := d.device
	d.device = sound
	return errors.Join(old.close(), d.mount())
}
