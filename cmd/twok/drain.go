package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/urfave/cli/v2"

	"twok/arbiter"
	"twok/internal/daemon/setting"
	"twok/internal/pair/failover"
	"twok/internal/pair/force"
	"twok/internal/pair/maintain"
	"twok/internal/ui"
)

// exitUndrained is the exit code of a drain that the command or an agent refuses.
const exitUndrained = 44

func drainCommand() *cli.Command {
	return newCommand(&drainOptions{memberOptions: localMember(), wait: time.Minute}, &cli.Command{
		Name:      "drain",
		Usage:     "take an etcd member out of service without downtime",
		ArgsUsage: "MEMBER",
		Description: `Drains an etcd member, not a Kubernetes node. MEMBER is a name or an ID as etcdctl
prints it. The other member takes over, and writes continue. You can then power off MEMBER's
machine for as long as you need. Its agent keeps etcd stopped until you run "twok undrain", after
which the member rejoins automatically.

In the meantime, the other member has the only current copy of the data. If it fails, writes stop
until it is back.

The agents perform the drain, and finish what they have started even if this command is
interrupted. Run it again to see their progress, or run "twok undrain" to undo the drain.

Example:
twok drain --endpoints http://10.0.0.1:2379 --arbiter s3://my-bucket/my-pair etcd-b

Exit codes:
0      MEMBER is drained
2      usage error
10-24  arbiter error; see "twok arbiter show --help"
41     MEMBER is unknown
43     the drain did not complete
44     refused: the other member cannot take over`,
	})
}

type drainOptions struct {
	memberOptions
	wait time.Duration
}

func (o *drainOptions) settings() setting.Set {
	return slices.Concat(o.readSettings("print one JSON object {member, name, generation, seconds}"),
		memberSettings(&o.members), setting.Set{
			setting.Duration(&o.wait, "wait", "how long to wait for the agents"),
			o.settingsFileSetting(),
		})
}

func (o *drainOptions) run(c *cli.Context) error {
	if c.NArg() != 1 {
		return ui.UsageError("%s needs one member, by name or ID, got %q",
			c.Command.HelpName, c.Args().Slice())
	}
	ctx := c.Context
	reg, rec, err := o.openRecord(ctx)
	if err := cmp.Or(err, refuseRetired(rec.Record)); err != nil {
		return err
	}
	dialer, urls, err := o.members.Resolve(ctx)
	if err != nil {
		return err
	}
	began := time.Now()
	logStep := func(text string) {
		fmt.Fprintf(c.App.ErrWriter, "%6.1f s  %s\n",
			time.Since(began).Seconds(), ui.Printable(ui.OneLine(text)))
	}
	order := maintain.Drain{Register: reg, Dialer: dialer, Endpoints: urls, By: operator(),
		Timeout: o.timeout, Wait: o.wait, OnStep: logStep}
	out, err := order.Run(ctx, rec.Record, c.Args().First())
	if err := drainError(out, err); err != nil {
		return err
	}
	logStep(fmt.Sprintf("%s is out of service; %s leads alone", out.Name, out.Record.Survivor.Name))
	if !o.json {
		_, err = fmt.Fprintf(c.App.Writer,
			"%s is drained: its machine may be powered off; twok undrain lets it rejoin\n",
			ui.Printable(out.Name))
		return err
	}
	return json.NewEncoder(c.App.Writer).Encode(struct {
		Member     string  `json:"member"`
		Name       string  `json:"name"`
		Generation uint64  `json:"generation"`
		Seconds    float64 `json:"seconds"`
	}{arbiter.FormatID(out.ID), out.Name, out.Record.Generation, time.Since(began).Seconds()})
}

// drainError puts a drain that is not done into words.
func drainError(out maintain.Outcome, err error) error {
	pending := func(format, remedy string) error {
		return ui.Hint(ui.WithCode(fmt.Errorf(format, out.Name), exitPending), remedy)
	}
	switch {
	case errors.Is(err, force.ErrMember):
		return ui.Hint(claimError(err), "pass the name or ID that `etcdctl member list` prints, "+
			"and --endpoints with the client URL of a running member")
	case errors.Is(err, maintain.ErrRefused):
		return ui.WithCode(err, exitUndrained)
	case out.End == maintain.MayBegin:
		return ui.Hint(arbiterError(err), "the agents may still begin: twok undrain cancels the drain")
	case err != nil:
		return arbiterError(err)
	case out.End == maintain.Undone:
		return pending("%s is not drained: the drain was canceled, or a member claimed meanwhile",
			"inspect the record with `twok arbiter show`")
	case out.End == maintain.NotRemoved:
		return pending("the other member has taken over, and %s is not removed yet",
			"the other member's agent finishes this as soon as it runs and its member leads; "+
				"do not power anything off until then. Run this command again to keep waiting")
	case out.End == maintain.NotBegun:
		return pending("%s is not drained: no agent started the drain, so it was canceled",
			"check that the other member's agent is running and can reach the arbiter; "+
				"its /health shows what it is waiting for")
	case out.End == maintain.AgentRefuses:
		remedy := "for details, run `twok agent --check` on the other member's machine"
		if r := failover.None; r.UnmarshalText([]byte(out.Why)) == nil {
			remedy = r.Remedy()
		}
		err := fmt.Errorf("%w: the other member's agent refuses: %s",
			maintain.ErrRefused, ui.Printable(out.Why))
		return ui.Hint(ui.WithCode(err, exitUndrained), remedy)
	}
	return nil
}

func undrainCommand() *cli.Command {
	return newCommand(&undrainOptions{}, &cli.Command{
		Name:  "undrain",
		Usage: "let a drained member rejoin",
		Description: `The member rejoins as it does after a failover, as soon as it is running and can
reach the other member.

Example:
twok undrain

Exit codes:
0      no member is drained
2      usage error
10-24  arbiter error; see "twok arbiter show --help"
43     the member is still being removed; nothing was changed`,
	})
}

type undrainOptions struct{ pairOptions }

func (o *undrainOptions) settings() setting.Set {
	return append(o.readSettings("print one JSON object {was_drained, generation}"),
		o.settingsFileSetting())
}

func (o *undrainOptions) run(c *cli.Context) error {
	reg, stored, err := o.openRecord(c.Context) // the errors of this read have hints
	if err := cmp.Or(err, refuseRetired(stored.Record)); err != nil {
		return err
	}
	rec, was, err := maintain.Undrain(c.Context, reg, o.timeout)
	switch {
	case errors.Is(err, maintain.ErrRemoving):
		return ui.Hint(ui.WithCode(err, exitPending), "run this again when that is done: "+
			"the other member's agent does it as soon as it runs and its member leads")
	case err != nil:
		return arbiterError(err)
	case o.json:
		err = json.NewEncoder(c.App.Writer).Encode(struct {
			Was        bool   `json:"was_drained"`
			Generation uint64 `json:"generation"`
		}{was, rec.Generation})
	case was:
		_, err = fmt.Fprintln(c.App.Writer,
			"the drain is canceled: "+
				"a drained member rejoins as soon as it is running and can reach the other one")
	default:
		_, err = fmt.Fprintln(c.App.Writer, "no member was drained")
	}
	return err
}
