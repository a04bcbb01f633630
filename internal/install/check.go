package install

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"twok/internal/install/systemd"
	"twok/internal/ui"
)

// check runs the command's own check as the service's user, and in its sandbox.
func (in *installation) check(ctx context.Context) (err error) {
	fmt.Fprintf(in.options.Log, "checking the %s's settings as the user %s\n",
		in.service.Name, in.User.Name)
	trial, err := in.Try()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, trial.Close()) }()
	if err := trial.Confine(ctx); err != nil && ctx.Err() == nil {
		fmt.Fprintln(in.options.Log, "warning: the check runs outside the unit's sandbox:",
			ui.OneLine(err.Error()))
	}
	if in.service.check != nil {
		return in.service.check(ctx, in, trial)
	}
	out, err := in.runCheck(ctx, trial, in.service.Name, "--check")
	fmt.Fprint(in.options.Log, out)
	return err
}

// runCheck returns what the program prints on stdout, and its error with its hint and exit code.
func (in *installation) runCheck(ctx context.Context, trial *systemd.Trial, args ...string,
) (string, error) {
	var stderr strings.Builder
	env := append(slices.Clone(in.checkEnv), ui.ChildVariable)
	cmd := trial.Command(ctx, env, cmp.Or(in.checkDir, "/"), args...)
	cmd.Stderr = &stderr
	out, err := trial.Output(cmd)
	return trial.OriginalPaths(string(out)), in.checkError(ctx, trial, err, stderr.String())
}

// checkError explains how the process of a check ended. err is that of package exec.
func (in *installation) checkError(ctx context.Context, trial *systemd.Trial,
	err error, stderr string) error {
	_, failure := ui.CutFailure(stderr)
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case err == nil:
		return nil
	case systemd.CouldNotRun(err):
		return ui.Hint(fmt.Errorf("the user %s cannot run %s: %w", in.User.Name, in.Program, err),
			"install the package, or run `make install`, and use that binary")
	case failure == nil:
		return fmt.Errorf("the check failed: %w: %s", err, trial.OriginalPaths(stderr))
	}
	failure.Message = "nothing was installed: " + trial.OriginalPaths(failure.Message)
	failure.Hint = trial.OriginalPaths(failure.Hint)
	if failure.Permission {
		failure.Hint = "allow the user " + in.User.Name + " to read it, or set --run-as"
		if trial.IsRootWithoutCapabilities() {
			failure.Hint = "set --run-as to the file's owner: this service cannot override file " +
				"permissions, even as root"
		}
	}
	if failure.Code != ui.ExitUsage { // the installer has no other exit codes
		failure.Code = ui.ExitError
	}
	return failure.Err()
}
