package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/urfave/cli/v2"

	"twok/arbiter"
	"twok/internal/daemon/setting"
	"twok/internal/pair/failover"
	"twok/internal/pair/maintain"
	"twok/internal/ui"
)

func pauseCommand() *cli.Command {
	return newCommand(&pauseOptions{duration: 2 * time.Hour}, &cli.Command{
		Name:  "pause",
		Usage: "suspend failovers and rejoins during network or machine maintenance",
		Description: `While the pair is paused, no member takes over or rejoins. etcd keeps serving
requests, but if the link or a site fails, writes stop until the pause ends. The pause takes
effect immediately, because the agents read the record before they act. It appears in their
/health within a minute.

A pause expires so that it cannot be forgotten. An agent that restarts also restarts its timer
for the pause. Running the command again replaces the current pause.

Example:
twok pause --for 30m --reason "new switch at site b"

Exit codes:
0      the pair is paused
2      usage error
10-24  arbiter error; see "twok arbiter show --help"`,
	})
}

// pauseJSONUsage is the help of --json, for pause and resume.
const pauseJSONUsage = "print one JSON object {paused, note}"

type pauseOptions struct {
	pairOptions
	duration time.Duration
	reason   string
}

func (o *pauseOptions) settings() setting.Set {
	return append(o.readSettings(pauseJSONUsage),
		setting.Duration(&o.duration, "for",
			"`TIME` after which the pause expires; 0: pause until twok resume").Typed(),
		setting.Text(&o.reason, "reason", "`TEXT` to show in twok status").Typed(),
		o.settingsFileSetting())
}

func (o *pauseOptions) run(c *cli.Context) error {
	if o.duration < 0 || o.duration > 0 && o.duration < time.Second {
		return ui.UsageError("--for is %v: it must be at least 1s, or 0", o.duration)
	}
	note := "paused by " + operator()
	if o.duration > 0 {
		note += " until about " + time.Now().Add(o.duration).UTC().Format("2006-01-02 15:04:05Z")
	}
	if o.reason != "" {
		note += ": " + o.reason
	}
	return o.changePause(c, func(r arbiter.Record, st failover.Stamp) (arbiter.Record, error) {
		return failover.Pause(r, o.duration, note, st), nil
	})
}

func resumeCommand() *cli.Command {
	return newCommand(&resumeOptions{}, &cli.Command{
		Name:  "resume",
		Usage: "resume failovers and rejoins after a pause",
		Description: `Example:
twok resume

Exit codes:
0      the pair is not paused
2      usage error
10-24  arbiter error; see "twok arbiter show --help"`,
	})
}

type resumeOptions struct{ pairOptions }

func (o *resumeOptions) settings() setting.Set {
	return append(o.readSettings(pauseJSONUsage), o.settingsFileSetting())
}

func (o *resumeOptions) run(c *cli.Context) error {
	return o.changePause(c, func(r arbiter.Record, st failover.Stamp) (arbiter.Record, error) {
		if !r.Pause {
			return r, nil
		}
		return failover.Resume(r, st), nil
	})
}

// changePause changes the record and prints whether the pair is paused afterwards.
func (o *pairOptions) changePause(c *cli.Context, edit maintain.Edit) error {
	rec, err := o.changeRecord(c.Context, edit)
	if err != nil {
		return err
	}
	if o.json {
		return json.NewEncoder(c.App.Writer).Encode(struct {
			Paused bool   `json:"paused"`
			Note   string `json:"note"`
		}{rec.Pause, rec.Note})
	}
	text := "not paused: within a few seconds, a member can take over or rejoin again"
	if rec.Pause {
		text = ui.Printable(rec.Note) +
			"\nno member takes over, rejoins or is promoted; twok resume ends this"
	} else if why := failover.Suspended(rec); why != failover.None {
		text = "not paused, but " + why.Remedy()
	}
	_, err = fmt.Fprintln(c.App.Writer, text)
	return err
}

// changeRecord changes the record that --arbiter names.
func (o *pairOptions) changeRecord(ctx context.Context, edit maintain.Edit,
) (rec arbiter.Record, err error) {
	reg, err := arbiterRegister(o.arbiter)
	if err != nil {
		return rec, err
	}
	ctx, cancel := context.WithTimeout(ctx, o.timeout)
	defer cancel()
	stored, err := readRecord(ctx, reg) // its errors have hints
	if err := cmp.Or(err, refuseRetired(stored.Record)); err != nil {
		return rec, err
	}
	rec, err = maintain.Change(ctx, reg, edit)
	return rec, arbiterError(err)
}
