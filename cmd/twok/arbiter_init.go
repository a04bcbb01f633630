package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/urfave/cli/v2"

	"twok/arbiter"
	"twok/internal/daemon/setting"
	etcdapi "twok/internal/etcd/api"
	"twok/internal/install"
	"twok/internal/pair/bind"
	"twok/internal/pair/readback"
	"twok/internal/pair/stores"
	pairtoken "twok/internal/pair/token"
	"twok/internal/redact"
	"twok/internal/ui"
)

// Exit codes of `twok arbiter init` beside those of the arbiter's answers.
const (
	exitNotAPair = 30
	exitNoLeader = bind.ExitNoLeader
	exitBound    = 32
	exitTaken    = 33
)

func arbiterInitCommand() *cli.Command {
	o := &initOptions{memberOptions: localMember()}
	o.timeout = time.Minute
	return newCommand(o, &cli.Command{
		Name:  "init",
		Usage: "bind a running pair to a record, or move it to another one",
		Description: `The agents of a new pair create its record automatically; this command does the same
manually. With --rebind, it moves a pair to another record, for example to change stores or to
replace a lost record.

With the pair's current --arbiter, --rebind repairs a record that was emptied, corrupted or
rolled back: it creates a new record, and saves the old value to a file in the current directory.
An invalid value that does not contain the pair's record ID could be an unrelated file, and is
replaced only with --yes.

The command requires a running pair in which both members respond, or a survivor that leads
alone. It creates the record, then writes the pair token through the leader
(docs/design/protocol.md, P3, P14). It never overwrites a record that belongs to another cluster
or that a pair has used. If one member is alone during the move, the other one rejoins with an
empty log. Agents that already use this --arbiter adopt the record automatically. An agent with
another URL reports record-elsewhere, and the pair is unprotected until you change its --arbiter.

After a move, the command retires the record that the pair has left, so that no claim can be forced
by it. That is the installed agent's, or the one in --old-arbiter. The command watches it for 90 s
first, and leaves it alone if it is written, as it is when these members are copies of a running
pair. If the record is not retired, the command only warns. A retired record's key can be reused.

Exit codes:
0      the pair is bound to the record, or already was
2      usage error
10-24  arbiter error; see "twok arbiter show --help"
30     the cluster is neither a pair of two responding voters nor a survivor that leads alone
31     there is no leader, or it is unreachable
32     the pair is bound to another record, or its record is unusable: pass --rebind
33     the key contains another record`,
	})
}

type initOptions struct {
	memberOptions
	rebind     bool
	yes        bool
	keepOld    bool
	oldArbiter string
}

func (o *initOptions) settings() setting.Set {
	return slices.Concat(memberSettings(&o.members), o.recordSettings(), setting.Set{
		setting.Bool(&o.rebind, "rebind",
			"move a pair that is bound to another record, or replace an unusable record").Typed(),
		setting.Bool(&o.yes, "yes",
			"with --rebind: replace an invalid value even if it may not be this pair's record").Typed(),
		setting.Text(&o.oldArbiter, "old-arbiter",
			"`URL` of the record that the pair leaves, if it is not the installed agent's").
			Normalize(stores.Normalize),
		setting.Bool(&o.keepOld, "keep-old", "with --rebind: do not retire the old record").Typed(),
		timeoutSetting(&o.timeout, "give up after this `TIME`"),
		setting.Bool(&o.json, "json", "print one JSON object"),
		o.settingsFileSetting(),
	})
}

func (o *initOptions) complete(c *cli.Context, settings setting.Set) error {
	err := o.completeWith(c, settings, o.target)
	if errors.Is(err, install.ErrEtcdDown) {
		return ui.Hint(ui.WithCode(err, exitNoLeader),
			"start that etcd, or pass --endpoints and --arbiter")
	}
	return err
}

func (o *initOptions) target() install.Target {
	t := o.memberOptions.target()
	t.OldArbiter = o.oldArbiter
	t.Binds = true
	t.Rebind = o.rebind
	return t
}

func (o *initOptions) run(c *cli.Context) error {
	if o.oldArbiter != "" && !o.rebind {
		return ui.UsageError("--old-arbiter requires --rebind")
	}
	config := bind.Options{Rebind: o.rebind, AnyGarbage: o.yes}
	config.BackUp = func(value []byte) error { return backUpRecord(c, value) }
	var err error
	config.Dialer, config.ClientURLs, err = o.members.Resolve(c.Context)
	if err != nil {
		return err
	}
	config.Register, err = arbiterRegister(o.arbiter)
	if err != nil {
		return err
	}
	if o.oldArbiter != "" {
		config.Old, err = o.target().OpenOldArbiter()
		if err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(c.Context, o.timeout)
	defer cancel()
	res, err := bind.Init(ctx, config)
	if err != nil {
		return initError(err)
	}
	if o.json {
		return ui.PrintJSON(c.App.Writer, struct {
			bind.Result
			Retired bool `json:"old_retired"`
		}{res, o.retireOld(c, config, res)})
	}
	if err := o.showBinding(c, res); err != nil || !o.retireOld(c, config, res) {
		return err
	}
	_, err = fmt.Fprintln(c.App.Writer, "the old record is retired")
	return err
}

// retireOld only warns of a failure, because the move is complete.
func (o *initOptions) retireOld(c *cli.Context, config bind.Options, res bind.Result) bool {
	t := o.target()
	t.OldArbiter = cmp.Or(t.OldArbiter, t.InstalledArbiter())
	if !o.rebind || o.keepOld || t.OldArbiter == "" || t.OldArbiter == o.arbiter {
		return false
	}
	announce := sync.OnceFunc(func() {
		fmt.Fprintf(c.App.ErrWriter, "watching the old record for %v before it is retired; "+
			"meanwhile, give the agents the new arbiter\n", retireAfter)
	})
	r := bind.Retirement{Former: config.Old, Present: config.Register, PresentID: res.RecordID,
		Quiet: retireAfter, OnWatch: func(time.Duration) { announce() }}
	ctx, cancel := context.WithTimeout(c.Context, retireAfter+o.timeout)
	defer cancel()
	var err error
	if r.Former == nil {
		r.Former, err = t.OpenOldArbiter()
	}
	retired := false
	if err == nil {
		retired, err = r.Do(ctx)
	}
	if err == nil {
		return retired
	}
	remedy := "run this command again when its store responds, with --old-arbiter " +
		ui.ShellWord(redact.URLs(t.OldArbiter)) + ", and until then force no claim there"
	if errors.Is(err, bind.ErrInUse) {
		remedy = "that is as it should be if these members are copies of a running pair; otherwise " +
			"the other member has gone on by that record: docs/tasks/split-brain.md"
	}
	fmt.Fprintf(c.App.ErrWriter, "warning: the old record is not retired: %s\n%s\n",
		ui.OneLine(err.Error()), remedy)
	return false
}

// retireAfter is a variable for the tests.
var retireAfter = bind.QuietTime

func (o *initOptions) showBinding(c *cli.Context, res bind.Result) (err error) {
	what := "the pair"
	if res.Alone {
		what = "the survivor " + res.Member
	}
	if !res.Token {
		_, err = fmt.Fprintf(c.App.Writer, "%s is bound to the record %s already\n", what, res.RecordID)
		return err
	}
	_, err = fmt.Fprintf(c.App.Writer, "%s is bound to the record %s, from generation %d on\n",
		what, res.RecordID, res.Generation)
	switch {
	case err != nil:
	case res.Repaired:
		_, err = fmt.Fprintf(c.App.Writer, "agents that run with --arbiter %s pick it up automatically\n",
			o.arbiter)
	case res.Before != "":
		_, err = fmt.Fprintf(c.App.Writer, "it was bound to %s. Agents that run with --arbiter %s "+
			"pick up the new record automatically; give any other agent that URL\n",
			res.Before, o.arbiter)
	}
	return err
}

// backUpRecord saves a record's value before it is replaced, and says where.
func backUpRecord(c *cli.Context, value []byte) error {
	file, err := bind.BackUp(value)
	if file != "" {
		fmt.Fprintf(c.App.ErrWriter, "the old record was saved to %s\n", file)
	}
	return err
}

func initError(err error) error {
	for _, x := range []struct {
		is   error
		code int
		hint string
	}{
		{readback.ErrNotShown, exitUnknown, readback.Remedy + "; the pair's token was not written"},
		{bind.ErrBound, exitBound, "check the name at the end of the arbiter URL; only to move the " +
			"pair to another record, pass --rebind"},
		{bind.ErrUnusable, exitBound,
			"pass --rebind to replace it with a new record; the old one is saved to a file"},
		{bind.ErrUnrecognized, exitTaken,
			"check the arbiter URL; if it is the one that the agents use, pass --rebind --yes: " +
				"the old value is saved to a file"},
		{bind.ErrTaken, exitTaken,
			"use a separate key at the end of --arbiter for each pair, and a new one for each move; " +
				"inspect this one with `twok arbiter show`"},
		{pairtoken.ErrNotAPair, exitNotAPair, "wait until the pair is whole and both members respond " +
			"at their advertised client URLs; see etcdctl member list"},
		{bind.ErrNoLeader, exitNoLeader, "pass the --client-url of a member of a running pair; the " +
			"leader must be reachable at its advertised client URL; " +
			"if both the other member and the record are lost, see `twok status`"},
	} {
		if etcdapi.WrongPassword(err) {
			x.hint = etcdapi.PasswordRemedy
		}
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
	return ui.Hint(err, "run it again: it continues where it stopped; check that both members respond")
}
