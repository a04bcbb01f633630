package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"syscall"
	"time"

	"github.com/urfave/cli/v2"

	"twok/arbiter"
	"twok/internal/daemon"
	etcdprocess "twok/internal/etcd/process"
	etcdsettings "twok/internal/etcd/settings"
	"twok/internal/pair/control"
	"twok/internal/pair/maintain"
	"twok/internal/pair/stores"
	"twok/internal/ui"
	"twok/walsurgery"
)

func handOverCommand() *cli.Command {
	return &cli.Command{
		Name:  "hand-over",
		Usage: "before this member's etcd is stopped: let the other member take over, without downtime",
		Description: `For the ExecStop of etcd's unit or the preStop hook of its pod, beside an agent in
signal mode. An agent that supervises etcd does the same with --on-stop hand-over.

The other member takes the lead and removes this one. When etcd is started here again, it rejoins
with its log. So the command first asks this member's agent whether it could rejoin. If not, or if
the hand-over cannot be made, the command says why and the pair stays as it is.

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
		Flags: append(endpointFlags(ownEndpoint),
			&cli.StringFlag{Name: "arbiter", DefaultText: "the agent's",
				Usage: "`URL` of the pair's record: " + stores.URLs},
			&cli.StringFlag{Name: "health-listen", DefaultText: "none",
				Usage: "the agent's own setting: an agent that has no local socket is asked there"},
			configDirFlag(),
			&cli.StringFlag{Name: "data-dir", DefaultText: "that of the one etcd that runs here",
				Usage: "etcd's data directory: that etcd is stopped once it is removed, so its clients move"},
			&cli.StringFlag{Name: "mode", Value: string(daemon.Enforce),
				Usage: "the agent's own setting: nothing is handed over unless it is enforce"},
			&cli.DurationFlag{Name: "wait", Value: maintain.HandOverWithin,
				Usage: "how long to wait for the other member's agent"},
			&cli.DurationFlag{Name: "timeout", Value: maintain.HandOverCall,
				Usage: "for each call to the arbiter"},
			&cli.BoolFlag{Name: "json", Usage: "print one JSON object {handed_over, member, seconds}"}),
		Action: handOver,
	}
}

func handOver(c *cli.Context) error {
	began := time.Now()
	out, err := orderHandOver(c)
	text := "handed over: the other member leads alone, and this one rejoins at its next start"
	switch {
	case errors.Is(err, maintain.ErrNoProcess), errors.Is(err, syscall.ECONNREFUSED) &&
		errors.Is(err, maintain.ErrNotRunning) && !etcdRuns(c):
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
	case c.String("arbiter") != "": // otherwise the agent has done this
		if err := endRemoved(c, out.ID); err != nil {
			fmt.Fprintln(c.App.ErrWriter, "etcd exits by itself in a moment:", ui.OneLine(err.Error()))
		}
	}
	if c.Bool("json") {
		return ui.PrintJSON(c.App.Writer, struct {
			HandedOver bool    `json:"handed_over"`
			Member     string  `json:"member"`
			Seconds    float64 `json:"seconds"`
		}{out.End == maintain.Done, arbiter.KnownID(out.ID), time.Since(began).Seconds()})
	}
	_, err = fmt.Fprintln(c.App.Writer, text)
	return err
}

func orderHandOver(c *cli.Context) (out maintain.Outcome, err error) {
	var mode daemon.Mode
	if err := daemon.ModeSetting(&mode).Offer("--mode", c.String("mode")); err != nil {
		return out, ui.WithCode(err, ui.ExitUsage)
	}
	if mode != daemon.Enforce {
		return out, fmt.Errorf("%w: the agent's mode is %s", maintain.ErrRefused, mode)
	}
	if c.String("arbiter") == "" {
		out, err = askAgent(c, control.HandOverRequest{
			Wait: c.Duration("wait"), Timeout: c.Duration("timeout")})
		return out, withoutAgent(c, err)
	}
	order := maintain.Drain{Timeout: c.Duration("timeout"), Wait: c.Duration("wait"),
		Say: func(step string) { fmt.Fprintln(c.App.ErrWriter, ui.Printable(ui.OneLine(step))) }}
	if err := takeClientPort(c); err != nil {
		return out, err
	}
	if order.Dialer, order.Endpoints, err = endpoints(c); err != nil {
		return out, err
	}
	if len(order.Endpoints) != 1 {
		return out, ui.UsageError("--client-url has %d URLs: give that of the local member alone",
			len(order.Endpoints))
	}
	if order.Register, err = arbiterRegister(c.String("arbiter")); err != nil {
		return out, err
	}
	order.Guard = func() error { return couldRejoin(c) }
	return order.HandOver(c.Context)
}

// askAgent sends a request to the agent of --data-dir, or of the one etcd that runs here.
func askAgent(c *cli.Context, q control.HandOverRequest) (maintain.Outcome, error) {
	dir := c.String("data-dir")
	if dir == "" {
		local, err := etcdprocess.FindLocal(c.Context, "")
		if err != nil {
			return maintain.Outcome{}, fmt.Errorf("%w: %w", control.ErrNoAgent, err)
		}
		dir = local.DataDir
	}
	// The agent needs Wait and four Timeouts at most, unless it hangs.
	ctx, cancel := context.WithTimeout(c.Context, q.Wait+4*c.Duration("timeout"))
	defer cancel()
	return control.HandOver(ctx, dir, q)
}

// withoutAgent refuses if there is no agent, because nobody would bring the member back.
func withoutAgent(c *cli.Context, err error) error {
	if !errors.Is(err, control.ErrNoAgent) {
		return err
	}
	_, found := etcdprocess.FindLocal(c.Context, c.String("data-dir"))
	if c.String("arbiter") == "" && errors.Is(found, etcdprocess.ErrNotRunning) {
		return maintain.ErrNoProcess
	}
	return fmt.Errorf("%w: this member could not rejoin: %w", maintain.ErrRefused, err)
}

// couldRejoin asks the agent. One of an earlier release, or in another network namespace, can only
// say whether it is armed.
func couldRejoin(c *cli.Context) error {
	_, err := askAgent(c, control.HandOverRequest{OnlyAsk: true})
	if listen := c.String("health-listen"); errors.Is(err, control.ErrNoAgent) && listen != "" {
		if st, _, herr := agentStatus(c.Context, listen); herr == nil {
			return maintain.Leaver{Armed: st.Armed, Reason: st.Reason}.CouldRejoin()
		}
	}
	return withoutAgent(c, err)
}

// takeClientPort takes the URL and the certificates that were not given from etcd, as the agent
// does. If that etcd is not found, the flags and their defaults count.
func takeClientPort(c *cli.Context) error {
	local, err := etcdprocess.FindLocal(c.Context, c.String("data-dir"))
	if err != nil {
		return nil
	}
	taken := etcdsettings.Take(etcdsettings.Of(local), givenAccess(c)).Values.Client
	for name, value := range map[string]string{
		"client-url": taken.URL, "client-cert": taken.Cert, "client-key": taken.Key, "client-ca": taken.CA,
	} {
		if value != "" && !c.IsSet(name) {
			err = errors.Join(err, c.Set(name, value))
		}
	}
	return err
}

// etcdRuns says whether there is an etcd here, so that a closed port is the wrong port.
func etcdRuns(c *cli.Context) bool {
	_, err := etcdprocess.FindLocal(c.Context, c.String("data-dir"))
	return err == nil
}

// endRemoved ends the local etcd, if it is the member that was removed.
func endRemoved(c *cli.Context, id uint64) error {
	ctx, cancel := context.WithTimeout(c.Context, c.Duration("timeout"))
	defer cancel()
	dir := c.String("data-dir")
	if dir == "" {
		local, err := etcdprocess.FindLocal(ctx, "")
		if err != nil {
			return err
		}
		dir = local.DataDir
	}
	owner, err := walsurgery.ReadMetadata(filepath.Join(dir, "member", "wal"))
	if err != nil {
		return err
	}
	if owner.MemberID != id {
		return fmt.Errorf("%s belongs to another member", dir)
	}
	etcd, err := etcdprocess.NewSignal(etcdprocess.Config{DataDir: dir})
	if err != nil {
		return err
	}
	return etcd.Stop(ctx)
}
