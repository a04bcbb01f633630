package main

import (
	"fmt"
	"time"

	"github.com/urfave/cli/v2"

	"twok/arbiter"
	"twok/internal/daemon/setting"
	"twok/internal/pair/failover"
	"twok/internal/pair/recordtext"
	"twok/internal/ui"
)

func arbiterHistoryCommand() *cli.Command {
	return newCommand(&historyOptions{}, &cli.Command{
		Name:  "history",
		Usage: "list the claims in the record, oldest first",
		Description: fmt.Sprintf(`The record keeps the last %d entries. Consecutive claims by the same
survivor with no rejoin in between share one entry, which shows the first fork. A forced claim
starts a new entry, which shows who ordered it, or "yes" if it continues a forced claim under a
new member ID. Member drains and hand-overs are claims too, and are marked as such.

Exit codes: the same as for "twok arbiter show".`, arbiter.HistoryLen),
	})
}

type historyOptions struct{ pairOptions }

func (o *historyOptions) settings() setting.Set {
	return append(o.readSettings(
		"print a JSON array of {first, last, survivor, name, fork, forced, by, at, drain, kind}"),
		o.settingsFileSetting())
}

func (o *historyOptions) run(c *cli.Context) error {
	_, rec, err := o.openRecord(c.Context)
	if failover.IsRetired(rec.Record) {
		fmt.Fprintf(c.App.ErrWriter, "warning: %s, and later claims are not listed here\n",
			recordtext.Retired)
	}
	switch {
	case err != nil:
		return err
	case o.json:
		return ui.PrintJSON(c.App.Writer, recordtext.History(&rec.Record))
	case rec.HistoryCount() == 0:
		_, err := fmt.Fprintf(c.App.Writer, "no claim yet: generation %d is the first\n", rec.Generation)
		return err
	}
	return recordtext.ShowHistory(c.App.Writer, rec.Record, time.Now())
}
