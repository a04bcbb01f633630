package main

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/urfave/cli/v2"

	"twok/internal/daemon/setting"
	"twok/internal/install"
	"twok/internal/pair/agent"
	"twok/internal/pair/control"
	"twok/internal/pair/member"
	"twok/internal/ui"
)

func allowStartCommand() *cli.Command {
	return newCommand(&allowStartOptions{}, &cli.Command{
		Name:  "allow-start",
		Usage: "let a lone member's etcd start although the agent cannot read the record",
		Description: `An etcd that would accept writes alone starts only when its agent has read the
record. Until then, "twok status" reports start-waits. If the arbiter will not be back soon, run
this command next to the agent. It allows one start.

First make sure that the other member is down, and that nobody has forced a claim for it.
Otherwise both members accept writes, and the writes of this one are lost.

The command does not start a member that the agent knows to be outdated.

Examples:
twok allow-start
kubectl exec etcd-0 -- /twok/twok allow-start --yes

Exit codes:
0  etcd may start, or was not waiting
1  the member is outdated, no agent runs, or you did not confirm
2  usage error`,
	})
}

type allowStartOptions struct {
	pairOptions
	dataDir string
	yes     bool
}

func (o *allowStartOptions) settings() setting.Set {
	return setting.Set{
		setting.Text(&o.dataDir, "data-dir", "etcd's data directory").
			Default("the installed agent's, or $ETCD_DATA_DIR").Required(),
		setting.Bool(&o.yes, "yes", "do not prompt for confirmation").Typed(),
		setting.Bool(&o.json, "json", "print one JSON object {allowed, fenced, remedy}"),
		configDirSetting(&o.configDir),
		o.settingsFileSetting(),
	}
}

func (o *allowStartOptions) complete(c *cli.Context, settings setting.Set) error {
	err := o.completeWith(c, settings, func() install.Target {
		return install.Target{SettingsFile: o.settingsFile, WantsDataDir: true}
	})
	if dir := os.Getenv("ETCD_DATA_DIR"); err == nil && dir != "" { // in etcd's container
		return settings.Named("data-dir").Offer("ETCD_DATA_DIR", dir)
	}
	return err
}

func (o *allowStartOptions) run(c *cli.Context) error {
	if !o.yes {
		fmt.Fprintln(c.App.ErrWriter, "If the other member accepts writes, or a claim was forced for "+
			"it, the writes that this member accepts will be lost.")
		err := ui.Confirm(c.Context, c.App.Reader, c.App.ErrWriter, "start", "let this etcd start")
		if err != nil {
			return ui.Hint(err, "without a terminal, pass --yes")
		}
	}
	ctx, cancel := context.WithTimeout(c.Context, agent.HookTimeout)
	defer cancel()
	answer, err := control.AllowStart(ctx, o.dataDir)
	if errors.Is(err, control.ErrNoAgent) {
		return ui.Hint(err, "start the agent, and run this command on its machine or in its "+
			"container; to run etcd without twok, see "+member.FencePath(o.dataDir)+"/README")
	}
	switch {
	case err != nil:
	case o.json:
		err = ui.PrintJSON(c.App.Writer, answer)
	case answer.Allowed:
		_, err = fmt.Fprintln(c.App.Writer, "etcd may start once without the record")
	case answer.Fenced == "":
		_, err = fmt.Fprintln(c.App.Writer, "etcd is not waiting for the record: nothing was changed")
	}
	if err == nil && answer.Fenced != "" {
		return ui.Hint(fmt.Errorf("this member must not start: %s", answer.Fenced), answer.Remedy)
	}
	return err
}
