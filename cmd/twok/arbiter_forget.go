package main

import (
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"twok/arbiter"
	"twok/internal/daemon/setting"
	"twok/internal/pair/force"
	"twok/internal/pair/recordtext"
	"twok/internal/ui"
)

func arbiterForgetCommand() *cli.Command {
	o := &forgetOptions{}
	o.timeout = forceTimeout
	return newCommand(o, &cli.Command{
		Name:  "forget",
		Usage: "end a record whose pair is gone for good, so that a new pair can use the same URL",
		Description: `For the case that both members lost or gave up their data, and a new pair begins
under the same URL. While the old record exists, an agent keeps etcd from starting on an empty data
directory, because the record may name a survivor that has every write.

Afterwards no member of the old pair can take over. If one of them still has data that somebody
needs, do not use this command: bring that member back, or see "twok arbiter claim".

The command asks for the name of the record, which is the end of its URL. It is refused while a
member of the record's cluster answers at one of --endpoints. Then it watches the record for three
minutes, and is refused if somebody writes it. --override-live-survivor skips both. What the record
held is kept in a file of the current directory. A pair that was restored from a snapshot with a
new cluster token may serve meanwhile.

Exit codes:
0      the record is ended
2      wrong usage
10-24  an error of the arbiter, as for twok arbiter show
40     a member may be alive
42     not confirmed`,
	})
}

type forgetOptions struct{ forceOptions }

func (o *forgetOptions) settings() setting.Set {
	return slices.Concat(o.recordSettings(), setting.Set{
		setting.Bool(&o.acceptDataLoss, "accept-data-loss",
			"required: what only the members of this record have is given up").Typed(),
		setting.Bool(&o.yes, "yes", "do not ask for the record's name").Typed(),
		timeoutSetting(&o.timeout, "for each call to the arbiter"),
	}, o.livenessSettings())
}

func (o *forgetOptions) run(c *cli.Context) error {
	if !o.acceptDataLoss {
		return ui.UsageError("no member of the old pair can take over afterwards: " +
			"--accept-data-loss is required")
	}
	ctx := c.Context
	reg, rec, err := o.openRecord(ctx)
	switch ui.CodeOf(err) {
	case 0:
		for _, s := range recordtext.Explain(rec.Record, time.Now()) {
			fmt.Fprintln(c.App.Writer, s)
		}
	case exitEmpty, exitGarbage: // nobody can use it any more
		fmt.Fprintln(c.App.Writer, ui.OneLine(err.Error()))
	default:
		return err
	}
	cs := force.Case{Record: rec.Record, Version: rec.version, IgnoreNotes: o.overrideLiveSurvivor}
	cs.Answers, err = o.members.Survey(ctx)
	if err != nil {
		return err
	}
	if _, err := o.permit(c, reg, cs, recordName(o.arbiter), "end this record"); err != nil {
		return err
	}
	if err := backUpRecord(c, rec.data); err != nil {
		return fmt.Errorf("keep what the record held: %w", err)
	}
	ended := arbiter.Ended(rec.ID, operator(), time.Now())
	if err := cs.EndRecord(ctx, o.timeout, reg, ended); err != nil {
		return arbiterError(err)
	}
	_, err = fmt.Fprintf(c.App.Writer, "the record is ended: "+
		"the agents of a new pair create one of their own at %s\n", o.arbiter)
	return err
}

// recordName is the end of a record's URL.
func recordName(url string) string {
	url, _, _ = strings.Cut(url, "?")
	return path.Base(url)
}
