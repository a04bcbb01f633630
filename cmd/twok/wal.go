package main

import (
	"errors"

	"github.com/urfave/cli/v2"

	"twok/internal/daemon/setting"
	"twok/internal/pair/walreport"
	"twok/internal/ui"
	"twok/walsurgery"
)

// Exit codes of the wal commands beyond 0, 1 and 2.
const (
	exitNoWAL   = 30
	exitDamaged = 31
)

func walCommand() *cli.Command {
	return &cli.Command{
		Name:  "wal",
		Usage: "inspect the write-ahead log of an etcd member, or claim manually",
		Subcommands: []*cli.Command{
			walInspectCommand(),
			walSurviveCommand(),
		},
	}
}

func walInspectCommand() *cli.Command {
	return newCommand(&inspectOptions{tail: 10}, &cli.Command{
		Name:      "inspect",
		Usage:     "show a WAL's owner, state, membership changes and last entries",
		ArgsUsage: "DIR",
		Description: `DIR is etcd's data directory or the WAL directory itself. The command does not
change, create or lock anything, so it is safe while etcd is running.

Exit codes:
0   the WAL was read to the end, even if it has a torn tail (which etcd repairs)
1   any other error
2   usage error
30  no WAL was found
31  damaged WAL, or one that was not written by etcd 3.5 to 3.7`,
	})
}

type inspectOptions struct {
	json bool
	tail int
}

func (o *inspectOptions) settings() setting.Set {
	return setting.Set{
		setting.Bool(&o.json, "json", "print one JSON object"),
		setting.Int(&o.tail, "tail", "show the last `N` entries"),
	}
}

func (o *inspectOptions) run(c *cli.Context) error {
	if c.NArg() != 1 {
		return ui.Hint(ui.UsageError("twok wal inspect takes one directory, not %d arguments", c.NArg()),
			"pass etcd's --data-dir")
	}
	if o.tail < 0 {
		return ui.UsageError("--tail %d is negative", o.tail)
	}
	r, err := walreport.Inspect(c.Args().First(), o.tail)
	if err != nil {
		return walError(err)
	}
	if o.json {
		return ui.PrintJSON(c.App.Writer, r)
	}
	return r.Show(c.App.Writer)
}

// walError gives errors of walsurgery their exit codes and remedies.
func walError(err error) error {
	switch {
	case errors.Is(err, walsurgery.ErrNoWAL):
		return ui.Hint(ui.WithCode(err, exitNoWAL),
			"pass etcd's --data-dir, or its --wal-dir if it has one")
	case errors.Is(err, walsurgery.ErrCorrupt):
		return ui.Hint(ui.WithCode(err, exitDamaged),
			"keep the directory as it is; let this member rejoin with a fresh copy of the data")
	case errors.Is(err, walsurgery.ErrUnexpectedFormat):
		return ui.Hint(ui.WithCode(err, exitDamaged), "twok supports etcd 3.5, 3.6 and 3.7")
	}
	return err
}
