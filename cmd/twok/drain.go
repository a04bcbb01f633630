package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"twok/arbiter"
	"twok/internal/failover"
	"twok/internal/force"
	"twok/internal/maintain"
)

// exitUndrained is the exit code of a drain that the command or an agent refuses.
const exitUndrained = 44

// drainedBy stands in the record's note, between the member's name and who gave the order.
const drainedBy = " was drained by "

func drainCommand() *cli.Command {
	return &cli.Command{
		Name:      "drain",
		Usage:     "take a member out of service, while the other one goes on without a gap",
		ArgsUsage: "MEMBER",
		Description: `MEMBER is a name or an ID, as etcdctl prints them. The other member takes the
leadership and continues alone, and writes go on. Then MEMBER's machine may be switched off for as
long as you like. Its agent keeps its etcd stopped until twok undrain. Then the member returns by
itself.

The other member has the only copy meanwhile: if it is lost, nothing writes until it is back.

The agents do the work. If this command is interrupted, they finish what has begun, and running it
again shows how far they are. twok undrain takes it back.

Example:
twok drain --endpoints http://10.0.0.1:2379 etcd-b

Exit codes:
0      MEMBER is drained
2      wrong usage
10-24  what the arbiter said, as of twok arbiter show
41     MEMBER is not known
43     it is not finished
44     refused: the other member could not go on alone`,
		Flags: append(append(recordFlags("print one JSON object {member, name, generation, seconds}"),
			endpointFlags(ownEndpoint)...),
			&cli.DurationFlag{Name: "wait", Value: time.Minute, Usage: "how long to wait for the agents"}),
		Action: drain,
	}
}

func undrainCommand() *cli.Command {
	return &cli.Command{
		Name:  "undrain",
		Usage: "let a drained member return",
		Description: `The member returns as after any failover, as soon as it runs and reaches the other
one.

Example:
twok undrain

Exit codes:
0      no member is drained
2      wrong usage
10-24  what the arbiter said, as of twok arbiter show
43     the member is still being removed: nothing was changed`,
		Flags:  recordFlags("print one JSON object {was_drained, generation}"),
		Action: undrain,
	}
}

func undrain(c *cli.Context) error {
	// Wait for a removal that has begun, because after the undrain it would count as done by hand.
	removing, end := errors.New("the member is being removed"), time.Now().Add(c.Duration("timeout"))
	was := false
	edit := func(r arbiter.Record, st failover.Stamp) (arbiter.Record, error) {
		switch maintain.StepOf(r, r.Leaving) {
		case maintain.Idle:
			return r, nil
		case maintain.Claimed:
			return r, removing
		}
		was = true
		return failover.Undrain(r, st), nil
	}
	rec, err := changeRecord(c, edit)
	for errors.Is(err, removing) && time.Now().Before(end) {
		time.Sleep(200 * time.Millisecond)
		rec, err = changeRecord(c, edit)
	}
	switch {
	case errors.Is(err, removing):
		return hint(withCode(removing, exitPending), "run this again when that is done: "+
			"the other member's agent does it as soon as it runs and its member leads")
	case err != nil:
	case c.Bool("json"):
		err = json.NewEncoder(c.App.Writer).Encode(struct {
			Was        bool   `json:"was_drained"`
			Generation uint64 `json:"generation"`
		}{was, rec.Generation})
	case was:
		_, err = fmt.Fprintln(c.App.Writer,
			"the drain is taken back: "+
				"a member that was out returns as soon as it runs and reaches the other one")
	default:
		_, err = fmt.Fprintln(c.App.Writer, "no member was drained")
	}
	return err
}

func drain(c *cli.Context) error {
	if c.NArg() != 1 {
		return usageError("%s needs one member, by name or ID, got %q",
			c.Command.HelpName, c.Args().Slice())
	}
	reg, err := arbiterRegister(c.String("arbiter"))
	if err != nil {
		return err
	}
	ctx := c.Context
	rec, err := readWithin(ctx, c, reg)
	if err != nil {
		return err
	}
	d, urls, err := endpoints(c)
	if err != nil {
		return err
	}
	sights := force.Survey(ctx, d, urls)
	if all := maintain.Clients(sights); len(all) > 0 {
		urls, sights = all, force.Survey(ctx, d, all)
	}
	want := c.Args().First()
	if rec.Drain && strings.HasPrefix(rec.Note, want+drainedBy) { // no member list has the name now
		want = arbiter.FormatID(rec.Leaving)
	}
	cs, err := force.Plan(rec.Record, rec.version, sights, force.Local{}, want)
	if err != nil {
		return hint(claimError(err), "give the name or ID that `etcdctl member list` prints, "+
			"and --endpoints with the client URL of a member that runs")
	}
	w := &draining{Context: c, reg: reg, id: cs.Member.ID, began: time.Now()}
	w.name = cmp.Or(cs.Member.Name, c.Args().First())
	if rec.Leaving != w.id {
		if err := maintain.Judge(rec.Record, sights, w.id); err != nil {
			return withCode(err, exitUndrained)
		}
		one, cancel := context.WithTimeout(ctx, c.Duration("timeout"))
		defer cancel()
		leave := func(r arbiter.Record, st failover.Stamp) (arbiter.Record, error) {
			return failover.Leave(r, w.id, w.name+drainedBy+operator(), st), maintain.Judge(r, nil, w.id)
		}
		if _, err := maintain.Change(one, reg, leave); errors.Is(err, maintain.ErrRefused) {
			return withCode(err, exitUndrained)
		} else if err != nil {
			return arbiterError(err)
		}
		w.say("%s is to leave; the other member's agent takes over", w.name)
		if err := maintain.Tell(one, d, urls); err != nil {
			w.say("this may take a minute, since etcd did not take a word for the agents: %s",
				oneLine(err.Error()))
		}
	}
	return w.wait(ctx)
}

// draining is a drain that the agents carry out.
type draining struct {
	*cli.Context
	reg   arbiter.Register
	id    uint64
	name  string
	began time.Time
}

func (w *draining) say(format string, args ...any) {
	text := printable(fmt.Sprintf(format, args...))
	fmt.Fprintf(w.App.ErrWriter, "%6.1f s  %s\n", time.Since(w.began).Seconds(), text)
}

// wait reads the record until the drain is done or refused, or --wait is over.
func (w *draining) wait(ctx context.Context) error {
	step, end := maintain.Asked, w.began.Add(w.Duration("wait"))
	for {
		rec, err := readWithin(ctx, w.Context, w.reg)
		if next := maintain.StepOf(rec.Record, w.id); err == nil && next != step {
			switch step = next; step {
			case maintain.Idle:
				return w.refused(rec.Record)
			case maintain.Claimed:
				w.say("%s goes on alone, as generation %d, and removes %s",
					rec.Survivor.Name, rec.Generation, w.name)
			case maintain.Drained:
				return w.done(rec.Record)
			}
		}
		if time.Now().After(end) || ctx.Err() != nil {
			return w.giveUp(step)
		}
		select {
		case <-ctx.Done():
		case <-time.After(200 * time.Millisecond):
		}
	}
}

func (w *draining) done(rec arbiter.Record) (err error) {
	w.say("%s is out of service; %s leads alone", w.name, rec.Survivor.Name)
	if !w.Bool("json") {
		_, err = fmt.Fprintf(w.App.Writer,
			"%s is drained: its machine may be switched off; twok undrain lets it return\n",
			printable(w.name))
		return err
	}
	return json.NewEncoder(w.App.Writer).Encode(struct {
		Member     string  `json:"member"`
		Name       string  `json:"name"`
		Generation uint64  `json:"generation"`
		Seconds    float64 `json:"seconds"`
	}{arbiter.FormatID(w.id), w.name, rec.Generation, time.Since(w.began).Seconds()})
}

// refused says why an agent took the drain back.
func (w *draining) refused(rec arbiter.Record) error {
	why, refused := strings.CutPrefix(rec.Note, failover.RefusedDrain)
	if !refused {
		err := fmt.Errorf("%s is not drained: somebody took it back, or a member claimed meanwhile",
			w.name)
		return hint(withCode(err, exitPending), "look at the record with `twok arbiter show`")
	}
	what := "`twok agent --check` on the other member's machine says more"
	if r := failover.None; r.UnmarshalText([]byte(why)) == nil {
		what = r.Remedy()
	}
	err := fmt.Errorf("%w: the other member's agent refuses: %s", maintain.ErrRefused, printable(why))
	return hint(withCode(err, exitUndrained), what)
}

// giveUp ends the waiting. A drain that no agent has begun is taken back, so that it cannot begin
// later, when nobody expects it.
func (w *draining) giveUp(step maintain.Step) error {
	if step == maintain.Asked {
		w.say("no agent has begun to drain %s; "+
			"the order is being taken back (twok undrain does the same)", w.name)
		ctx := context.WithoutCancel(w.Context.Context)
		one, cancel := context.WithTimeout(ctx, w.Duration("timeout"))
		defer cancel()
		rec, err := maintain.Change(one, w.reg, w.takeBack)
		if err != nil {
			return hint(arbiterError(err), "the agents may still begin: twok undrain takes it back")
		}
		if step = maintain.StepOf(rec, w.id); step == maintain.Drained { // an agent was faster
			return w.done(rec)
		} else if step == maintain.Idle && rec.Leaving != 0 { // the other member is to leave by now
			return w.refused(rec)
		}
	}
	if step == maintain.Claimed {
		err := fmt.Errorf("the other member goes on alone, and %s is not removed yet", w.name)
		return hint(withCode(err, exitPending),
			"the other member's agent finishes this as soon as it runs and its member leads; "+
				"switch nothing off before. Running this command again waits again")
	}
	err := fmt.Errorf("%s is not drained: no agent began, and this was taken back", w.name)
	return hint(withCode(err, exitPending),
		"does the other member's agent run, and reach the arbiter? Its /health says what it waits for")
}

// takeBack ends this drain if no agent has begun it.
func (w *draining) takeBack(rec arbiter.Record, st failover.Stamp) (arbiter.Record, error) {
	if maintain.StepOf(rec, w.id) != maintain.Asked {
		return rec, nil
	}
	return failover.Undrain(rec, st), nil
}
