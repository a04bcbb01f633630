package main

import (
	"errors"
	"fmt"
	"strconv"

	"github.com/urfave/cli/v2"

	"twok/internal/daemon/setting"
	"twok/internal/pair/bump"
	"twok/internal/ui"
)

func arbiterBumpCommand() *cli.Command {
	return newCommand(&bumpOptions{}, &cli.Command{
		Name:  "bump-revision",
		Usage: "print the --bump-revision value for restoring a snapshot",
		Description: `   twok arbiter bump-revision

A restored pair must start at a higher revision than any that its clients have seen. The printed
number accounts for the forced claims in the record, and is at least 10^12. It has at most 14
digits, so that Lua clients can handle it. Use the same number for both members; see
docs/tasks/restore.md. This command changes nothing.

Exit codes:
0   the number was printed
2   usage error
10  absent: the key has no value. The other codes of "twok arbiter show" also apply`,
	})
}

type bumpOptions struct {
	pairOptions
	earlier int
}

func (o *bumpOptions) settings() setting.Set {
	return append(o.readSettings("print one JSON object {bump_revision}"), o.settingsFileSetting(),
		setting.Parsed(&o.earlier, "earlier",
			"`SUM` of the revision bumps of all restores since the snapshot was saved",
			parseEarlier, strconv.Itoa).Typed().Once("the sum"))
}

func parseEarlier(text string) (int, error) {
	sum, err := strconv.Atoi(text)
	switch {
	case err != nil || sum < 0:
		return 0, errors.New("expected a non-negative integer")
	case sum >= bump.Ceiling-bump.LeastForRestore:
		return 0, errors.New(
			"the bump would exceed 14 digits; omit the flag, and restart all clients after the restore")
	}
	return sum, nil
}

func (o *bumpOptions) run(c *cli.Context) error {
	_, rec, err := o.openRecord(c.Context)
	if err != nil && ui.CodeOf(err) != ui.ExitUsage {
		return ui.Hint(err, fmt.Sprintf("check the URL; if the record is lost, use %d, "+
			"which is enough unless a claim was forced after generation 99", bump.LeastForRestore+o.earlier))
	}
	if err != nil {
		return err
	}
	by := bump.ForRestore(rec.Record, int64(o.earlier))
	if o.json {
		return ui.PrintJSON(c.App.Writer, struct {
			BumpRevision int64 `json:"bump_revision"`
		}{by})
	}
	_, err = fmt.Fprintln(c.App.Writer, by)
	return err
}
