package unprivileged

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// ErrOnlyAsRoot says that a program was not run, because it would have run as root.
var ErrOnlyAsRoot = errors.New("it is not run as root, and this process cannot run it as another " +
	"user: allow it CAP_SETUID, CAP_SETGID and CAP_KILL")

// nobody is the user and the group that own no file.
const nobody = 65534

// Output runs a program until it ends or ctx does, and returns the start of what it has printed.
//
// Errors: ErrOnlyAsRoot, of the file system, or of package exec. An exec.ExitError has its Stderr.
func Output(ctx context.Context, path string, args ...string) (out []byte, err error) {
	// The caller opens the file, because nobody may not follow a path below /proc/PID. A named pipe
	// in its place must not block.
	file, err := os.OpenFile(path, os.O_RDONLY|unix.O_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	argv := append([]string{path}, args...)
	if os.Geteuid() != 0 {
		return run(ctx, file, argv, syscall.SysProcAttr{})
	}
	out, err = runAsNobody(ctx, file, argv)
	if errors.Is(err, ErrOnlyAsRoot) && isRootsOwn(file) {
		return run(ctx, file, argv, syscall.SysProcAttr{})
	}
	return out, err
}

func runAsNobody(ctx context.Context, file *os.File, argv []string) ([]byte, error) {
	if !mayRunAsAnotherUser() {
		return nil, ErrOnlyAsRoot
	}
	public, err := openToAll(file)
	if err != nil {
		return nil, err
	}
	if public != file {
		defer public.Close()
	}
	const isolated = unix.CLONE_NEWNET | unix.CLONE_NEWPID | unix.CLONE_NEWIPC
	for _, namespaces := range []uintptr{isolated, 0} {
		as := syscall.SysProcAttr{Credential: &syscall.Credential{Uid: nobody, Gid: nobody},
			Cloneflags: namespaces}
		out, err := run(ctx, public, argv, as)
		// A sandbox forbids namespaces with one of these, and a user namespace may lack that user.
		if !errors.Is(err, unix.EPERM) && !errors.Is(err, unix.EINVAL) && !errors.Is(err, unix.ENOSPC) {
			return out, err
		}
	}
	return nil, ErrOnlyAsRoot
}

// mayRunAsAnotherUser includes ending a program of that user when its time is up.
func mayRunAsAnotherUser() bool {
	const needed = 1<<unix.CAP_SETUID | 1<<unix.CAP_SETGID | 1<<unix.CAP_KILL
	var sets [2]unix.CapUserData
	err := unix.Capget(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &sets[0])
	return err == nil && sets[0].Effective&needed == needed
}

func run(ctx context.Context, file *os.File, argv []string, as syscall.SysProcAttr,
) ([]byte, error) {
	var stdout, stderr head
	as.Setsid = true
	as.Pdeathsig = syscall.SIGKILL
	cmd := exec.CommandContext(ctx, "/proc/self/fd/3")
	cmd.ExtraFiles = []*os.File{file}
	cmd.Args = argv
	cmd.Env = []string{}
	cmd.Dir = "/"
	cmd.Stdout = &stdout
	cmd.Stderr = &stderr
	cmd.SysProcAttr = &as
	cmd.WaitDelay = time.Second
	err := onRestrictedThread(cmd.Run)
	if exit, exited := errors.AsType[*exec.ExitError](err); exited {
		exit.Stderr = stderr
	}
	if notStarted, is := errors.AsType[*os.PathError](err); is {
		notStarted.Path = argv[0]
	}
	return stdout, err
}

// onRestrictedThread calls f on a thread whose children inherit no capability and can gain none.
// That cannot be undone, so the thread ends afterwards.
func onRestrictedThread(f func() error) error {
	done := make(chan error)
	go func() {
		runtime.LockOSThread()
		if unix.Gettid() == os.Getpid() { // the main thread cannot end
			defer runtime.UnlockOSThread()
			done <- onRestrictedThread(f)
			return
		}
		err := errors.Join(unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0),
			unix.Prctl(unix.PR_CAP_AMBIENT, unix.PR_CAP_AMBIENT_CLEAR_ALL, 0, 0, 0))
		if err != nil {
			done <- fmt.Errorf("give up privileges: %w", err)
			return
		}
		done <- f()
	}()
	return <-done
}

// head keeps the start of an output, so that a program cannot fill its caller's memory.
type head []byte

const maxOutput = 64 << 10

func (h *head) Write(b []byte) (int, error) {
	*h = append(*h, b[:min(len(b), maxOutput-len(*h))]...)
	return len(b), nil
}
