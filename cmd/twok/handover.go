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
		Usage: "let the other member take over without downtime before the local etcd stops",
		Description: `When the agent runs in signal mode, use this command as the ExecStop of etcd's unit
or the preStop hook of its pod. In supervise mode, set the agent's --on-stop hand-over instead.

The other member becomes the leader and removes this one. When the local etcd starts again, it
rejoins with its existing log, so the command first asks the local agent whether the member could
rejoin. If it could not, or if the hand-over is not possible, the command prints the reason and
leaves the pair unchanged. In either case, this member is treated as stopping, and does not take
over until etcd starts again or 30s have passed.

Without --arbiter, the agent performs the hand-over and no other settings are needed. With
--arbiter, the command reads the agent's settings from the environment and from --config-dir.

Example, in a drop-in for etcd.service:
ExecStop=-/usr/bin/twok hand-over

Exit codes:
0      the other member has taken over, or etcd is not running on this machine
2      usage error
10-24  arbiter error; see "twok arbiter show --help"
43     the hand-over did not complete in time
44     refused: this member could not rejoin, or the other one cannot take over`,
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
	mode.Usage = "the agent's --mode; a hand-over requires enforce"
	return append(memberSettings(&o.Members),
		arbiterSetting(&o.Arbiter, recordUsage).Default("the agent's"),
		setting.Text(&o.healthListen, "health-listen",
			"the agent's --health-listen, used if the agent has no local socket").
			Default("none").Normalize(setting.HealthAddresses),
		configDirSetting(&o.configDir),
		setting.Text(&o.DataDir, "data-dir",
			"etcd's data directory; that etcd is stopped after its removal, so its clients fail over").
			Default("that of the only local etcd"),
		mode,
		setting.Duration(&o.Wait, "wait", "how long to wait for the other member's agent"),
		timeoutSetting(&o.Timeout, "timeout for each request to the arbiter"),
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
			"the /health of the other member's agent shows what it is waiting for")
	default:
		if err := o.StopRemoved(c.Context, out.ID); err != nil {
			fmt.Fprintln(c.App.ErrWriter, "etcd will exit on its own shortly:", ui.OneLine(err.Error()))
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
