package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"twok/internal/pair/demo"
	"twok/internal/ui"
)

const demoName = "demo"

// Exit codes of twok demo.
const (
	exitDemoNotWhole = 3
	exitDemoAudit    = 4
)

func demoCommand() *cli.Command {
	return &cli.Command{
		Name:  demoName,
		Usage: "show a failover and the rejoin on a real etcd pair on loopback",
		Description: `It starts two etcds, their agents and a store, and clients that write all the time.
Then it partitions the sites, heals the link, and looks for every acknowledged write at both
members.

   twok demo --fast --claim-after 1s --cut kill-leader --rounds 3 --json

It takes the etcd in PATH. If there is none, or --etcd-version asks for another one, it takes
etcd-LINE in PATH or one that a checkout has built. In a checkout (or with TWOK_ROOT) it builds one.

Cuts:
link                 nothing passes between the sites
kill-leader          the etcd and the agent of the member that leads are killed, and started later
kill-follower        the same at the other site
one-way-to-leader    what is sent to the leader stalls
one-way-to-follower  what is sent to the follower stalls
restart-both         everything at both sites is killed, and started at once: no survivor

The demo and its agents take no setting from the environment.

Exit codes:
0    nothing was lost and the pair is whole
1    any other error
2    wrong usage
3    nobody took over in time, or the pair did not become whole again
4    the audit found lost or altered keys, unequal hashes or a wrong membership
130  interrupted`,
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "etcd", Value: "etcd", Usage: "the `PROGRAM`"},
			&cli.StringFlag{Name: "etcd-version", Value: "3.6",
				Usage: "etcd's release `LINE`: 3.5, 3.6 or 3.7; if given, --etcd must be of it"},
			&cli.StringFlag{Name: "etcd-run", Value: "supervise",
				Usage: "`WHO` runs etcd: supervise (its agent) or external (a loop, as a kubelet would)"},
			&cli.BoolFlag{Name: "fast",
				Usage: "etcd with a heartbeat of 20 ms and an election timeout of 200 ms"},
			&cli.StringFlag{Name: "cut", Value: demo.Cuts[0], Usage: "`KIND` of fault, see above"},
			&cli.IntFlag{Name: "rounds", Value: 1,
				Usage: "fail and heal the same pair `N` times; with more than one there is no hold-down"},
			&cli.DurationFlag{Name: "claim-after", Value: 3 * time.Second,
				Usage: "`TIME` that a member waits before it takes over (outside the demo: 20s)"},
			&cli.DurationFlag{Name: "head-start", DefaultText: "500ms, or less with a short claim-after",
				Usage: "extra `TIME` that the follower waits"},
			&cli.StringFlag{Name: "arbiter", DefaultText: "a store of the demo's own",
				Usage: "`URL` of a record that does not exist yet, in a store of yours"},
			&cli.StringFlag{Name: "dir", DefaultText: "a temporary one, kept after a failure",
				Usage: "empty `DIR` for data, logs and traces, which is kept"},
			&cli.BoolFlag{Name: "json",
				Usage: "print one JSON object at the end; the timeline goes to stderr"},
			&cli.BoolFlag{Name: "json-events", Usage: "print the timeline as JSON lines to stderr"},
		},
		Action: showDemo,
	}
}

func showDemo(c *cli.Context) error {
	cfg, err := demoConfig(c)
	if err != nil {
		return err
	}
	if cfg.Etcd, err = demoEtcd(c); errors.Is(err, demo.ErrNoEtcd) {
		return ui.Hint(ui.WithCode(err, ui.ExitUsage), "install etcd 3.5.20 or later and name it with --etcd, "+
			"or run `make demo ETCD=LINE` in a checkout of twok")
	} else if err != nil {
		return err
	}
	if cfg.Twok, err = os.Executable(); err != nil {
		return err
	}
	temporary := cfg.Dir == ""
	if temporary {
		cfg.Dir, err = os.MkdirTemp("", "twok-demo-")
	} else {
		err = os.MkdirAll(cfg.Dir, 0o700)
	}
	if err != nil {
		return ui.Hint(err, "--dir names another directory for the demo's files")
	}
	result, err := demo.Run(c.Context, cfg)
	if err != nil && c.Context.Err() == nil {
		err = fmt.Errorf("%w (data, logs and traces are in %s)", err, cfg.Dir)
	} else if err = context.Cause(c.Context); temporary {
		err = errors.Join(err, os.RemoveAll(cfg.Dir))
	}
	if c.Bool("json") {
		err = errors.Join(err, ui.PrintJSON(c.App.Writer, result))
	}
	switch {
	case errors.Is(err, demo.ErrAudit):
		return ui.WithCode(err, exitDemoAudit)
	case errors.Is(err, demo.ErrNotWhole):
		return ui.WithCode(err, exitDemoNotWhole)
	}
	return err
}

// demoConfig checks the flags. It changes nothing.
func demoConfig(c *cli.Context) (cfg demo.Config, err error) {
	cfg = demo.Config{Cut: c.String("cut"), Rounds: c.Int("rounds"), Arbiter: c.String("arbiter"),
		ClaimAfter: c.Duration("claim-after"), HeadStart: c.Duration("head-start"),
		Election: time.Second, External: c.String("etcd-run") == "external",
		Out: c.App.Writer, Events: io.Discard}
	if c.Bool("fast") {
		cfg.Election = 200 * time.Millisecond
	}
	if cfg.HeadStart == 0 { // as an agent chooses it
		cfg.HeadStart = min(200*time.Millisecond+cfg.ClaimAfter*3/100, 500*time.Millisecond,
			cfg.ClaimAfter/4)
	}
	if c.Bool("json") {
		cfg.Out = c.App.ErrWriter
	}
	if c.Bool("json-events") {
		if cfg.Events = c.App.ErrWriter; c.Bool("json") {
			cfg.Out = io.Discard
		}
	}
	switch line := c.String("etcd-version"); {
	case !slices.Contains(demo.Cuts, cfg.Cut):
		return cfg, ui.UsageError("--cut %q: choose one of %s", cfg.Cut, strings.Join(demo.Cuts, ", "))
	case !cfg.External && c.String("etcd-run") != "supervise":
		return cfg, ui.UsageError("--etcd-run %q: choose supervise or external", c.String("etcd-run"))
	case !slices.Contains([]string{"3.5", "3.6", "3.7"}, line):
		return cfg, ui.UsageError("--etcd-version %q: choose one of 3.5, 3.6, 3.7", line)
	case cfg.Rounds < 1:
		return cfg, ui.UsageError("--rounds is %d: it must be positive", cfg.Rounds)
	case cfg.ClaimAfter < 2*cfg.Election:
		return cfg, ui.UsageError("--claim-after %s: at least %s, two election timeouts of etcd",
			cfg.ClaimAfter, 2*cfg.Election)
	case cfg.HeadStart < 0 || cfg.HeadStart > cfg.ClaimAfter:
		return cfg, ui.UsageError("--head-start %s: between 0 and --claim-after", cfg.HeadStart)
	}
	if cfg.Arbiter != "" {
		if _, err := arbiterRegister(cfg.Arbiter); err != nil {
			return cfg, err
		}
	}
	if dir := c.String("dir"); dir != "" {
		entries, err := os.ReadDir(dir)
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			return cfg, fmt.Errorf("--dir: %w", err)
		}
		if len(entries) > 0 {
			return cfg, ui.Hint(ui.UsageError("--dir %s is not empty", dir),
				"choose a new directory: the demo starts with empty members and deletes nothing of yours")
		}
		cfg.Dir, err = filepath.Abs(dir)
		return cfg, err
	}
	return cfg, nil
}

// demoEtcd is the etcd that --etcd and --etcd-version ask for.
func demoEtcd(c *cli.Context) (demo.Etcd, error) {
	line := ""
	if c.IsSet("etcd-version") {
		line = c.String("etcd-version")
	}
	etcd, err := demo.EtcdAt(c.Context, c.String("etcd"), line)
	if err == nil || c.IsSet("etcd") {
		return etcd, err
	}
	return demo.FindEtcd(c.Context, c.String("etcd-version"), c.App.ErrWriter)
}
