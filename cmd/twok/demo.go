package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"twok/internal/demo"
)

const demoName = "demo"

func demoCommand() *cli.Command {
	return &cli.Command{
		Name:  demoName,
		Usage: "show a failover and the return on a real etcd pair on loopback",
		Description: `It starts two etcds, their agents and a store, and clients that write all the time.
Then it takes the sites apart, joins them again, and looks for every acknowledged write at both
members. In a checkout, ` + "`make demo`" + ` also builds an etcd for it.

Cuts:
link           nothing passes between the sites
kill-leader    the etcd and the agent of the member that leads are killed, and started later
kill-follower  the same at the other site

The demo and its agents take no setting from the environment.`,
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "etcd", Value: "etcd", Usage: "the `PROGRAM`"},
			&cli.StringFlag{Name: "cut", Value: demo.Cuts[0], Usage: "`KIND` of cut, see above"},
			&cli.DurationFlag{Name: "claim-after", Value: 3 * time.Second,
				Usage: "`TIME` that a member waits before it continues alone (outside the demo: 20s)"},
			&cli.StringFlag{Name: "arbiter", DefaultText: "a store of the demo's own",
				Usage: "`URL` of a record that does not exist yet, in a store of yours"},
		},
		Action: showDemo,
	}
}

func showDemo(c *cli.Context) error {
	cfg := demo.Config{Cut: c.String("cut"), ClaimAfter: c.Duration("claim-after"),
		Arbiter: c.String("arbiter"), Out: c.App.Writer}
	if !slices.Contains(demo.Cuts, cfg.Cut) {
		return usageError("--cut %q: choose one of %s", cfg.Cut, strings.Join(demo.Cuts, ", "))
	}
	if cfg.ClaimAfter < 2*time.Second {
		return usageError("--claim-after %s: at least 2s, two election timeouts of etcd", cfg.ClaimAfter)
	}
	if cfg.Arbiter != "" {
		if _, err := arbiterRegister(cfg.Arbiter); err != nil {
			return err
		}
	}
	var err error
	if cfg.Etcd, err = exec.LookPath(c.String("etcd")); err != nil {
		return hint(withCode(fmt.Errorf("--etcd: %w", err), exitUsage),
			"install etcd 3.5.20 or later, or run `make demo` in a checkout of twok")
	}
	if cfg.Twok, err = os.Executable(); err != nil {
		return err
	}
	if cfg.Dir, err = os.MkdirTemp("", "twok-demo-"); err != nil {
		return err
	}
	ctx := c.Context
	err = demo.Run(ctx, cfg)
	if err != nil && ctx.Err() == nil {
		return fmt.Errorf("%w (data, logs and traces are in %s)", err, cfg.Dir)
	}
	return errors.Join(context.Cause(ctx), os.RemoveAll(cfg.Dir))
}
