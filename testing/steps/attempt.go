package steps

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"time"
)

// cleanUpTime is how long an interrupted step may take to remove its servers and namespaces.
const cleanUpTime = 30 * time.Second

// attempt runs the step, with its output on out and in a new log in dir.
func (s Step) attempt(ctx context.Context, checkout, dir string, out io.Writer) (result, error) {
	r := result{Step: s.Name(), Began: time.Now().UTC()}
	r.Log = filepath.Join(dir, r.Began.Format("20060102T150405.000")+".log")
	var commitErr, kernelErr error
	r.Commit, commitErr = describeCommit(ctx, checkout)
	r.Kernel, kernelErr = output(ctx, checkout, "uname", "-r")
	if err := errors.Join(commitErr, kernelErr, os.MkdirAll(dir, 0o755)); err != nil {
		return r, err
	}
	log, err := os.Create(r.Log)
	if err != nil {
		return r, err
	}
	var text bytes.Buffer
	cmd := s.command(ctx, checkout, io.MultiWriter(log, &text, out))
	runErr := cmd.Run()
	r.Took = time.Since(r.Began)
	if state := cmd.ProcessState; state != nil {
		r.CPU = state.UserTime() + state.SystemTime()
	}
	r.Verdict, r.Cause = judge(ctx.Err() != nil, runErr, text.Bytes())
	return r, log.Close()
}

func (s Step) command(ctx context.Context, checkout string, out io.Writer) *exec.Cmd {
	callOfMake, commands := s.script("--always-make")
	if callOfMake != "" && commands != nil { // another step may build the same files
		callOfMake = "mkdir -p bin; flock -o bin/steps.lock " + callOfMake
	}
	script := strings.Join(append([]string{callOfMake}, commands...), "\n")
	argv := []string{"bash", "-euo", "pipefail", "-c", script}
	if s.Load == Idle {
		argv = append([]string{"chrt", "--idle", "0"}, argv...)
	}
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	cmd.Dir = checkout
	cmd.Env = append(cmd.Environ(), makeVariables(), "TWOK_GATE=1") // see lab.Missing
	cmd.Stdout = out
	cmd.Stderr = out
	// bash passes no signal on, so the whole group gets it.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGTERM}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGTERM) }
	cmd.WaitDelay = cleanUpTime
	return cmd
}

// omission is what a target prints if it exits with 0 without having run everything.
var omission = regexp.MustCompile(`(?m)^(left out[:,] |.*NOT RUN|ok .*\[no tests to run\]).*`)

func judge(wasInterrupted bool, err error, output []byte) (_ verdict, cause string) {
	switch omitted := omission.Find(output); {
	case wasInterrupted:
		return interrupted, "the same command continues here"
	case errors.Is(err, exec.ErrWaitDelay):
		return failed, "it has left a process running"
	case err != nil:
		return failed, err.Error()
	case omitted != nil:
		return leftOut, string(omitted)
	}
	return passed, ""
}

func describeCommit(ctx context.Context, checkout string) (string, error) {
	commit, err := output(ctx, checkout, "git", "rev-parse", "--short", "HEAD")
	changes, statusErr := output(ctx, checkout, "git", "--no-optional-locks", "status", "--porcelain")
	if changes != "" {
		commit += " with changes"
	}
	return commit, errors.Join(err, statusErr)
}
