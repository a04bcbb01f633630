package disk

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"unsafe"

	"golang.org/x/sys/unix"
)

// A stall holds the lock of an image, so that each write of its loop device waits.
//
// The ioctl FIFREEZE would be shorter, but it outlasts a killed program, and so do the processes
// that wait for it. Here a thread writes to the image from a page whose fault nobody answers
// (userfaultfd). The kernel holds the file's lock meanwhile, and SIGKILL ends that wait.
type stall struct {
	faults int // the userfaultfd
	page   []byte
	wrote  chan error
}

// These are of linux/userfaultfd.h.
const (
	uffdVersion     = 0xaa
	uffdioAPI       = 0xc018aa3f
	uffdioRegister  = 0xc020aa00
	uffdModeMissing = 1
)

type uffdAPI struct{ version, _, _ uint64 }

type uffdRegister struct{ start, length, mode, _ uint64 }

// beginStall returns when the lock is held.
func beginStall(image *os.File) (*stall, error) {
	fd, _, errno := unix.Syscall(unix.SYS_USERFAULTFD, unix.O_CLOEXEC|unix.O_NONBLOCK, 0, 0)
	if errno != 0 {
		return nil, fmt.Errorf("userfaultfd: %w", errno)
	}
	s := &stall{faults: int(fd), wrote: make(chan error, 1)}
	if err := s.mapPage(); err != nil {
		return nil, errors.Join(err, unix.Close(s.faults))
	}
	go func() { s.wrote <- s.write(image) }()
	if err := s.waitForFault(); err != nil {
		return nil, errors.Join(err, s.end())
	}
	return s, nil
}

func (s *stall) mapPage() (err error) {
	if err := ioctl(s.faults, uffdioAPI, &uffdAPI{version: uffdVersion}); err != nil {
		return fmt.Errorf("set up userfaultfd: %w", err)
	}
	s.page, err = unix.Mmap(-1, 0, os.Getpagesize(), unix.PROT_READ|unix.PROT_WRITE,
		unix.MAP_PRIVATE|unix.MAP_ANONYMOUS)
	if err != nil {
		return err
	}
	err = ioctl(s.faults, uffdioRegister, &uffdRegister{
		start:  uint64(uintptr(unsafe.Pointer(&s.page[0]))),
		length: uint64(len(s.page)), mode: uffdModeMissing,
	})
	if err != nil {
		return errors.Join(fmt.Errorf("register a page: %w", err), unix.Munmap(s.page))
	}
	return nil
}

// write puts a byte behind the end of the device, where it changes nothing.
func (s *stall) write(image *os.File) error {
	// With a signal pending the thread would spin in the kernel. It ends with this goroutine.
	runtime.LockOSThread()
	var all unix.Sigset_t
	for i := range all.Val {
		all.Val[i] = ^all.Val[i]
	}
	if err := unix.PthreadSigmask(unix.SIG_BLOCK, &all, nil); err != nil {
		return err
	}
	_, err := unix.Pwrite(int(image.Fd()), s.page[:1], size)
	return err
}

func (s *stall) waitForFault() error {
	const milliseconds = 30_000
	for {
		n, err := unix.Poll([]unix.PollFd{{Fd: int32(s.faults), Events: unix.POLLIN}}, milliseconds)
		switch {
		case errors.Is(err, unix.EINTR):
		case err == nil && n == 0:
			return errors.New("the write that should hold the image's lock did not wait")
		default:
			return err
		}
	}
}

// end lets the kernel answer the fault, with a page of zeros.
func (s *stall) end() error {
	return errors.Join(unix.Close(s.faults), <-s.wrote, unix.Munmap(s.page))
}

func ioctl[T uffdAPI | uffdRegister](fd int, request uintptr, arg *T) error {
	_, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), request, uintptr(unsafe.Pointer(arg)))
	if errno != 0 {
		return errno
	}
	return nil
}
