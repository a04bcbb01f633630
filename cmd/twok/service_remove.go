package main

import (
	"fmt"
	"path"

	"github.com/urfave/cli/v2"

	"twok/internal/daemon/setting"
	"twok/internal/install"
)

func (k serviceKind) removeCommand() *cli.Command {
	cmd := newCommand(&removeOptions{service: k.Service}, &cli.Command{
		Name: k.Name, Usage: "stop " + k.UnitName() + " and remove it",
		Description: fmt.Sprintf(`   twok service remove %s

The command is safe to run again, and deletes no data. Unless you pass --purge, the settings and
secrets in %s are kept, so "twok service install %[1]s"
needs no flags the next time.

Exit codes:
0   the service was removed, or was not installed
1   refused, or any other error
2   usage error`, k.Name, path.Dir(k.SettingsFile)),
	})
	cmd.Action = interruptible(cmd.Action) // cancelOnSignal leaves out any command named agent
	return cmd
}

type removeOptions struct {
	install.RemoveOptions
	service install.Service
	print   bool
}

func (o *removeOptions) settings() setting.Set {
	return setting.Set{
		setting.Bool(&o.print, "print", "show what would be run; change nothing").Typed(),
		setting.Bool(&o.Purge, "purge", "also delete the settings, and the secrets that twok wrote").
			Typed(),
		setting.Bool(&o.Force, "yes", "remove the service even if etcd needs it").Typed(),
	}
}

func (o *removeOptions) run(c *cli.Context) error {
	if o.print {
		return o.service.PrintRemove(c.Context, o.RemoveOptions, c.App.Writer)
	}
	if err := install.MayManage(c.Command.HelpName); err != nil {
		return err
	}
	o.Log = c.App.ErrWriter
	if err := o.service.Remove(c.Context, o.RemoveOptions); err != nil {
		return err
	}
	_, err := fmt.Fprintf(c.App.Writer, "The %s's service is removed. No data was deleted.\n",
		o.service.Name)
	return err
}
