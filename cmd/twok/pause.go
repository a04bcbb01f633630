package main

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/urfave/cli/v2"

	"twok/arbiter"
	"twok/internal/pair/failover"
	"twok/internal/pair/maintain"
	"twok/internal/ui"
)

func pauseCommand() *cli.Command {
	return &cli.Command{
		Name:  "pause",
		Usage: "forbid failovers and rejoins for a while, for work on the link or the machines",
		Description: `While the pair is paused no member takes over and none rejoins. The pair itself
works as before; if the link or a site is lost, writes stop until the pause ends. The agents read
the record before they do anything, so it holds at once; their /health shows it within a minute.

A pause expires, so that nobody forgets it. An agent that restarts measures its time anew.
Running the command again replaces the pause.

Example:
twok pause --for 30m --reason "new switch at site b"

Exit codes:
0      the pair is paused
2      wrong usage
10-24  an error of the arbiter, as for twok arbiter show`,
		Flags: append(recordFlags("print one JSON object {paused, note}"),
			&cli.DurationFlag{Name: "for", Value: 2 * time.Hour,
				Usage: "`TIME` after which the pause expires; 0: it stays until twok resume"},
			&cli.StringFlag{Name: "reason", Usage: "`TEXT` that status shows"}),
		Action: func(c *cli.Context) error {
			lasts := c.Duration("for")
			if lasts < 0 || lasts > 0 && lasts < time.Second {
				return ui.UsageError("--for is %v: give at least 1s, or 0", lasts)
			}
			until := ""
			if lasts > 0 {
				until = " until about " + time.Now().Add(lasts).UTC().Format("2006-01-02 15:04:05Z")
			}
			note := "paused by " + operator() + until
			if why := c.String("reason"); why != "" {
				note += ": " + why
			}
			return changePause(c, func(r arbiter.Record, st failover.Stamp) (arbiter.Record, error) {
				return failover.Pause(r, lasts, note, st), nil
			})
		},
	}
}

func resumeCommand() *cli.Command {
	return &cli.Command{
		Name:  "resume",
		Usage: "end a pause",
		Description: `Example:
twok resume

Exit codes:
0      the pair is not paused
2      wrong usage
10-24  an error of the arbiter, as for twok arbiter show`,
		Flags: recordFlags("print one JSON object {paused, note}"),
		Action: func(c *cli.Context) error {
			return changePause(c, func(r arbiter.Record, st failover.Stamp) (arbiter.Record, error) {
				if !r.Pause {
					return r, nil
				}
				return failover.Resume(r, st), nil
			})
		},
	}
}

// changePause changes the record and prints whether the pair is paused afterwards.
func changePause(c *cli.Context, edit maintain.Edit) error {
	rec, err := changeRecord(c, edit)
	if err != nil {
		return err
	}
	if c.Bool("json") {
		return json.NewEncoder(c.App.Writer).Encode(struct {
			Paused bool   `json:"paused"`
			Note   string `json:"note"`
		}{rec.Pause, rec.Note})
	}
	say := "not paused: the agents protect the pair again within some seconds"
	if rec.Pause {
		say = ui.Printable(rec.Note) +
			"\nno member takes over, rejoins or is promoted; twok resume ends this"
	} else if why := failover.Suspended(rec); why != failover.None {
		say = "not paused, but " + why.Remedy()
	}
	_, err = fmt.Fprintln(c.App.Writer, say)
	return err
}

// changeRecord changes the record that --arbiter names.
func changeRecord(c *cli.Context, edit maintain.Edit) (rec arbiter.Record, err error) {
	reg, err := arbiterRegister(c.String("arbiter"))
	if err != nil {
		return rec, err
	}
	ctx, cancel := context.WithTimeout(c.Context, c.Duration("timeout"))
	defer cancel()
	if _, err := readRecord(ctx, reg); err != nil { // its errors have hints
		return rec, err
	}
	rec, err = maintain.Change(ctx, reg, edit)
	return rec, arbiterError(err)
}
