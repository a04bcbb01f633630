package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/urfave/cli/v2"
	"go.uber.org/zap"

	"twok/arbiter"
	"twok/internal/daemon/setting"
	"twok/internal/pair/agent"
	"twok/internal/pair/failover"
	"twok/internal/pair/member"
	"twok/internal/pair/stores"
	"twok/internal/ui"
	"twok/walsurgery"
)

// Exit codes of twok wal survive beyond 0, 1, 2 and those of inspect.
const (
	exitRefused  = 32
	exitRunning  = 33
	exitMustStay = 34
)

func walSurviveCommand() *cli.Command {
	return newCommand(&surviveOptions{timeout: time.Minute}, &cli.Command{
		Name:      "survive",
		Usage:     "claim manually: make this member the survivor, if its data allows it",
		ArgsUsage: "DIR",
		Description: `Manually performs the claim that an agent makes once claim-after has passed. The
member's etcd and agent must be stopped. The command reads the record and the data while holding
etcd's locks, and applies the agent's rules. It then advances the record to the next generation
with a compare-and-swap, and appends the removal of the other member to the WAL in the next term.
Nothing is truncated, and no acknowledged write is lost. Afterward, start etcd with the same
flags as before, and it leads alone.

This is not a forced claim. If the member is not allowed to claim, the command refuses and prints
the reason.

Exit codes:
0   the claim succeeded; with --dry-run, it is allowed
1   any other error; if the append failed or the outcome at the arbiter is unknown, run it again
2   usage error
30  no WAL was found
32  the claim was refused or did not win; nothing was appended
33  etcd or an agent is running on DIR
34  the record names another survivor; do not start etcd on this member`,
	})
}

type surviveOptions struct {
	arbiter string
	backup  string
	dryRun  bool
	json    bool
	timeout time.Duration
	trace   string
}

func (o *surviveOptions) settings() setting.Set {
	return setting.Set{
		arbiterSetting(&o.arbiter, "the arbiter's `URL`").Required(),
		backupURLSetting(&o.backup),
		setting.Bool(&o.dryRun, "dry-run", "show what would be written, and write nothing").Typed(),
		setting.Bool(&o.json, "json", "print one JSON object"),
		timeoutSetting(&o.timeout, "timeout for the whole operation"),
		setting.Text(&o.trace, "trace", "append each decision to `FILE`, one JSON object per line"),
	}
}

func (o *surviveOptions) run(c *cli.Context) (err error) {
	if c.NArg() != 1 {
		err := ui.UsageError("twok wal survive takes one data directory, not %d arguments", c.NArg())
		return ui.Hint(err, "pass etcd's --data-dir")
	}
	reg, err := arbiterRegister(o.arbiter)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(c.Context, o.timeout)
	defer cancel()
	dir := c.Args().First()
	cfg := agent.Config{DataDir: dir, Arbiter: reg, Logger: zap.NewNop()}
	if o.backup != "" { // for the copy of the log, if the record has an order
		cfg.Backup.Store, err = stores.OpenBackup(o.backup, o.arbiter)
		if err != nil {
			return err
		}
	}
	if o.trace != "" {
		w, oerr := agent.OpenTrace(o.trace)
		if oerr != nil {
			return oerr
		}
		defer func() { err = errors.Join(err, w.Close()) }()
		cfg.Trace = w
	}
	res, err := agent.Survive(ctx, cfg, o.dryRun)
	if err != nil {
		return surviveError(dir, err)
	}
	if o.json {
		return ui.PrintJSON(c.App.Writer, surviveJSON(res))
	}
	w := c.App.Writer
	verb := "would be"
	if res.Applied {
		verb = "is"
	}
	fmt.Fprintf(w, "member %016x of cluster %016x, log end %d@%d\n",
		res.Data.Member, res.Data.Cluster, res.Data.Last.Index, res.Data.Last.Term)
	fmt.Fprintf(w, "record: generation %d -> %d, the survivor %s %q (%016x)\n", res.Before.Generation,
		res.Record.Generation, verb, res.Record.Survivor.Name, res.Record.Survivor.ID)
	fmt.Fprintf(w, "WAL: %s appended: %v\n", verb, res.Plan)
	if res.Applied {
		fmt.Fprintln(w, "start etcd now, with the same flags as before")
	} else {
		fmt.Fprintln(w, "nothing was written")
	}
	return nil
}

// survival is what --json prints.
type survival struct {
	Applied    bool             `json:"applied"`
	Member     string           `json:"member_id"`
	Cluster    string           `json:"cluster_id"`
	LogEnd     arbiter.Position `json:"log_end"`
	From       uint64           `json:"generation_before"`
	Generation uint64           `json:"generation"`
	Fork       arbiter.Position `json:"fork"`
	Plan       walsurgery.Plan  `json:"plan"`
	Survivor   string           `json:"survivor"`
}

func surviveJSON(r agent.Survival) survival {
	return survival{
		Member: fmt.Sprintf("%016x", r.Data.Member), Cluster: fmt.Sprintf("%016x", r.Data.Cluster),
		LogEnd: r.Data.Last, From: r.Before.Generation, Generation: r.Record.Generation,
		Fork: r.Record.Fork, Plan: r.Plan, Survivor: r.Record.Survivor.Name, Applied: r.Applied,
	}
}

func surviveError(dir string, err error) error {
	var refused *agent.RefusedError
	switch {
	case errors.As(err, &refused):
		err = fmt.Errorf("%s: %w", dir, err)
		switch refused.Reason {
		case failover.AppendFailed: // the swap was won
			return ui.Hint(err, "the record names this member already, but its WAL was not written: "+
				"check the disk, then run the same command again")
		case failover.SwapUnknown:
			return ui.Hint(err, "the record may already name this member, or may do so shortly: "+
				"see `twok arbiter show`, then run the same command again")
		}
		return ui.WithCode(ui.Hint(err, refused.Reason.Remedy()), exitRefused)
	case errors.Is(err, agent.ErrEtcdRuns), errors.Is(err, member.ErrHeld):
		return ui.Hint(ui.WithCode(err, exitRunning),
			"stop etcd and the agent of this data directory first")
	case errors.Is(err, agent.ErrAnotherSurvivor):
		return ui.Hint(ui.WithCode(err, exitMustStay),
			"see `twok arbiter show`; this member rejoins when the survivor leads and its agent runs")
	case errors.Is(err, walsurgery.ErrNoWAL):
		return ui.Hint(ui.WithCode(err, exitNoWAL), "pass etcd's --data-dir")
	}
	return fmt.Errorf("survive %s: %w", dir, err)
}
