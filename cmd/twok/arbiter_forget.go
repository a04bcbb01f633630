package main

import (
	"context"
	"errors"
	"fmt"
	"path"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"twok/arbiter"
	"twok/internal/pair/force"
	"twok/internal/ui"
)

func arbiterForgetCommand() *cli.Command {
	return &cli.Command{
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
held is kept in a file of the current directory.

Exit codes:
0      the record is ended
2      wrong usage
10-24  an error of the arbiter, as for twok arbiter show
40     a member may be alive
42     not confirmed`,
		Flags: append([]cli.Flag{
			arbiterFlag(),
			configDirFlag(),
			&cli.BoolFlag{Name: "accept-data-loss",
				Usage: "required: what only the members of this record have is given up"},
			&cli.BoolFlag{Name: "yes", Usage: "do not ask for the record's name"},
			&cli.DurationFlag{Name: "timeout", Value: 10 * time.Second,
				Usage: "for each call to the arbiter"},
		}, livenessFlags()...),
		Action: arbiterForget,
	}
}

func arbiterForget(c *cli.Context) error {
	if !c.Bool("accept-data-loss") {
		return ui.UsageError("no member of the old pair can take over afterwards: " +
			"--accept-data-loss is required")
	}
	reg, err := arbiterRegister(c.String("arbiter"))
	if err != nil {
		return err
	}
	ctx := c.Context
	rec, err := readWithin(ctx, c, reg)
	switch ui.CodeOf(err) {
	case 0:
		for _, s := range words(rec.Record, time.Now()) {
			fmt.Fprintln(c.App.Writer, s)
		}
	case exitEmpty, exitGarbage: // nobody can use it any more
		fmt.Fprintln(c.App.Writer, ui.OneLine(err.Error()))
	default:
		return err
	}
	cs := force.Case{Record: rec.Record, Version: rec.version}
	if cs.Sights, err = surveyMembers(ctx, c); err != nil {
		return err
	}
	if _, err := mayClaim(ctx, c, reg, cs, c.App.ErrWriter); err != nil {
		return claimError(err)
	}
	if !c.Bool("yes") {
		if err := confirm(c, recordName(c.String("arbiter")), "end this record"); err != nil {
			return err
		}
	}
	if err := keepRecord(c, rec.data); err != nil {
		return fmt.Errorf("keep what the record held: %w", err)
	}
	ended := arbiter.Ended(rec.ID, operator(), time.Now())
	if err := endRecord(ctx, c.Duration("timeout"), reg, rec.version, ended); err != nil {
		return arbiterError(err)
	}
	_, err = fmt.Fprintf(c.App.Writer, "the record is ended: "+
		"the agents of a new pair create one of their own at %s\n", c.String("arbiter"))
	return err
}

// endRecord swaps the record for the value that ends it. If the reply is lost, it reads the
// register to learn the outcome (P1).
func endRecord(ctx context.Context, timeout time.Duration,
	reg arbiter.Register, v arbiter.Version, ended []byte) error {
	one, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	err := reg.CompareAndSwap(one, v, ended)
	if arbiter.Class(err) != arbiter.ErrUnknown {
		return err
	}
	again, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	_, now, rerr := reg.Read(again)
	if rerr == nil && !now.Exists() {
		return nil
	}
	return errors.Join(err, rerr)
}

// recordName is the end of a record's URL.
func recordName(url string) string {
	url, _, _ = strings.Cut(url, "?")
	return path.Base(url)
}
