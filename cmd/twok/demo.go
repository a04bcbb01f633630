package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"twok/internal/daemon/setting"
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
	o := &demoOptions{etcdRun: "supervise", cut: demo.Cuts[0], rounds: 1, claimAfter: 3 * time.Second,
		live: true}
	return newCommand(o, &cli.Command{
		Name:  demoName,
		Usage: "demonstrate a failover and rejoin with a real etcd pair on this machine",
		Description: `Starts two etcd members, their agents, a store, and clients that write continuously.
The demo then partitions the sites, restores the link, and verifies that both members have every
acknowledged write.

   twok demo --fast --claim-after 1s --cut kill-leader --rounds 3 --json
   twok demo --takeover restart

The demo uses the etcd in PATH. If there is none, or it does not match --etcd-version, the demo
looks for etcd-VERSION in PATH or for a binary built from a twok checkout. In a checkout (or with
TWOK_ROOT), it builds one if necessary.

Cuts:
link                 block all traffic between the sites
kill-leader          kill the leader's etcd and agent, and restart them later
kill-follower        kill the follower's etcd and agent, and restart them later
one-way-to-leader    stall traffic to the leader
one-way-to-follower  stall traffic to the follower
restart-both         kill everything at both sites and restart it immediately; no takeover

The demo and its agents ignore settings in the environment.

Exit codes:
0    no write was lost and the pair is whole
1    any other error
2    usage error
3    no member took over in time, or the pair did not become whole again
4    the audit found lost or altered keys, mismatched hashes or an incorrect membership
130  interrupted`,
	})
}

// The defaults of --etcd and --etcd-version.
const (
	demoProgram = "etcd"
	demoLine    = "3.6"
)

type demoOptions struct {
	etcd, etcdVersion     *string // nil: not given, which lets the demo search further
	etcdRun               string
	fast                  bool
	cut                   string
	rounds                int
	claimAfter, headStart time.Duration
	live                  bool
	arbiter               string
	dir                   string
	json, jsonEvents      bool
}

func (o *demoOptions) settings() setting.Set {
	return setting.Set{
		setting.OptionalText(&o.etcd, "etcd", "etcd `BINARY` to run").Default(strconv.Quote(demoProgram)),
		setting.OptionalText(&o.etcdVersion, "etcd-version",
			"etcd minor `VERSION`: 3.5, 3.6 or 3.7; if set, --etcd must match it").
			Default(strconv.Quote(demoLine)),
		setting.Text(&o.etcdRun, "etcd-run",
			"`MODE` of running etcd: supervise (by its agent) or external (a restart loop, like a kubelet)"),
		setting.Bool(&o.fast, "fast", "run etcd with a 20 ms heartbeat and a 200 ms election timeout"),
		setting.Text(&o.cut, "cut", "`KIND` of fault to inject; see Cuts above"),
		setting.Int(&o.rounds, "rounds",
			"fail and recover the same pair `N` times; more than one round disables the hold-down"),
		setting.Duration(&o.claimAfter, "claim-after",
			"`TIME` that a member waits before it takes over"),
		setting.Duration(&o.headStart, "head-start", "extra `TIME` that the follower waits").
			Default("500ms, or less with a short claim-after"),
		setting.Switch(&o.live, "takeover",
			"takeover method: restart, or live (the survivor's etcd keeps running)", "restart", "live"),
		arbiterSetting(&o.arbiter, "`URL` of a record that does not exist yet, in your own store").
			Default("a store started by the demo"),
		setting.Text(&o.dir, "dir", "empty `DIR` for data, logs and traces; kept after the demo").
			Default("a temporary one, kept after a failure"),
		setting.Bool(&o.json, "json", "print one JSON object at the end; the timeline goes to stderr"),
		setting.Bool(&o.jsonEvents, "json-events", "print the timeline as JSON lines to stderr"),
	}
}

func (o *demoOptions) run(c *cli.Context) error {
	cfg, err := o.config(c)
	if err != nil {
		return err
	}
	cfg.Etcd, err = o.findEtcd(c)
	if errors.Is(err, demo.ErrNoEtcd) {
		return ui.Hint(ui.WithCode(err, ui.ExitUsage),
			"install etcd 3.5.20 or later and pass it with --etcd, "+
				"or run `make demo ETCD=VERSION` in a checkout of twok")
	} else if err != nil {
		return err
	}
	cfg.Twok, err = os.Executable()
	if err != nil {
		return err
	}
	temporary := cfg.Dir == ""
	if temporary {
		cfg.Dir, err = os.MkdirTemp("", "twok-demo-")
	} else {
		err = os.MkdirAll(cfg.Dir, 0o700)
	}
	if err != nil {
		return ui.Hint(err, "use --dir to choose another directory for the demo's files")
	}
	result, err := demo.Run(c.Context, cfg)
	if err != nil && c.Context.Err() == nil {
		err = fmt.Errorf("%w (data, logs and traces are in %s)", err, cfg.Dir)
	} else {
		err = context.Cause(c.Context)
		if temporary {
			err = errors.Join(err, os.RemoveAll(cfg.Dir))
		}
	}
	if o.json {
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

// config checks the flags. It changes nothing.
func (o *demoOptions) config(c *cli.Context) (cfg demo.Config, err error) {
	cfg = demo.Config{Cut: o.cut, Rounds: o.rounds, Arbiter: o.arbiter,
		ClaimAfter: o.claimAfter, HeadStart: o.headStart, Live: o.live,
		Election: time.Second, External: o.etcdRun == "external",
		Out: c.App.Writer, Events: io.Discard}
	if o.fast {
		cfg.Election = 200 * time.Millisecond
	}
	if cfg.HeadStart == 0 { // as an agent chooses it
		cfg.HeadStart = min(200*time.Millisecond+cfg.ClaimAfter*3/100, 500*time.Millisecond,
			cfg.ClaimAfter/4)
	}
	if o.json {
		cfg.Out = c.App.ErrWriter
	}
	if o.jsonEvents {
		cfg.Events = c.App.ErrWriter
		if o.json {
			cfg.Out = io.Discard
		}
	}
	least := min(500*time.Millisecond, 2*cfg.Election)
	switch line := o.releaseLine(); {
	case !slices.Contains(demo.Cuts, cfg.Cut):
		return cfg, ui.UsageError("--cut %q: choose one of %s", cfg.Cut, strings.Join(demo.Cuts, ", "))
	case !cfg.External && o.etcdRun != "supervise":
		return cfg, ui.UsageError("--etcd-run %q: choose supervise or external", o.etcdRun)
	case !slices.Contains([]string{"3.5", "3.6", "3.7"}, line):
		return cfg, ui.UsageError("--etcd-version %q: choose one of 3.5, 3.6, 3.7", line)
	case cfg.Rounds < 1:
		return cfg, ui.UsageError("--rounds is %d: it must be positive", cfg.Rounds)
	case cfg.ClaimAfter < least:
		return cfg, ui.UsageError("--claim-after %s: must be at least %s", cfg.ClaimAfter, least)
	case cfg.HeadStart < 0 || cfg.HeadStart > cfg.ClaimAfter:
		return cfg, ui.UsageError("--head-start %s: must be between 0 and --claim-after", cfg.HeadStart)
	}
	if cfg.Arbiter != "" {
		if _, err := arbiterRegister(cfg.Arbiter); err != nil {
			return cfg, err
		}
	}
	if o.dir != "" {
		entries, err := os.ReadDir(o.dir)
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			return cfg, fmt.Errorf("--dir: %w", err)
		}
		if len(entries) > 0 {
			return cfg, ui.Hint(ui.UsageError("--dir %s is not empty", o.dir),
				"choose a new directory: the demo starts with empty members and never deletes your files")
		}
		cfg.Dir, err = filepath.Abs(o.dir)
		return cfg, err
	}
	return cfg, nil
}

func (o *demoOptions) releaseLine() string {
	if o.etcdVersion == nil {
		return demoLine
	}
	return *o.etcdVersion
}

// findEtcd returns the etcd that --etcd and --etcd-version ask for.
func (o *demoOptions) findEtcd(c *cli.Context) (demo.Etcd, error) {
	requiredLine := ""
	if o.etcdVersion != nil {
		requiredLine = *o.etcdVersion
	}
	if o.etcd != nil {
		return demo.EtcdAt(c.Context, *o.etcd, requiredLine)
	}
	if etcd, err := demo.EtcdAt(c.Context, demoProgram, requiredLine); err == nil {
		return etcd, nil
	}
	return demo.FindEtcd(c.Context, o.releaseLine(), c.App.ErrWriter)
}
