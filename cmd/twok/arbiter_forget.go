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
		Usage: "retire the record of a permanently lost pair, so that a new pair can use its URL",
		Description: `Use this command when the data of both members is lost or discarded, and a new pair
will use the same URL. While the old record exists, an agent prevents etcd from starting with an
empty data directory, because the record may name a survivor that has every write.

Afterward, no member of the old pair can take over. If one of them still has data that you need,
do not use this command: bring that member back, or see "twok arbiter claim".

The command asks you to type the record's name, which is the last part of its URL. It refuses
while a member of the record's cluster responds at one of --endpoints. It then watches the record
for three minutes, and refuses if the record is updated. --override-live-survivor skips both
checks. The old record is saved to a file in the current directory. A pair that was restored from
a snapshot with a new cluster token can serve clients in the meantime.

Exit codes:
0      the record is marked as ended
2      usage error
10-24  arbiter error; see "twok arbiter show --help"
40     a member may still be running
42     not confirmed`,
	})
}

type forgetOptions struct{ forceOptions }

func (o *forgetOptions) settings() setting.Set {
	return slices.Concat(o.recordSettings(), setting.Set{
		setting.Bool(&o.acceptDataLoss, "accept-data-loss",
			"accept the loss of data that only this record's members have (required)").Typed(),
		setting.Bool(&o.yes, "yes", "do not prompt for the record's name").Typed(),
		timeoutSetting(&o.timeout, "timeout for each request to the arbiter"),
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
		return fmt.Errorf("save the old record: %w", err)
	}
	ended := arbiter.Ended(rec.ID, operator(), time.Now())
	if err := cs.EndRecord(ctx, o.timeout, reg, ended); err != nil {
		return arbiterError(err)
	}
	_, err = fmt.Fprintf(c.App.Writer,
		"the record is retired: the agents of a new pair will create their own at %s\n", o.arbiter)
	return err
}

// recordName is the end of a record's URL.
func recordName(url string) string {
	url, _, _ = strings.Cut(url, "?")
	return path.Base(url)
}
