package disk

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// size is that of each disk. Only the blocks that were written take memory.
const size = 2 << 30

// device is a loop device on an image in memory.
type device struct {
	image *os.File
	loop  *os.File // while it is open, nobody else can get this device
}

// newDevice attaches an empty image.
func newDevice() (*device, error) {
	name := fmt.Sprintf("twok-disk-%d", os.Getpid())
	fd, err := unix.MemfdCreate(name, unix.MFD_CLOEXEC|unix.MFD_ALLOW_SEALING)
	if err != nil {
		return nil, fmt.Errorf("make an image: %w", err)
	}
	d := &device{image: os.NewFile(uintptr(fd), name)}
	if err = d.image.Truncate(size); err == nil {
		d.loop, err = attach(d.image)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("attach a loop device: %w", err), d.image.Close())
	}
	return d, nil
}

func attach(image *os.File) (*os.File, error) {
	control, err := os.OpenFile("/dev/loop-control", os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	defer control.Close()
	config := unix.LoopConfig{
		Fd:   uint32(image.Fd()),
		Info: unix.LoopInfo64{Flags: unix.LO_FLAGS_AUTOCLEAR, Sizelimit: size},
	}
	for range 100 {
		n, err := unix.IoctlRetInt(int(control.Fd()), unix.LOOP_CTL_GET_FREE)
		if err != nil {
			return nil, err
		}
		loop, err := os.OpenFile("/dev/loop"+strconv.Itoa(n), os.O_RDWR, 0)
		if err != nil {
			return nil, err
		}
		if err = unix.IoctlLoopConfigure(int(loop.Fd()), &config); err == nil {
			return loop, nil
		}
		loop.Close()
		if !errors.Is(err, unix.EBUSY) { // EBUSY: another program was quicker
			return nil, err
		}
	}
	return nil, errors.New("other programs took each free one first")
}

func (d *device) path() string { return d.loop.Name() }

// sysfs is the path of one of the device's attributes.
func (d *device) sysfs(name string) string {
	return filepath.Join("/sys/block", filepath.Base(d.path()), name)
}

// writesInFlight is how many writes the device has taken and not completed.
func (d *device) writesInFlight() (int, error) {
	text, err := os.ReadFile(d.sysfs("inflight"))
	if err != nil {
		return 0, err
	}
	var reads, writes int
	_, err = fmt.Sscan(strings.TrimSpace(string(text)), &reads, &writes)
	return writes, err
}

// failWrites cannot be undone, because a seal is for good. A clone takes writes again.
func (d *device) failWrites() error {
	_, err := unix.FcntlInt(d.image.Fd(), unix.F_ADD_SEALS, unix.F_SEAL_FUTURE_WRITE)
	return err
}

// clone returns a new device with the same blocks.
func (d *device) clone() (*device, error) {
	c, err := newDevice()
	if err != nil {
		return nil, err
	}
	if err := copyBlocks(c.image, d.image); err != nil {
		return nil, errors.Join(fmt.Errorf("copy the image: %w", err), c.close())
	}
	// The kernel may have cached blocks of the empty image, for a program that probes new devices.
	if err := unix.IoctlSetInt(int(c.loop.Fd()), unix.BLKFLSBUF, 0); err != nil {
		return nil, errors.Join(err, c.close())
	}
	return c, nil
}

// copyBlocks leaves out the holes, which are most of an image.
func copyBlocks(to, from *os.File) error {
	for end := int64(0); ; {
		start, err := from.Seek(end, unix.SEEK_DATA)
		if errors.Is(err, unix.ENXIO) {
			return nil
		} else if err != nil {
			return err
		}
		if end, err = from.Seek(start, unix.SEEK_HOLE); err != nil {
			return err
		}
		_, err = io.Copy(io.NewOffsetWriter(to, start), io.NewSectionReader(from, start, end-start))
		if err != nil {
			return err
		}
	}
}

// checkUnused returns EBUSY while a file system on the device lives, in any mount namespace.
func (d *device) checkUnused() error {
	f, err := os.OpenFile(d.path(), os.O_RDONLY|os.O_EXCL, 0)
	if err != nil {
		return err
	}
	return f.Close()
}

func (d *device) close() error { return errors.Join(d.loop.Close(), d.image.Close()) }
