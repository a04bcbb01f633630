package network

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"runtime"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"twok/testing/lab"
)

// ErrNotAllowed: this user or this machine cannot make namespaces.
var ErrNotAllowed = errors.New("namespaces are not allowed here; run as root on a Linux machine (in a container: privileged), " +
	"or set TWOK_HARNESS=proxy for the subset that needs none")

// stageVariable says how far Enter has got: it is unset, "init" or "inside".
const stageVariable = "TWOK_SANDBOX"

// Outside says whether Enter would re-execute the program. Whatever needs the machine's own network
// must be done while this is true.
func Outside() bool { return os.Getenv(stageVariable) == "" && !entered }

// entered is set once Enter has returned inside the namespaces.
var entered bool

// Enter runs the program again, with the same arguments, in namespaces of its own. There it
// returns inside true, and the program goes on. Outside it returns when that program has
// ended, with its exit status; the caller exits with it. An error is only returned outside.
func Enter() (inside bool, status int, err error) {
	switch os.Getenv(stageVariable) {
	case "inside":
		entered = true
		return true, 0, os.Unsetenv(stageVariable) // for programs of this kind that it starts
	case "init":
		status, err = beInit()
		return false, status, err
	}
	if os.Geteuid() != 0 { // fail before unpacking tools that would be of no use
		return false, 1, ErrNotAllowed
	}
	if err := lab.OnPath(context.Background(), os.Stderr, "ip", "nft", "strace"); err != nil {
		return false, 1, fmt.Errorf("the harness needs ip, nft and strace: %w; install iproute2, nftables and strace", err)
	}
	// Pdeathsig fires when the thread that started the child exits, so keep that thread.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	p, err := start("init", &syscall.SysProcAttr{
		Cloneflags: unix.CLONE_NEWPID | unix.CLONE_NEWNS | unix.CLONE_NEWNET,
		Pdeathsig:  syscall.SIGKILL, Setpgid: true,
	})
	if err != nil {
		return false, 1, fmt.Errorf("enter namespaces: %w: %w", ErrNotAllowed, err)
	}
	defer forward(p)()
	st, err := p.Wait()
	if err != nil {
		return false, 1, err
	}
	return false, exitStatus(st.Sys().(syscall.WaitStatus)), nil
}

// RunTests is for a TestMain, and returns its exit status. If the tests are enabled, it calls
// download and runs them in the namespaces. Otherwise they run here, to skip themselves.
func RunTests(m *testing.M, enabled bool, download func(context.Context) error) int {
	if !enabled {
		return m.Run()
	}
	if Outside() {
		if err := download(context.Background()); err != nil {
			fmt.Fprintln(os.Stderr, "error:", err)
			return 1
		}
	}
	inside, status, err := Enter()
	if err != nil {
		fmt.Fprintln(os.Stderr, "error:", err)
	} else if inside {
		return m.Run()
	}
	return status
}

func start(next string, attr *syscall.SysProcAttr) (*os.Process, error) {
	exe, err := os.Executable()
	if err != nil {
		return nil, err
	}
	if err := os.Setenv(stageVariable, next); err != nil {
		return nil, err
	}
	return os.StartProcess(exe, os.Args, &os.ProcAttr{
		Env:   os.Environ(),
		Files: []*os.File{os.Stdin, os.Stdout, os.Stderr}, Sys: attr,
	})
}

// forward sends the signals that end a program on to p, until stop.
func forward(p *os.Process) (stop func()) {
	c := make(chan os.Signal, 8)
	signal.Notify(c, syscall.SIGINT, syscall.SIGTERM, syscall.SIGQUIT, syscall.SIGHUP)
	go func() {
		for s := range c {
			p.Signal(s)
		}
	}()
	return func() { signal.Stop(c); close(c) }
}

func exitStatus(ws syscall.WaitStatus) int {
	if ws.Signaled() {
		return 128 + int(ws.Signal())
	}
	return ws.ExitStatus()
}

// beInit is PID 1 of the new namespace: it mounts /proc, starts the program and reaps every process
// that exits. When it returns and its process exits, the kernel kills all that is left.
func beInit() (int, error) {
	if os.Getpid() != 1 {
		return 1, fmt.Errorf("%s=init is for the harness itself; unset it", stageVariable)
	}
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
		return 1, fmt.Errorf("make the mounts private: %w: %w", ErrNotAllowed, err)
	}
	if err := unix.Mount("proc", "/proc", "proc", unix.MS_NOSUID|unix.MS_NODEV|unix.MS_NOEXEC, ""); err != nil {
		return 1, fmt.Errorf("mount /proc: %w: %w", ErrNotAllowed, err)
	}
	p, err := start("inside", &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL})
	if err != nil {
		return 1, fmt.Errorf("start the program in its namespaces: %w", err)
	}
	defer forward(p)()
	for {
		var ws syscall.WaitStatus
		pid, err := syscall.Wait4(-1, &ws, 0, nil)
		switch {
		case err == syscall.EINTR:
		case err == syscall.ECHILD:
			time.Sleep(time.Millisecond) // cannot be while the program runs
		case err != nil:
			return 1, fmt.Errorf("wait for the program: %w", err)
		case pid == p.Pid:
			return exitStatus(ws), nil
		}
	}
}
