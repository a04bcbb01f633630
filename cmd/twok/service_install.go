package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"twok/internal/daemon/setting"
	"twok/internal/install"
	"twok/internal/ui"
)

func (k serviceKind) installCommand() *cli.Command {
	own := k.command()
	cmd := newCommand(k.installOptions(), &cli.Command{
		Name: k.Name, Usage: own.Usage, ArgsUsage: own.ArgsUsage,
		Description: fmt.Sprintf(`   twok service install %s %s

Runs the service's checks, writes its settings to %s, starts
%s, and waits until it is ready. Nothing is installed if a check fails.

The command is safe to run again. Settings that you omit keep their values, and an empty value
removes a setting. The service is restarted only if its settings, its unit or the binary changed.
Bearer tokens, passwords, and files in a home or temporary directory are copied to %s.
Secrets are written with the file mode 0600.
%s
Exit codes:
0   the service is ready
1   a check failed, the service is not ready yet, or any other error
2   usage error`, k.Name, k.example, k.SettingsFile, k.UnitName(),
			path.Dir(k.SettingsFile), k.about),
	})
	cmd.Action = interruptible(cmd.Action) // cancelOnSignal leaves out any command named agent
	return cmd
}

type installOptions struct {
	install.Options
	kind      serviceKind
	notStored setting.Set // of this kind of service, for the installation alone
	join      joinOptions
	print     bool
	json      bool
}

// installOptions takes over those settings of the service's command that can be stored. None is
// required on the command line, because an earlier installation may have stored it.
func (k serviceKind) installOptions() *installOptions {
	o := &installOptions{kind: k}
	o.Wait = 2 * time.Minute
	for _, s := range setting.Of(k.command()) {
		if s.IsTyped() || s.Name == "json" {
			continue
		}
		if s.IsMissing() {
			o.Required = append(o.Required, s.Name)
		}
		s.Optional().Removable().Default(cmp.Or(k.defaults[s.Name], s.DefaultText))
		if s.Name == "health-listen" {
			s.Default(k.HealthListen)
		}
		o.Settings = append(o.Settings, s)
	}
	if k.declare != nil {
		k.declare(o)
	}
	return o
}

func (o *installOptions) settings() setting.Set {
	return slices.Concat(o.Settings, o.notStored, setting.Set{
		setting.Bool(&o.print, "print", "show what would be written and run; change nothing").Typed(),
		setting.Bool(&o.SkipCheck, "skip-check", "install without running the checks").Typed(),
		setting.Bool(&o.Yes, "yes", "answer yes to all prompts").Typed(),
		setting.Text(&o.RunAs, "run-as", "`USER` to run the service as").
			Default("etcd's user for agent and leader; otherwise unchanged, or as --print shows"),
		setting.Duration(&o.Wait, "wait", "`TIME` to wait until the service is ready; 0: do not wait"),
		setting.Bool(&o.json, "json",
			"print one JSON object {unit, changed, state, next}, plus join_token for an arbiter"),
	})
}

func (o *installOptions) run(c *cli.Context) error {
	command := c.Command.HelpName
	if !o.print {
		if err := install.MayManage(command); err != nil {
			return err
		}
	}
	if o.Wait < 0 {
		return ui.UsageError("--wait is %v: it must not be negative", o.Wait)
	}
	o.EtcdCommand = c.Args().Slice()
	o.Log = c.App.ErrWriter
	o.JoinToken = o.join.source(c)
	if ui.IsTerminal(c.App.Reader) && !o.json && !o.Yes {
		o.Confirm = func(ctx context.Context, action string) error {
			return ui.Confirm(ctx, c.App.Reader, c.App.ErrWriter, "yes", action)
		}
	}
	err := o.install(c)
	if missing, ok := errors.AsType[install.MissingSetting](err); ok {
		hint := fmt.Sprintf("for example: %s %s", command, o.kind.example)
		if o.notStored.Named("join") != nil {
			hint += "; or pass --join, and paste the join token of `twok service install arbiter`"
		}
		return ui.Hint(ui.UsageError("%s needs --%s", command, missing.Name), hint)
	}
	return err
}

func (o *installOptions) install(c *cli.Context) error {
	if o.print {
		return o.kind.PrintInstall(c.Context, o.Options, c.App.Writer)
	}
	result, err := o.kind.Install(c.Context, o.Options)
	if err != nil {
		return err
	}
	if o.json {
		return ui.PrintJSON(c.App.Writer, result)
	}
	if !result.Changed {
		fmt.Fprintln(c.App.ErrWriter, "nothing had to be changed")
	}
	lines := append([]string{result.Unit + " runs: " + result.State}, result.Next...)
	if result.JoinToken != "" {
		lines = append(lines, "", result.JoinToken)
	}
	_, err = fmt.Fprintln(c.App.Writer, strings.Join(lines, "\n"))
	return err
}
