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
	o := &demoOptions{etcdRun: "supervise", cut: demo.Cuts[0], rounds: 1, claimAfter: 3 * time.Second}
	return newCommand(o, &cli.Command{
		Name:  demoName,
		Usage: "show a failover and the rejoin on a real etcd pair on loopback",
		Description: `It starts two etcds, their agents and a store, and clients that write all the time.
Then it partitions the sites, heals the link, and looks for every acknowledged write at both
members.

   twok demo --fast --claim-after 1s --cut kill-leader --rounds 3 --json
   twok demo --takeover live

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
		setting.OptionalText(&o.etcd, "etcd", "the `PROGRAM`").Default(strconv.Quote(demoProgram)),
		setting.OptionalText(&o.etcdVersion, "etcd-version",
			"etcd's release `LINE`: 3.5, 3.6 or 3.7; if given, --etcd must be of it").
			Default(strconv.Quote(demoLine)),
		setting.Text(&o.etcdRun, "etcd-run",
			"`WHO` runs etcd: supervise (its agent) or external (a loop, as a kubelet would)"),
		setting.Bool(&o.fast, "fast", "etcd with a heartbeat of 20 ms and an election timeout of 200 ms"),
		setting.Text(&o.cut, "cut", "`KIND` of fault, see above"),
		setting.Int(&o.rounds, "rounds",
			"fail and heal the same pair `N` times; with more than one there is no hold-down"),
		setting.Duration(&o.claimAfter, "claim-after",
			"`TIME` that a member waits before it takes over (outside the demo: 20s)"),
		setting.Duration(&o.headStart, "head-start", "extra `TIME` that the follower waits").
			Default("500ms, or less with a short claim-after"),
		setting.Switch(&o.live, "takeover",
			"restart, or live: the survivor's etcd keeps running", "restart", "live"),
		arbiterSetting(&o.arbiter, "`URL` of a record that does not exist yet, in a store of yours").
			Default("a store of the demo's own"),
		setting.Text(&o.dir, "dir", "empty `DIR` for data, logs and traces, which is kept").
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
			"install etcd 3.5.20 or later and name it with --etcd, "+
				"or run `make demo ETCD=LINE` in a checkout of twok")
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
		return ui.Hint(err, "--dir names another directory for the demo's files")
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
	switch line := o.releaseLine(); {
	case !slices.Contains(demo.Cuts, cfg.Cut):
		return cfg, ui.UsageError("--cut %q: choose one of %s", cfg.Cut, strings.Join(demo.Cuts, ", "))
	case !cfg.External && o.etcdRun != "supervise":
		return cfg, ui.UsageError("--etcd-run %q: choose supervise or external", o.etcdRun)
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
	if o.dir != "" {
		entries, err := os.ReadDir(o.dir)
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			return cfg, fmt.Errorf("--dir: %w", err)
		}
		if len(entries) > 0 {
			return cfg, ui.Hint(ui.UsageError("--dir %s is not empty", o.dir),
				"choose a new directory: the demo starts with empty members and deletes nothing of yours")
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
