package install

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"

	"twok/internal/daemon/setting"
	"twok/internal/install/systemd"
	"twok/internal/ui"
)

// settingsFileVariable is the variable of --settings-file.
const settingsFileVariable = "TWOK_SETTINGS_FILE"

// ErrNoAgent says that no agent with an arbiter is installed.
var ErrNoAgent = errors.New("no agent is installed")

// CheckOptions say how the installed agent is checked.
type CheckOptions struct {
	Args           []string // the command line of `twok agent --check`, without the program
	HasEtcdCommand bool     // Args end with etcd's command
	Stdout, Stderr io.Writer
}

// CheckAgent runs `twok agent --check` as the installed service would, and returns its error with
// its hint and exit code.
//
// Errors: also ErrNoAgent.
func CheckAgent(ctx context.Context, o CheckOptions) error {
	settings, err := systemd.ReadSettings(cmp.Or(os.Getenv(settingsFileVariable), DefaultSettingsFile))
	if err != nil {
		return ui.WithCode(settingsError(err), ui.ExitUsage)
	}
	if Agent().value(settings, "arbiter") == "" {
		return ErrNoAgent
	}
	cmd, err := checkCommand(ctx, settings, o.Args)
	if err != nil {
		return err
	}
	if !o.HasEtcdCommand {
		command, err := supervisedCommand(ctx, settings)
		if err != nil {
			return err
		}
		cmd.Args = append(cmd.Args, command...)
	}
	var stderr strings.Builder
	cmd.Stdout = o.Stdout
	cmd.Stderr = &stderr
	err = cmd.Run()
	progress, failure := ui.CutFailure(stderr.String())
	fmt.Fprint(o.Stderr, progress)
	if failure != nil {
		return failure.Err()
	}
	if err != nil {
		return fmt.Errorf("run the check as the agent's user: %w", cmp.Or(ctx.Err(), err))
	}
	return nil
}

// checkCommand repeats the command line with the service's settings, and as the service's user.
// The check tries etcd's program and writes into etcd's directory, which root must not do for
// another user. It would also pass where only root has access.
func checkCommand(ctx context.Context, settings *systemd.Settings, args []string,
) (*exec.Cmd, error) {
	program, err := os.Executable()
	if err != nil {
		return nil, err
	}
	cmd := exec.CommandContext(ctx, program, args...)
	if os.Geteuid() == 0 {
		user, err := serviceUser(settings)
		if err != nil {
			return nil, ui.Hint(err, "run `twok service install agent`, which also runs the checks")
		}
		cmd = user.Command(ctx, program, args...)
	}
	unitEnv, dir, err := supervisedEnvironment(ctx, settings)
	if err != nil {
		return nil, fmt.Errorf("the environment variables of %s: %w", superviseUnit, err)
	}
	cmd.Dir = cmp.Or(dir, cmd.Dir)
	// Of the caller's environment only twok's own variables count, as the service has no others.
	given := slices.DeleteFunc(os.Environ(), func(v string) bool {
		name, value, _ := strings.Cut(v, "=")
		return !strings.HasPrefix(name, setting.Variable("")) || value == "" ||
			name == settingsFileVariable
	})
	// The last variable keeps the child from starting another one, whatever its flags say.
	cmd.Env = slices.Concat([]string{systemd.SystemPath}, settings.Environ(), unitEnv, given,
		[]string{ui.ChildVariable, settingsFileVariable + "=" + os.DevNull})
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
	err = ui.UsageError("%s is not running, so etcd's command is not known", superviseUnit)
	return nil, ui.Hint(err,
		"add -- and the command, which `systemctl cat "+superviseUnit+"` shows")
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
	user, err := systemd.OwnerOf(Agent().value(settings, "data-dir"))
	if err != nil {
		return user, fmt.Errorf("the owner of the data directory in %s: %w", settings.Path, err)
	}
	return user, nil
}
