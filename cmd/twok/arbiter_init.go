package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/urfave/cli/v2"

	"twok/arbiter"
	"twok/internal/pair/bind"
	pairtoken "twok/internal/pair/token"
	"twok/internal/ui"
)

// Exit codes of `twok arbiter init` beside those of the arbiter's answers.
const (
	exitNotAPair = 30
	exitNoLeader = 31
	exitBound    = 32
	exitTaken    = 33
)

func arbiterInitCommand() *cli.Command {
	return &cli.Command{
		Name:  "init",
		Usage: "bind a running pair to a record, or move it to another one",
		Description: `The agents of a new pair create its record by themselves; init does the same by
hand, and moves a pair that is bound to one record to another (--rebind): a new store, a record that
was lost. With the --arbiter that the pair has already, --rebind repairs a record that was emptied,
damaged or rolled back: it makes a new one in its place, and keeps what was there in a file of the
current directory. Garbage without the pair's record ID could be somebody else's file, and is
replaced only with --yes.

It needs a running pair, both members answering, or a survivor that leads alone. It creates the
record, then writes the pair token through the member that leads (docs/design/protocol.md, P3, P14).
A record of another cluster, or that a pair has used, is never overwritten. If one member is alone
during the move, the other one rejoins with an empty log. Afterwards start both agents with the new
--arbiter: until then, each of them says record-elsewhere and the pair is unprotected.

Exit codes:
0      bound, also if it was before
2      wrong usage
10-24  an error of the arbiter, as for twok arbiter show
30     not a pair of two voters that both answer, nor a survivor alone
31     no member leads, or it cannot be reached
32     the pair is bound to another record, or its record cannot be used any more: give --rebind
33     the key holds another record`,
		Flags: append(endpointFlags(ownEndpoint),
			arbiterFlag(),
			configDirFlag(),
			&cli.BoolFlag{Name: "rebind",
				Usage: "replace the binding to another record, or a record that cannot be used any more"},
			&cli.BoolFlag{Name: "yes",
				Usage: "with --rebind: replace garbage although nothing shows that it was this pair's record"},
			&cli.StringFlag{Name: "old-arbiter",
				Usage: "`URL` of the record that the pair is bound to, if it can still be read"},
			&cli.DurationFlag{Name: "timeout", Value: time.Minute, Usage: "give up after this `TIME`"},
			&cli.BoolFlag{Name: "json", Usage: "print one JSON object"}),
		Action: arbiterInit,
	}
}

func arbiterInit(c *cli.Context) error {
	if c.String("old-arbiter") != "" && !c.Bool("rebind") {
		return ui.UsageError("--old-arbiter goes with --rebind")
	}
	o := bind.Options{Rebind: c.Bool("rebind"), AnyGarbage: c.Bool("yes")}
	o.Keep = func(value []byte) error { return keepRecord(c, value) }
	var err error
	if o.Dialer, o.ClientURLs, err = endpoints(c); err != nil {
		return err
	}
	if o.Register, err = arbiterRegister(c.String("arbiter")); err != nil {
		return err
	}
	if c.String("old-arbiter") != "" {
		if o.Old, err = oldRegister(c); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(c.Context, c.Duration("timeout"))
	defer cancel()
	res, err := bind.Init(ctx, o)
	if err != nil {
		return initError(err)
	}
	if c.Bool("json") {
		return ui.PrintJSON(c.App.Writer, res)
	}
	what := "the pair"
	if res.Alone {
		what = "the survivor " + res.Member
	}
	if !res.Token {
		_, err = fmt.Fprintf(c.App.Writer, "%s is bound to the record %s already; nothing was changed\n",
			what, res.RecordID)
		return err
	}
	_, err = fmt.Fprintf(c.App.Writer, "%s is bound to the record %s, from generation %d on\n",
		what, res.RecordID, res.Generation)
	switch {
	case err != nil:
	case res.Repaired:
		_, err = fmt.Fprintf(c.App.Writer, "agents that run with --arbiter %s take it by themselves\n",
			c.String("arbiter"))
	case res.Before != "":
		_, err = fmt.Fprintf(c.App.Writer, "it was bound to %s: start both agents with --arbiter %s\n",
			res.Before, c.String("arbiter"))
	}
	return err
}

// keepRecord saves a record's value in a file of the current directory, before it is replaced.
func keepRecord(c *cli.Context, value []byte) error {
	if len(bytes.TrimSpace(value)) == 0 {
		return nil
	}
	now := time.Now().UTC().Format("20060102-150405")
	f, err := os.CreateTemp(".", "twok-record-replaced-"+now+"-")
	if err != nil {
		return err
	}
	_, err = f.Write(value)
	if err = errors.Join(err, f.Sync(), f.Close()); err == nil {
		fmt.Fprintf(c.App.ErrWriter, "what the record held is kept in %s\n", f.Name())
	}
	return err
}

func initError(err error) error {
	for _, x := range []struct {
		is   error
		code int
		hint string
	}{
		{bind.ErrBound, exitBound, "check the name at the end of the arbiter URL; only to move the " +
			"pair to another record, give --rebind, and --old-arbiter URL if the old record can be read"},
		{bind.ErrUnusable, exitBound,
			"give --rebind to make a new record in its place; what it held is kept in a file"},
		{bind.ErrStrange, exitTaken, "check the arbiter URL; if it is the one that the agents use, " +
			"give --rebind --yes: what the key holds is kept in a file"},
		{bind.ErrTaken, exitTaken,
			"give each pair a key of its own; look at what is there with `twok arbiter show`"},
		{pairtoken.ErrNotAPair, exitNotAPair, "let the pair become whole first, and both members " +
			"answer at the client URLs that they publish: etcdctl member list shows who is there"},
		{bind.ErrNoLeader, exitNoLeader, "give the --client-url of a member of a running pair; " +
			"the member that leads must be reachable under the client URL that it publishes"},
	} {
		if errors.Is(err, x.is) {
			return ui.Hint(ui.WithCode(err, x.code), x.hint)
		}
	}
	// Errors of decoding the old record, and errors of a store, have their own exit codes.
	notARecord := []error{arbiter.ErrEmpty, arbiter.ErrWhitespace,
		arbiter.ErrGarbage, arbiter.ErrForeign, arbiter.ErrFuture}
	if slices.ContainsFunc(notARecord, func(e error) bool { return errors.Is(err, e) }) ||
		arbiter.Class(err) != arbiter.ErrUnknown {
		return arbiterError(err)
	}
	return ui.Hint(err, "run it again: it continues where it stopped; check that both members answer")
}
