package process

import (
	"cmp"
	"context"
	"debug/buildinfo"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"twok/internal/unprivileged"
)

// exeOf names the executable of a process. It can be run across mount namespaces and
// after the file was replaced, if it is linked statically as etcd's releases are.
func exeOf(pid int) string { return fmt.Sprintf("/proc/%d/exe", pid) }

// versions knows the version of each executable that was asked for.
type versions struct {
	mu       sync.Mutex
	known    map[exeKey]string
	latest   string          // the last answer
	failed   failedProgram   // the last file that gave no version
	accepted acceptedCommand // the last command line that an etcd accepted
}

type exeKey struct {
	inode
	mtime unix.Timespec
	size  int64
}

// failedProgram keeps a wrapper from being run at each poll. Its error is valid only for
// askAgainAfter, because a mode or a library can change while the file does not.
type failedProgram struct {
	exeKey
	err error
	at  time.Time
}

const askAgainAfter = 5 * time.Second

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

// of returns the version of exe, which is asked only once.
func (v *versions) of(ctx context.Context, exe string) (string, error) {
	key, err := keyOf(exe)
	if err != nil {
		return "", fmt.Errorf("version of etcd: %w", cmp.Or(ofExitedProcess(exe, err), err))
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	if s, ok := v.known[key]; ok {
		v.latest = s
		return s, nil
	}
	if v.failed.exeKey == key && time.Since(v.failed.at) < askAgainAfter {
		return "", v.failed.err
	}
	version, err := askVersion(ctx, exe)
	if err != nil {
		err = fmt.Errorf("version of etcd: %w", cmp.Or(ofExitedProcess(exe, err), err))
		if !errors.Is(err, ErrUntried) {
			v.failed = failedProgram{key, err, time.Now()}
		}
		return "", err
	}
	if v.known == nil {
		v.known = make(map[exeKey]string)
	}
	v.known[key] = version
	v.latest = version
	return version, nil
}

// ofExitedProcess returns an ErrUntried if a file below /proc has gone with its process, or nil.
func ofExitedProcess(exe string, err error) error {
	if !strings.HasPrefix(exe, "/proc/") || !errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if _, err := os.Stat(exe); err == nil { // the file that is missing is its dynamic loader
		return nil
	}
	return fmt.Errorf("%w: the process has exited: %w", ErrUntried, err)
}

// askTimeout is how long etcd's program may take to print its version.
const askTimeout = 5 * time.Second

var versionLine = regexp.MustCompile(`(?m)^etcd Version: (\S+)\s*$`)

// askVersion runs exe --version. The file's build information is only the second choice, because
// the builds of distributions have no version in it.
func askVersion(ctx context.Context, exe string) (string, error) {
	if err := checkBinary(exe); err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	out, err := unprivileged.Output(ctx, exe, "--version")
	if errors.Is(err, unprivileged.ErrOnlyAsRoot) {
		version, buildErr := builtVersion(exe)
		if buildErr == nil {
			return version, nil
		}
		err = fmt.Errorf("%w; %w", err, buildErr)
	}
	if err != nil {
		if err := untried(ctx, err); err != nil {
			return "", err
		}
		var exit *exec.ExitError
		if errors.As(err, &exit) && len(exit.Stderr) > 0 {
			err = fmt.Errorf("%w: %s", err, strings.TrimSpace(string(exit.Stderr)))
		}
		return "", fmt.Errorf("run %s --version: %w", exe, err)
	}
	m := versionLine.FindSubmatch(out)
	if m == nil {
		return "", fmt.Errorf("%s --version does not print \"etcd Version: …\": is it etcd?", exe)
	}
	return string(m[1]), nil
}

// builtVersion reads the version of the module that holds etcd's version number. That of the main
// module is "(devel)" in a build from etcd's source tree.
func builtVersion(exe string) (string, error) {
	info, err := buildinfo.ReadFile(exe)
	if err != nil {
		return "", err
	}
	isAPI := func(m *debug.Module) bool { return m.Path == "go.etcd.io/etcd/api/v3" }
	i := slices.IndexFunc(info.Deps, isAPI)
	if i < 0 || info.Path != "go.etcd.io/etcd/server/v3" {
		return "", errors.New("its build information names no version of etcd")
	}
	return strings.TrimPrefix(info.Deps[i].Version, "v"), nil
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
