package process

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"sync"
	"time"

	"go.uber.org/zap"
	"golang.org/x/sys/unix"
)

// stat reads the state letter and the start of a process from /proc/PID/stat.
// An error that os.ErrProcessDone matches: there is no such process.
func stat(pid int) (state byte, id StartID, err error) {
	name := fmt.Sprintf("/proc/%d/stat", pid)
	b, err := read(name)
	if err != nil {
		if errors.Is(err, os.ErrNotExist) || errors.Is(err, unix.ESRCH) {
			return 0, StartID{}, fmt.Errorf("process %d: %w", pid, os.ErrProcessDone)
		}
		return 0, StartID{}, err
	}
	// The name, field 2, is in parentheses and may hold anything: fields are counted after it.
	f := bytes.Fields(b[bytes.LastIndexByte(b, ')')+1:])
	if len(f) < 20 {
		return 0, StartID{}, fmt.Errorf("%s: %d fields after the name, want 20 or more", name, len(f))
	}
	ticks, err := strconv.ParseUint(string(f[19]), 10, 64)
	if err != nil {
		return 0, StartID{}, fmt.Errorf("%s: start time: %w", name, err)
	}
	return f[0][0], StartID{PID: pid, Ticks: ticks}, nil
}

// read is os.ReadFile for a small file of /proc, with a third of its system calls.
func read(name string) ([]byte, error) {
	fd, err := unix.Open(name, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, &os.PathError{Op: "open", Path: name, Err: err}
	}
	defer unix.Close(fd)
	b := make([]byte, 1024)
	n, err := unix.Read(fd, b)
	if err != nil {
		return nil, &os.PathError{Op: "read", Path: name, Err: err}
	}
	return b[:n], nil
}

// handle is one process, by pidfd.
type handle struct {
	id StartID
	fd int
}

// openHandle fails with os.ErrProcessDone when id is not there any more.
func openHandle(id StartID) (*handle, error) {
	fd, err := unix.PidfdOpen(id.PID, 0)
	if err != nil {
		if errors.Is(err, unix.ESRCH) {
			return nil, fmt.Errorf("process %d: %w", id.PID, os.ErrProcessDone)
		}
		return nil, fmt.Errorf("pidfd_open of process %d (needs Linux 5.3): %w", id.PID, err)
	}
	_, now, err := stat(id.PID)
	if err == nil && now != id {
		err = fmt.Errorf("process %d: %w", id.PID, os.ErrProcessDone)
	}
	if err != nil {
		unix.Close(fd)
		return nil, err
	}
	return &handle{id: id, fd: fd}, nil
}

func (h *handle) close() { unix.Close(h.fd) }

// signal sends sig. A process that is gone is no error.
func (h *handle) signal(sig unix.Signal) error {
	err := unix.PidfdSendSignal(h.fd, sig, nil, 0)
	if err == nil || errors.Is(err, unix.ESRCH) {
		return nil
	}
	return fmt.Errorf("send %s to etcd, process %d: %w", unix.SignalName(sig), h.id.PID, err)
}

// wait returns nil when all threads have ended: files are closed by then, though the
// process may still be a zombie of its parent.
func (h *handle) wait(ctx context.Context) error {
	for {
		// The 20 ms bound how late the end of ctx is seen. The end of the process is seen at once.
		n, err := unix.Poll([]unix.PollFd{{Fd: int32(h.fd), Events: unix.POLLIN}}, 20)
		if err != nil && !errors.Is(err, unix.EINTR) {
			return fmt.Errorf("wait for process %d: poll: %w", h.id.PID, err)
		}
		if n > 0 {
			return nil
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
	}
}

// terminate sends SIGTERM, and SIGKILL after grace. Without grace it is SIGKILL at once.
func (h *handle) terminate(ctx context.Context, grace time.Duration, log *zap.Logger) error {
	err := ctx.Err()
	if grace > 0 {
		if err := h.signal(unix.SIGTERM); err != nil {
			return err
		}
		term, cancel := context.WithTimeout(ctx, grace)
		defer cancel()
		if err = h.wait(term); err == nil {
			return nil
		}
		log.Info("etcd did not exit after SIGTERM",
			zap.Int("pid", h.id.PID), zap.Duration("grace", grace))
	}
	if ctx.Err() == nil {
		if err := h.signal(unix.SIGKILL); err != nil {
			return err
		}
		if err = h.wait(ctx); err == nil {
			return nil
		}
	}
	state := "?"
	if s, _, serr := stat(h.id.PID); serr == nil {
		state = string(s)
	}
	return fmt.Errorf("stop etcd, process %d (state %s): %w: %w", h.id.PID, state, errStuck, err)
}

// terminateAll ends several at once; those that are gone count as ended.
func terminateAll(ctx context.Context, ids []StartID, grace time.Duration, log *zap.Logger) error {
	errs := make([]error, len(ids))
	var wg sync.WaitGroup
	for i, id := range ids {
		h, err := openHandle(id)
		if err != nil {
			if !errors.Is(err, os.ErrProcessDone) {
				errs[i] = err
			}
			continue
		}
		wg.Go(func() {
			defer h.close()
			errs[i] = h.terminate(ctx, grace, log)
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}
