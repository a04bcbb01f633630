package systemd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"twok/internal/clock"
	"twok/internal/systemdtext"
)

// UnitDir holds the units that this package writes. They override those of a package.
const UnitDir = "/etc/systemd/system"

// Booted says whether systemd runs this machine.
func Booted() bool {
	_, err := os.Stat("/run/systemd/system")
	return err == nil
}

// IsShuttingDown says whether the machine is on its way to a reboot or to power-off.
func IsShuttingDown(ctx context.Context) (bool, error) {
	state, err := output(ctx, "systemctl", "show", "--property=SystemState", "--value")
	return strings.TrimSpace(state) == "stopping", err
}

// Start starts a unit, unless it runs.
func Start(ctx context.Context, log io.Writer, unit string) error {
	return systemctl(ctx, log, "start", unit)
}

// StartSoon has a unit start unless it runs, and does not wait until it is ready.
func StartSoon(ctx context.Context, log io.Writer, unit string) error {
	if err := ResetFailed(ctx, unit); err != nil {
		return err
	}
	return systemctl(ctx, log, "start", "--no-block", unit)
}

// Restart restarts a unit.
func Restart(ctx context.Context, log io.Writer, unit string) error {
	return systemctl(ctx, log, "restart", unit)
}

// Stop stops a unit.
func Stop(ctx context.Context, log io.Writer, unit string) error {
	return systemctl(ctx, log, "stop", unit)
}

// Enable has a unit start now and at each boot. It does not wait until the unit is ready.
func Enable(ctx context.Context, log io.Writer, unit string) error {
	if err := ResetFailed(ctx, unit); err != nil {
		return err
	}
	return systemctl(ctx, log, "enable", "--now", "--no-block", unit)
}

// ResetFailed lets a unit start that has reached its start limit.
func ResetFailed(ctx context.Context, unit string) error {
	s, err := Show(ctx, unit)
	if err != nil || s.Active == "inactive" { // systemd may have unloaded it
		return err
	}
	return systemctl(ctx, io.Discard, "reset-failed", unit)
}

// Reload makes systemd read the units' files.
func Reload(ctx context.Context) error { return systemctl(ctx, io.Discard, "daemon-reload") }

// Properties asks for those that State lacks. names has commas between them.
func Properties(ctx context.Context, unit, names string) (systemdtext.Properties, error) {
	out, err := output(ctx, "systemctl", "show", "--property="+names, unit)
	return systemdtext.ParseProperties(out), err
}

// State is what systemd says of a unit.
type State struct {
	Loaded      bool
	Active, Sub string // ActiveState and SubState
	PID         int
	Notifies    bool      // Type=notify
	Started     time.Time // of the main process

	Environment      []string // NAME=VALUE
	EnvironmentFiles []string // with "-" before a file that may be missing
	Directory        string   // WorkingDirectory=, without its prefix
}

// Show asks systemd for the state of a unit, which need not exist.
func Show(ctx context.Context, unit string) (State, error) {
	out, err := output(ctx, "systemctl", "show", "--property=LoadState,ActiveState,SubState,MainPID,"+
		"Type,ExecMainStartTimestampMonotonic,Environment,EnvironmentFiles,WorkingDirectory", unit)
	if err != nil {
		return State{}, err
	}
	var up unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_MONOTONIC, &up); err != nil {
		return State{}, err
	}
	return parseState(out, time.Now().Add(-time.Duration(up.Nano())))
}

func parseState(show string, boot time.Time) (s State, err error) {
	p := systemdtext.ParseProperties(show)
	s = State{Loaded: p.Get("LoadState") == "loaded", Active: p.Get("ActiveState"),
		Sub: p.Get("SubState"), Notifies: p.Notifies(),
		Environment: p.Environment(), EnvironmentFiles: p.EnvironmentFiles(),
		Directory: strings.TrimLeft(p.Get("WorkingDirectory"), "!-")}
	if p["MainPID"] != nil {
		s.PID, err = strconv.Atoi(p.Get("MainPID"))
		if err != nil {
			return s, fmt.Errorf("systemctl show: MainPID: %w", err)
		}
	}
	const started = "ExecMainStartTimestampMonotonic"
	if p[started] != nil {
		micros, err := strconv.ParseInt(p.Get(started), 10, 64)
		if err != nil {
			return s, fmt.Errorf("systemctl show: %s: %w", started, err)
		}
		s.Started = boot.Add(time.Duration(micros) * time.Microsecond)
	}
	return s, nil
}

// Runs says whether a process is the unit's main process, or a child of that wrapper. A process
// that somebody started by hand may be in the unit of sshd or cron, but is neither.
func (s State) Runs(pid, parent int) bool { return s.PID != 0 && (s.PID == pid || s.PID == parent) }

// Environ is the environment that the unit's settings give to its process.
func (s State) Environ() ([]string, error) {
	env := s.Environment
	for _, file := range s.EnvironmentFiles {
		settings, err := readSettings(strings.TrimPrefix(file, "-"), false)
		if err != nil {
			return nil, err
		}
		env = append(env, settings.Environ()...)
	}
	return env, nil
}

// systemctl says what it runs, and runs it.
func systemctl(ctx context.Context, log io.Writer, args ...string) error {
	fmt.Fprintln(log, "systemctl", strings.Join(args, " "))
	_, err := output(ctx, "systemctl", args...)
	return err
}

func output(ctx context.Context, program string, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.SysProcAttr = &unix.SysProcAttr{Setpgid: true} // so that only ctx ends it, and not Ctrl-C
	out, err := cmd.Output()
	if ctx.Err() != nil {
		return "", ctx.Err()
	}
	if exit := new(exec.ExitError); errors.As(err, &exit) {
		err = fmt.Errorf("%w: %s", err, strings.TrimSpace(string(exit.Stderr)))
	}
	if err != nil {
		return "", fmt.Errorf("%s %s: %w", program, strings.Join(args, " "), err)
	}
	return string(out), nil
}

// Ready says whether a service works. The text is its state, or else what it waits for.
type Ready func(context.Context) (text string, ok bool)

// Wait returns the state of a unit once it works, and logs each new thing that it waits for. It
// fails if the unit's process ends, or at ctx's deadline.
func Wait(ctx context.Context, unit string, log io.Writer, ready Ready) (string, error) {
	last := "systemd"
	pid := 0
	for {
		text, ok := ready(ctx)
		s, err := Show(ctx, unit)
		switch {
		case errors.Is(ctx.Err(), context.DeadlineExceeded):
			return "", fmt.Errorf("%s was started but is still waiting for %s", unit, last)
		case err != nil:
			return "", err
		case s.Active == "failed" || s.Sub == "auto-restart" || pid != 0 && s.PID != pid:
			return "", fmt.Errorf("%s has exited: %s", unit, journal(ctx, unit))
		case ok && s.Active == "active":
			return text, nil
		case ok:
			text = unit + " to be active"
		case text == "":
			text = "a response from " + unit
		}
		if text != last {
			fmt.Fprintln(log, "waiting for", text)
		}
		last = text
		pid = s.PID
		clock.Sleep(ctx, 250*time.Millisecond)
	}
}

// journal is the end of what a unit's processes wrote.
func journal(ctx context.Context, unit string) string {
	out, err := output(ctx, "journalctl", "--quiet", "--output=cat", "--lines=3",
		"_SYSTEMD_UNIT="+unit)
	if err != nil || out == "" {
		return "its journal has no output"
	}
	return strings.TrimSpace(out)
}
