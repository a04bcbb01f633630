package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/urfave/cli/v2"

	"twok/arbiter"
	"twok/internal/daemon"
	"twok/internal/daemon/setting"
	"twok/internal/install"
	"twok/internal/install/systemd"
	"twok/internal/pair/agent"
	"twok/internal/pair/clientport"
	"twok/internal/pair/handover"
	"twok/internal/pair/maintain"
	"twok/internal/ui"
)

func handOverCommand() *cli.Command {
	o := &handOverOptions{Options: handover.Options{Members: clientport.Config{DefaultToLocal: true},
		Mode: daemon.Enforce, Wait: maintain.HandOverTimeout, Timeout: maintain.HandOverCallTimeout}}
	return newCommand(o, &cli.Command{
		Name:  "hand-over",
		Usage: "before this member's etcd is stopped: let the other member take over, without downtime",
		Description: `For the ExecStop of etcd's unit or the preStop hook of its pod, beside an agent in
signal mode. An agent that supervises etcd does the same with --on-stop hand-over.

The other member becomes the leader and removes this one. When etcd starts here again, it rejoins
with its log. So the command first asks this member's agent whether it could rejoin. If not, or if
the hand-over cannot be made, the command says why and the pair stays as it is. In either case this
member counts as stopping, and does not take over until etcd's next start, for 30s at most.

Without --arbiter the agent does the work, and the command needs no other setting. With --arbiter
it takes the agent's settings from the environment and from --config-dir.

Example, in a drop-in for etcd.service:
ExecStop=-/usr/bin/twok hand-over

Exit codes:
0      the other member has taken over, or etcd does not run here
2      wrong usage
10-24  an error of the arbiter, as for twok arbiter show
43     it was not finished in time
44     refused: this member could not rejoin, or the other one could not take over`,
	})
}

type handOverOptions struct {
	handover.Options
	healthListen string
	configDir    string
	atShutdown   bool
	json         bool
}

func (o *handOverOptions) settings() setting.Set {
	mode := daemon.ModeSetting(&o.Mode)
	mode.Usage = "the agent's own setting: nothing is handed over unless it is enforce"
	return append(memberSettings(&o.Members),
		arbiterSetting(&o.Arbiter, recordUsage).Default("the agent's"),
		setting.Text(&o.healthListen, "health-listen",
			"the agent's own setting: an agent that has no local socket is asked there").
			Default("none").Normalize(setting.HealthAddresses),
		configDirSetting(&o.configDir),
		setting.Text(&o.DataDir, "data-dir",
			"etcd's data directory: that etcd is stopped once it is removed, so its clients move").
			Default("that of the one etcd that runs here"),
		mode,
		setting.Duration(&o.Wait, "wait", "how long to wait for the other member's agent"),
		timeoutSetting(&o.Timeout, "for each call to the arbiter"),
		setting.Bool(&o.atShutdown, "at-shutdown",
			"do nothing unless systemd is shutting the machine down").Typed(),
		setting.Bool(&o.json, "json", "print one JSON object {handed_over, member, seconds}"))
}

func (o *handOverOptions) complete(_ *cli.Context, settings setting.Set) error {
	return offerConfigDir(settings, o.configDir)
}

func (o *handOverOptions) run(c *cli.Context) error {
	if o.atShutdown {
		if stopping, err := systemd.IsShuttingDown(c.Context); err != nil || !stopping {
			return err
		}
	}
	began := time.Now()
	o.OnStep = func(step string) { fmt.Fprintln(c.App.ErrWriter, ui.Printable(ui.OneLine(step))) }
	if o.healthListen != "" {
		o.AgentHealth = func(ctx context.Context) (agent.Status, error) {
			st, _, err := install.AgentHealth(ctx, o.healthListen)
			return st, err
		}
	}
	out, err := o.Options.Run(c.Context)
	text := "handed over: the other member leads alone, and this one rejoins at its next start"
	switch {
	case errors.Is(err, maintain.ErrNoProcess):
		text = "etcd does not run here: there is nothing to hand over"
	case errors.Is(err, maintain.ErrNotRunning):
		return ui.Hint(ui.WithCode(err, exitUndrained), "check --client-url and the certificates")
	case errors.Is(err, maintain.ErrRefused):
		return ui.WithCode(errors.New("not handed over: "+maintain.Why(err)), exitUndrained)
	case err != nil && ui.CodeOf(err) == ui.ExitError:
		return arbiterError(err)
	case err != nil:
		return err
	case out.End == maintain.AgentRefuses:
		return ui.WithCode(errors.New(ui.Printable(out.String())), exitUndrained)
	case out.End != maintain.Done:
		return ui.Hint(ui.WithCode(errors.New(out.String()), exitPending),
			"the /health of the other member's agent says what it waits for")
	default:
		if err := o.StopRemoved(c.Context, out.ID); err != nil {
			fmt.Fprintln(c.App.ErrWriter, "etcd exits by itself in a moment:", ui.OneLine(err.Error()))
		}
	}
	if o.json {
		return ui.PrintJSON(c.App.Writer, struct {
			HandedOver bool    `json:"handed_over"`
			Member     string  `json:"member"`
			Seconds    float64 `json:"seconds"`
		}{out.End == maintain.Done, arbiter.KnownID(out.ID), time.Since(began).Seconds()})
	}
	_, err = fmt.Fprintln(c.App.Writer, text)
	return err
}
