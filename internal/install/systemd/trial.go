package systemd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// SystemPath is the PATH that systemd gives to a service.
const SystemPath = "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

// Trial runs the program as the service would run, before anything is installed.
type Trial struct {
	Scratch string // an empty directory that the service's user may write

	plan    *Plan
	dir     string
	env     []string
	sandbox []string // flags of systemd-run; nil: see Confine
}

// Try puts the plan's certificates and secrets into a directory of their own. Close removes it.
func (p *Plan) Try() (_ *Trial, err error) {
	t := &Trial{plan: p, env: p.Settings.Environ()}
	t.dir, err = os.MkdirTemp("/run", "twok-check-")
	if err != nil {
		return nil, err
	}
	t.Scratch = filepath.Join(t.dir, "scratch")
	err = errors.Join(allowTraversal(t.dir), MakeDir(t.Scratch, 0o700, p.User))
	for _, f := range p.Files {
		mode, owner := f.access(p.User)
		staged := filepath.Join(t.dir, filepath.Base(f.Path))
		_, werr := write(staged, f.Data, mode, owner)
		err = errors.Join(err, werr)
		for i, v := range t.env {
			if name, value, _ := strings.Cut(v, "="); value == f.Path {
				t.env[i] = name + "=" + staged
			}
		}
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("prepare the check: %w", err), t.Close())
	}
	return t, nil
}

// Variables are the service's settings, with the trial's files.
func (t *Trial) Variables() map[string]string {
	variables := map[string]string{}
	for _, v := range t.env {
		name, value, _ := strings.Cut(v, "=")
		variables[name] = value
	}
	return variables
}

// Command is the program with these arguments, as the service's user and with its settings, to
// which env adds.
func (t *Trial) Command(ctx context.Context, env []string, dir string, args ...string) *exec.Cmd {
	env = slices.Concat([]string{SystemPath}, t.env, env)
	if t.sandbox != nil {
		return t.confined(ctx, env, dir, args)
	}
	cmd := t.plan.User.Command(ctx, t.plan.Program, args...)
	cmd.Env = env
	cmd.Dir = dir
	return cmd
}

// Command runs a program as this user, in the directory that systemd gives to a service.
func (a Account) Command(ctx context.Context, program string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Dir = "/"
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Credential: &syscall.Credential{Uid: a.UID, Gid: a.GID, Groups: a.Groups},
	}
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.WaitDelay = 10 * time.Second
	return cmd
}

// IsRootWithoutCapabilities says whether the unit runs as root, but is bound by file permissions.
func (t *Trial) IsRootWithoutCapabilities() bool {
	return t.plan.User.UID == 0 && slices.Contains(t.plan.Unit.lines, "CapabilityBoundingSet=")
}

// Output runs a Command. If the unit has no capabilities, neither has the command: root without
// them cannot read the private files of other users.
func (t *Trial) Output(cmd *exec.Cmd) (out []byte, err error) {
	if t.sandbox != nil || !t.IsRootWithoutCapabilities() {
		return cmd.Output()
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		runtime.LockOSThread() // never unlocked, so the thread ends with this goroutine
		for capability := uintptr(0); err == nil; capability++ {
			err = unix.Prctl(unix.PR_CAPBSET_DROP, capability, 0, 0, 0)
		}
		if errors.Is(err, unix.EINVAL) { // past the last one
			out, err = cmd.Output()
		} else {
			err = fmt.Errorf("drop the capabilities for the check: %w", err)
		}
	}()
	<-done
	return out, err
}

// OriginalPaths replaces the trial's paths in what a command printed by those that a person knows.
func (t *Trial) OriginalPaths(text string) string {
	for _, f := range t.plan.Files {
		path := f.Path
		if f.From != "" {
			path = f.From
		}
		text = strings.ReplaceAll(text, filepath.Join(t.dir, filepath.Base(f.Path)), path)
	}
	return text
}

// Close removes the trial's files.
func (t *Trial) Close() error { return os.RemoveAll(t.dir) }
