package process

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// exeOf names the executable of a process. It can be run across mount namespaces and
// after the file was replaced, if it is linked statically as etcd's releases are.
func exeOf(pid int) string { return fmt.Sprintf("/proc/%d/exe", pid) }

// versions knows the version of each executable that was asked for.
type versions struct {
	mu       sync.Mutex
	known    map[exeKey]string
	latest   string          // the last answer
	accepted acceptedCommand // the last command line that an etcd accepted
}

type exeKey struct {
	inode
	mtime unix.Timespec
	size  int64
}

// acceptedCommand is a command line with the executable that accepted it.
type acceptedCommand struct {
	exeKey
	args string
}

func keyOf(exe string) (exeKey, error) {
	var st unix.Stat_t
	if err := unix.Stat(exe, &st); err != nil {
		return exeKey{}, &os.PathError{Op: "stat", Path: exe, Err: err}
	}
	return exeKey{inode{uint64(st.Dev), st.Ino}, st.Mtim, st.Size}, nil
}

func (v *versions) last() string {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.latest
}

var errScript = errors.New("it is a script, so it is not run to get its version")

// checkBinary returns errScript unless exe is a binary. A script must not be run, because a wrapper
// that ignores its arguments would start etcd even while etcd is held.
func checkBinary(exe string) error {
	f, err := os.Open(exe)
	if err != nil {
		return err
	}
	var magic [4]byte
	_, err = io.ReadFull(f, magic[:])
	err = errors.Join(err, f.Close())
	if err == nil && string(magic[:]) == "\x7fELF" {
		return nil
	}
	return fmt.Errorf("%s: %w", exe, errors.Join(errScript, err))
}

var versionLine = regexp.MustCompile(`(?m)^etcd Version: (\S+)\s*$`)

// of runs exe --version, unless this very file was asked before.
func (v *versions) of(ctx context.Context, exe string) (string, error) {
	key, err := keyOf(exe)
	if err != nil {
		if strings.HasPrefix(exe, "/proc/") && errors.Is(err, os.ErrNotExist) {
			err = fmt.Errorf("%w: the process has exited: %w", ErrUntried, err)
		}
		return "", fmt.Errorf("version of etcd: %w", err)
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	if s, ok := v.known[key]; ok {
		v.latest = s
		return s, nil
	}
	if err := checkBinary(exe); err != nil {
		return "", fmt.Errorf("version of etcd: %w", err)
	}
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	cmd := exec.CommandContext(ctx, exe, "--version")
	cmd.Env = []string{} // no ETCD_… of ours
	cmd.WaitDelay = time.Second
	out, err := cmd.Output()
	if err != nil {
		if err := untried(ctx, err); err != nil {
			return "", fmt.Errorf("version of etcd: %w", err)
		}
		var exit *exec.ExitError
		if errors.As(err, &exit) && len(exit.Stderr) > 0 {
			err = fmt.Errorf("%w: %s", err, strings.TrimSpace(string(exit.Stderr)))
		}
		return "", fmt.Errorf("version of etcd: run %s --version: %w", exe, err)
	}
	m := versionLine.FindSubmatch(out)
	if m == nil {
		return "", fmt.Errorf("version of etcd: %s --version does not print \"etcd Version: …\": "+
			"is it etcd?", exe)
	}
	if v.known == nil {
		v.known = make(map[exeKey]string)
	}
	v.known[key] = string(m[1])
	v.latest = string(m[1])
	return v.latest, nil
}

// untried returns an ErrUntried if a run of etcd's program failed for a cause outside the program:
// the time was up, it was killed, or the machine lacked memory, processes or descriptors.
func untried(ctx context.Context, err error) error {
	var exit *exec.ExitError
	switch {
	case ctx.Err() != nil:
		return fmt.Errorf("%w: %w", ErrUntried, context.Cause(ctx))
	case errors.As(err, &exit) && exit.Sys().(syscall.WaitStatus).Signal() == unix.SIGKILL,
		errors.Is(err, exec.ErrWaitDelay), errors.Is(err, unix.ENOMEM), errors.Is(err, unix.EAGAIN),
		errors.Is(err, unix.EMFILE), errors.Is(err, unix.ENFILE), errors.Is(err, unix.ETXTBSY):
		return fmt.Errorf("%w: %w", ErrUntried, err)
	}
	return nil
}
