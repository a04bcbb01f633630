package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"twok/internal/install/systemd"
	"twok/internal/ui"
)

// checksInstalled lets `twok agent --check` without an arbiter check the installed agent.
func checksInstalled(agent *cli.Command) {
	action := agent.Action
	agent.Action = func(c *cli.Context) error {
		missing := action(c)
		if !errors.As(missing, new(ui.MissingFlag)) || !c.Bool("check") {
			return missing
		}
		path := cmp.Or(os.Getenv(envName(settingsFileFlag)), installedFile)
		settings, err := systemd.ReadSettings(path)
		if err != nil {
			return ui.WithCode(settingsError(err), ui.ExitUsage)
		}
		if agentService().value(settings, "arbiter") == "" {
			return missing
		}
		return interruptible(func(c *cli.Context) error { return checkAsService(c, settings) })(c)
	}
}

// checkCommand repeats the command line with the service's settings, and as the service's user.
// The check tries etcd's program and writes into etcd's directory, which root must not do for
// another user. It would also pass where only root has access.
func checkCommand(ctx context.Context, settings *systemd.Settings) (*exec.Cmd, error) {
	program, err := os.Executable()
	if err != nil {
		return nil, err
	}
	cmd := exec.CommandContext(ctx, program, os.Args[1:]...)
	if os.Geteuid() == 0 {
		user, err := serviceUser(settings)
		if err != nil {
			return nil, ui.Hint(err, "run `twok service install agent`, which checks too")
		}
		cmd = user.Command(ctx, program, os.Args[1:]...)
	}
	ofUnit, dir, err := supervisedEnvironment(ctx, settings)
	if err != nil {
		return nil, fmt.Errorf("the variables of %s: %w", superviseUnit, err)
	}
	cmd.Dir = cmp.Or(dir, cmd.Dir)
	// Of the caller's environment only twok's own variables count, as the service has no others.
	given := slices.DeleteFunc(os.Environ(), func(v string) bool {
		name, value, _ := strings.Cut(v, "=")
		return !strings.HasPrefix(name, envName("")) || value == "" || name == envName(settingsFileFlag)
	})
	// The last variable keeps the child from starting another one, whatever its flags say.
	cmd.Env = slices.Concat([]string{systemd.SystemPath}, settings.Environ(), ofUnit, given,
		[]string{envName(settingsFileFlag) + "=" + os.DevNull})
	return cmd, nil
}

// supervisedEnvironment returns the variables and the working directory of twok-etcd.service, where
// most of etcd's settings may be. It asks systemd, which also knows the unit's drop-ins.
func supervisedEnvironment(ctx context.Context, settings *systemd.Settings,
) (env []string, dir string, err error) {
	if unit, err := unitOf(settings, superviseUnit); unit == nil || err != nil {
		return nil, "", err
	}
	state, err := systemd.Show(ctx, superviseUnit)
	if err != nil {
		return nil, "", err
	}
	env, err = state.Environ()
	return env, state.Directory, err
}

// supervisedCommand is "--" and etcd's command as twok-etcd.service runs it. Signal mode: nil.
func supervisedCommand(ctx context.Context, settings *systemd.Settings) ([]string, error) {
	if unit, err := unitOf(settings, superviseUnit); unit == nil || err != nil {
		return nil, err
	}
	state, err := systemd.Show(ctx, superviseUnit)
	if err != nil {
		return nil, err
	}
	line, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", state.PID))
	argv := strings.Split(strings.TrimSuffix(string(line), "\x00"), "\x00")
	if i := slices.Index(argv, "--"); err == nil && i >= 0 {
		return argv[i:], nil
	}
	return nil, ui.Hint(ui.UsageError("%s does not run, so etcd's command is not known", superviseUnit),
		"add -- and the command, which `systemctl cat "+superviseUnit+"` shows")
}

// checkAsService runs checkCommand, and returns its error with its hint and exit code.
func checkAsService(c *cli.Context, settings *systemd.Settings) error {
	cmd, err := checkCommand(c.Context, settings)
	if err != nil {
		return err
	}
	if c.Args().Len() == 0 {
		command, err := supervisedCommand(c.Context, settings)
		if err != nil {
			return err
		}
		cmd.Args = append(cmd.Args, command...)
	}
	var said strings.Builder
	cmd.Stdout, cmd.Stderr = c.App.Writer, &said
	err = cmd.Run()
	progress, verdict, failed := strings.Cut(said.String(), "twok: error: ")
	fmt.Fprint(c.App.ErrWriter, progress)
	if failed {
		text, remedy, _ := strings.Cut(strings.TrimSpace(verdict), "\nhint: ")
		return ui.Hint(ui.WithCode(errors.New(text), cmd.ProcessState.ExitCode()), remedy)
	}
	if err != nil {
		return fmt.Errorf("run the check as the agent's user: %w", cmp.Or(c.Err(), err))
	}
	return nil
}

// serviceUser is the user of the installed unit, or without one the owner of the data directory.
func serviceUser(settings *systemd.Settings) (systemd.Account, error) {
	for _, name := range []string{superviseUnit, agentUnit} {
		unit, err := unitOf(settings, name)
		if err != nil {
			return systemd.Account{}, err
		}
		if unit != nil {
			return unit.Account()
		}
	}
	user, err := systemd.OwnerOf(agentService().value(settings, "data-dir"))
	if err != nil {
		return user, fmt.Errorf("the owner of the data directory in %s: %w", settings.Path, err)
	}
	return user, nil
}
