package main

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"
	"go.uber.org/zap"

	"twok/arbiter"
	etcdapi "twok/internal/etcd/api"
	"twok/internal/pair/agent"
	"twok/internal/pair/failover"
	"twok/internal/pair/force"
	"twok/internal/ui"
	"twok/walsurgery"
)

// Exit codes of `twok arbiter claim` beside those of the arbiter's answers.
const (
	exitAlive    = 40
	exitMember   = 41
	exitDeclined = 42
	exitPending  = 43
)

func arbiterClaimCommand() *cli.Command {
	return &cli.Command{
		Name:  "claim",
		Usage: "after a double failure: force a member to take over, although writes may be lost",
		Description: `For the case that no member may claim by the rules: the survivor died before the
other member was back (also if that one was catching up, as a learner), or its disk was rolled back.
A person decides which member's data are kept. Writes that only the other member has are lost, but
stay in its set-aside directory: twok lost-writes lists them.

The command shows what would be given up, asks for the member's name, and names the member in the
record. The member's own agent then carries the claim out: it has to run, and its data have to be
readable. If the overridden survivor lives, its agent stops it at the next read of the record,
within 6 s.

It is refused while the other member answers at one of --endpoints. Otherwise the command watches
the record for three minutes, and is refused if somebody writes it: a survivor does that about once
a minute. You need not wait before you start it. --override-live-survivor skips both: then both
members may accept writes for some seconds, or for as long as the other one does not reach the
arbiter.

Exit codes:
0      the member leads, or it was ordered (--wait 0)
2      wrong usage
10-24  an error of the arbiter, as for twok arbiter show
40     the other side may be alive
41     this member cannot be named: unknown, ambiguous, another cluster's
42     not confirmed
43     ordered, and not carried out yet`,
		Flags: append([]cli.Flag{
			arbiterFlag(),
			configDirFlag(),
			&cli.StringFlag{Name: "member", Required: true, Usage: "`NAME|ID` of the new survivor"},
			&cli.BoolFlag{Name: "accept-data-loss",
				Usage: "required: what the other member has beyond this one's data is given up"},
			&cli.StringFlag{Name: "data-dir", EnvVars: []string{"TWOK_DATA_DIR"},
				Usage: "the named member's data directory, if it is on this machine: shows where its log ends"},
			&cli.BoolFlag{Name: "yes", Usage: "do not ask for the member's name"},
			&cli.DurationFlag{Name: "wait", Value: 2 * time.Minute,
				Usage: "how long to wait until the member leads; 0: not at all"},
			&cli.DurationFlag{Name: "timeout", Value: 10 * time.Second,
				Usage: "for each call to the arbiter"},
			&cli.BoolFlag{Name: "json", Usage: "print one JSON object; goes with --yes"},
		}, livenessFlags()...),
		Action: arbiterClaim,
	}
}

// livenessFlags are the flags of a command that is refused while a member may be alive.
func livenessFlags() []cli.Flag {
	return append(endpointFlags(),
		&cli.BoolFlag{Name: "override-live-survivor",
			Usage: "even if a member answers, and without watching the record for three minutes"})
}

// ownEndpoint is the default of --client-url, as the agent has it.
const ownEndpoint = "http://127.0.0.1:2379"

// endpointFlags say how to reach the members' client ports. On a member's machine the agent's
// settings can supply their values.
func endpointFlags(defaults ...string) []cli.Flag {
	return []cli.Flag{
		&cli.StringSliceFlag{Name: "endpoints", Aliases: []string{"client-url"},
			Usage: "client `URL`s of one member or of both, with commas",
			Value: cli.NewStringSlice(defaults...)},
		&cli.StringFlag{Name: "client-cert", Usage: "certificate for etcd's client ports"},
		&cli.StringFlag{Name: "client-key", Usage: "its key"},
		&cli.StringFlag{Name: "client-ca", Usage: "the CA of etcd's client ports"},
	}
}

// claimJSON is what --json prints.
type claimJSON struct {
	Member      string  `json:"member"`
	Name        string  `json:"name"`
	By          string  `json:"by"`
	Ordered     bool    `json:"ordered"`
	Already     bool    `json:"already_ordered"`
	Generation  uint64  `json:"generation"`
	Over        string  `json:"overridden"`
	OverName    string  `json:"overridden_name"`
	Reference   uint64  `json:"overridden_index"`
	End         uint64  `json:"member_index"`
	GivenUp     *uint64 `json:"entries_given_up_at_least"`
	CarriedOut  bool    `json:"carried_out"`
	Void        bool    `json:"void"`
	Leads       bool    `json:"leads"`
	LeadsAs     string  `json:"leads_as"`
	LeadsAtGen  uint64  `json:"leads_at_generation"`
	Overridable string  `json:"overrode_objection"`
}

func arbiterClaim(c *cli.Context) error {
	switch {
	case !c.Bool("accept-data-loss"):
		return ui.Hint(ui.UsageError("a forced claim gives writes up: --accept-data-loss is required"),
			"nothing else is needed while a survivor lives: the other member rejoins by itself")
	case c.Bool("json") && !c.Bool("yes"):
		return ui.UsageError("--json asks nothing, it goes with --yes")
	case c.Duration("wait") < 0:
		return ui.UsageError("--wait is %v: it must not be negative", c.Duration("wait"))
	}
	reg, err := arbiterRegister(c.String("arbiter"))
	if err != nil {
		return err
	}
	ctx := c.Context
	cs, err := considerClaim(ctx, c, reg)
	if err != nil {
		return claimError(err)
	}
	by := operator()
	out := claimJSON{Member: arbiter.FormatID(cs.Member.ID), Name: cs.Member.Name,
		By: by, Already: cs.Ordered, End: cs.End.Index,
		Over: arbiter.FormatID(cs.Record.Survivor.ID), OverName: cs.Record.Survivor.Name}
	out.Reference, _, _ = cs.Reference()
	if n, known := cs.GivenUp(); known {
		out.GivenUp = &n
	}
	progress := c.App.ErrWriter
	if !c.Bool("json") {
		if err := showClaim(c.App.Writer, cs, time.Now()); err != nil {
			return err
		}
	}
	order := cs.Record
	if !cs.Ordered {
		if out.Overridable, err = mayClaim(ctx, c, reg, cs, progress); err != nil {
			return claimError(err)
		}
		if !c.Bool("yes") {
			name := cmp.Or(cs.Member.Name, arbiter.FormatID(cs.Member.ID))
			if err := confirm(c, name, "let it take over and give up newer writes"); err != nil {
				return err
			}
		}
		one, cancel := context.WithTimeout(ctx, c.Duration("timeout"))
		defer cancel()
		if order, err = cs.Order(one, reg, by); err != nil {
			return claimError(err)
		}
	}
	out.Ordered, out.Generation = true, order.Generation
	werr := waitClaim(ctx, c, reg, order, progress, &out)
	if c.Bool("json") {
		return errors.Join(ui.PrintJSON(c.App.Writer, out), werr)
	}
	return werr
}

// considerClaim looks at the record, the members, and the data directory.
func considerClaim(ctx context.Context, c *cli.Context, reg arbiter.Register) (force.Case, error) {
	var cs force.Case
	rec, err := readWithin(ctx, c, reg)
	if err != nil {
		return cs, err
	}
	sights, err := surveyMembers(ctx, c)
	if err != nil {
		return cs, err
	}
	var local force.Local
	if dir := c.String("data-dir"); dir != "" {
		if local, err = localData(dir); err != nil {
			return cs, ui.WithCode(ui.Hint(err, "give etcd's data directory, or leave --data-dir out"), exitMember)
		}
	}
	if why := failover.Suspended(rec.Record); why != failover.None {
		return force.Case{}, ui.Hint(ui.WithCode(fmt.Errorf("the record is %s", why), exitMember), why.Remedy())
	}
	return force.Plan(rec.Record, rec.version, sights, local, c.String("member"))
}

// surveyMembers asks the members at --endpoints.
func surveyMembers(ctx context.Context, c *cli.Context) ([]etcdapi.Answer, error) {
	d, urls, err := endpoints(c)
	if err != nil {
		return nil, err
	}
	return etcdapi.Survey(ctx, d, urls), nil
}

// endpoints are the client URLs of --endpoints, and how they are reached.
func endpoints(c *cli.Context) (*etcdapi.Dialer, []string, error) {
	taken, urls := ownEtcd(c), c.StringSlice("endpoints")
	if own := taken.Values.Client.URL; own != "" {
		urls = []string{own}
	}
	client := taken.Complete(givenAccess(c)).Client
	t, _, err := client.TLS("client", nil)
	if err != nil {
		return nil, nil, err
	}
	urls = slices.Clone(urls)
	for i := range urls {
		urls[i] = client.WithScheme(urls[i])
	}
	return &etcdapi.Dialer{ClientTLS: t}, urls, nil
}

// localData reads where the log in a data directory ends. etcd may be running on it.
func localData(dir string) (force.Local, error) {
	l, err := walsurgery.Inspect(zap.NewNop(), filepath.Join(dir, "member", "wal"))
	if err != nil {
		return force.Local{}, err
	}
	s := l.Summary()
	local := force.Local{Dir: dir, Member: s.MemberID, Cluster: s.ClusterID,
		Last: arbiter.Position{Index: s.Last.Index, Term: s.Last.Term}}
	segments, werr := filepath.Glob(filepath.Join(dir, "member", "wal", "*.wal"))
	if len(segments) > 0 {
		var newest os.FileInfo
		if newest, werr = os.Stat(slices.Max(segments)); werr == nil {
			local.Written = newest.ModTime()
		}
	}
	name, id, err := agent.Identity(dir)
	if id == s.MemberID {
		local.Name = name
	}
	return local, errors.Join(err, werr, l.Close())
}

// mayClaim fails if there is a sign that the other side is alive. With --override-live-survivor it
// returns that sign as text instead.
func mayClaim(ctx context.Context, c *cli.Context, reg arbiter.Register,
	cs force.Case, progress io.Writer) (overridden string, err error) {
	if c.Bool("override-live-survivor") {
		if err := cs.Alive(time.Now()); err != nil {
			overridden = err.Error()
			fmt.Fprintf(progress, "overridden: %s\n", ui.OneLine(overridden))
		}
		return overridden, nil
	}
	if err := cs.Answering(); err != nil {
		return "", err
	}
	fmt.Fprintf(progress, "watching the record for %v: "+
		"a survivor that lives writes it about once a minute\n", force.QuietFor)
	next := force.QuietFor
	return "", cs.Watch(ctx, reg, force.QuietFor, func(left time.Duration) {
		if left <= next-30*time.Second || left == 0 {
			next = left
			fmt.Fprintf(progress, "nobody wrote it; %v left\n", left.Round(time.Second))
		}
	})
}

// showClaim says what would be overridden.
func showClaim(out io.Writer, cs force.Case, now time.Time) error {
	r := cs.Record
	w, row := ui.NewTable(out)
	who := func(m arbiter.Member) string {
		return strings.TrimSpace(ui.Printable(m.Name) + " " + arbiter.FormatID(m.ID))
	}
	row("record", "%s, generation %d, written %s", r.ID, r.Generation, showTime(r.WrittenAt, now))
	switch {
	case r.WholeGeneration == r.Generation:
		row("overridden", "a pair that was whole, as noted %s: %s and %s", showTime(r.WholeAt, now),
			arbiter.FormatID(r.WholeMembers[0]), arbiter.FormatID(r.WholeMembers[1]))
	case r.Survivor.ID == 0:
		row("overridden", "nobody: no member ever claimed")
	case failover.Ordered(r, r.Survivor.ID):
		row("overridden", "%s, which was ordered to take over %s and has not: %s",
			who(r.Survivor), showTime(r.ClaimedAt, now), ui.Printable(r.Reason))
	case r.Survivor.ID == cs.Member.ID:
		row("overridden", "what this member itself had: it claimed %s: %s",
			showTime(r.ClaimedAt, now), ui.Printable(r.Reason))
	default:
		row("overridden", "%s, which claimed %s: %s",
			who(r.Survivor), showTime(r.ClaimedAt, now), ui.Printable(r.Reason))
	}
	ref, at, what := cs.Reference()
	if ref == 0 {
		row("its log", "not known: it never confirmed how far it came")
	} else {
		row("its log", "at least to index %d, %s %s", ref, what, showTime(at, now))
	}
	row("to take over", "%s", who(cs.Member))
	if cs.Unseen {
		row("", "no member that answers knows this ID: is it the one in this member's own log?")
	}
	if cs.End.Index == 0 {
		row("its log", "cannot be seen from here: give --endpoints or, on its machine, --data-dir")
	} else {
		written := ""
		if !cs.EndAt.IsZero() {
			written = ", with nothing newer than " + showTime(cs.EndAt.UnixMilli(), now)
		}
		row("its log", "to index %d, %s%s", cs.End.Index, cs.EndIs, written)
	}
	switch n, known := cs.GivenUp(); {
	case !known:
		row("given up", "not known: whatever the other member acknowledged beyond this one's data")
	case n == 0:
		row("given up", "nothing that the record knows of; "+
			"what came after index %d, %s, is not known to it", ref, since(at, now))
	default:
		row("given up", "at least %d entries up to index %d, as of %s, and whatever came after",
			n, ref, since(at, now))
	}
	for _, s := range cs.Sights {
		if s.Err != nil && s.Member == 0 {
			row("no answer", "%s: %s", s.URL, ui.OneLine(s.Err.Error()))
		}
	}
	if cs.Ordered {
		row("state", "this was ordered %s, and is not carried out yet", since(r.ClaimedAt, now))
	}
	return w.Flush()
}

// confirm has the user type a name, and fails unless that name is want.
func confirm(c *cli.Context, want, to string) error {
	fmt.Fprintf(c.App.ErrWriter, "Type %s to %s: ", ui.Printable(want), to)
	in := c.App.Reader
	if in == nil {
		in = os.Stdin
	}
	typed := make(chan string, 1)
	go func() {
		line, _ := bufio.NewReader(in).ReadString('\n') // what came before an error counts
		typed <- strings.TrimSpace(line)
	}()
	line := ""
	select {
	case line = <-typed:
	case <-c.Context.Done():
	}
	if line == "" {
		fmt.Fprintln(c.App.ErrWriter)
	}
	if line != want {
		err := fmt.Errorf("not confirmed: %q is not %q; nothing was changed", line, want)
		return ui.Hint(ui.WithCode(err, exitDeclined), "type the name, or give --yes")
	}
	return nil
}

// waitClaim waits until the member leads.
func waitClaim(ctx context.Context, c *cli.Context, reg arbiter.Register,
	order arbiter.Record, progress io.Writer, out *claimJSON) error {
	fmt.Fprintf(progress, "ordered as generation %d\n", order.Generation)
	if c.Duration("wait") <= 0 {
		return nil
	}
	pending := func(why string) error {
		err := fmt.Errorf("ordered as generation %d, and not carried out yet: %s", order.Generation, why)
		return ui.Hint(ui.WithCode(err, exitPending),
			"the order stays in the record: see /health and the log of the member's agent; "+
				"running this command again waits again")
	}
	end := time.Now().Add(c.Duration("wait"))
	last := "the member's agent did not take it"
	for {
		one, cancel := context.WithTimeout(ctx, c.Duration("timeout"))
		p, err := force.Look(one, reg, order)
		cancel()
		gen, survivor := p.Record.Generation, arbiter.FormatID(p.Record.Survivor.ID)
		switch {
		case err != nil:
			last = "the arbiter does not answer: " + err.Error()
		case p.Another:
			err := fmt.Errorf("the record changed since: it is at generation %d and names %s", gen, survivor)
			return ui.Hint(ui.WithCode(err, exitConflict),
				"look at it with `twok arbiter show` and `twok arbiter history`")
		case p.Void:
			out.Void = true
			err := fmt.Errorf("the pair became whole at generation %d, with both members: "+
				"the order is void, nothing was given up", gen)
			return ui.Hint(ui.WithCode(err, exitConflict),
				"nothing else is needed; look at it with `twok arbiter show`")
		case p.Leads:
			out.CarriedOut, out.Leads, out.LeadsAs, out.LeadsAtGen = true, true, survivor, gen
			fmt.Fprintf(progress, "%s leads, as generation %d; its own history begins at %s\n",
				survivor, gen, showPosition(p.Record.Fork))
			return nil
		case p.Taken && !out.CarriedOut:
			out.CarriedOut, last = true, "it claimed, and does not lead yet"
			fmt.Fprintln(progress, "its agent claimed, and appends to the WAL")
		}
		if time.Now().After(end) {
			return pending(last)
		}
		select {
		case <-ctx.Done():
			return pending("interrupted")
		case <-time.After(500 * time.Millisecond):
		}
	}
}

// operator returns USER@HOST of the person who runs the command, for the history.
func operator() string {
	name := os.Getenv("SUDO_USER")
	if name == "" {
		if u, err := user.Current(); err == nil {
			name = u.Username
		} else {
			name = fmt.Sprintf("uid %d", os.Getuid())
		}
	}
	if host, err := os.Hostname(); err == nil {
		name += "@" + host
	}
	return name
}

func claimError(err error) error {
	switch {
	case errors.Is(err, force.ErrAlive):
		return ui.Hint(ui.WithCode(err, exitAlive), "wait: if a survivor lives, the other member rejoins "+
			"by itself; to give it up, stop its etcd and its agent and run this again, "+
			"or give --override-live-survivor")
	case errors.Is(err, force.ErrMember):
		return ui.Hint(ui.WithCode(err, exitMember), "give the member's name or ID: "+
			"its agent's /health shows member_id; --endpoints with its client URL lets its name be found, "+
			"or, since a member without a leader may not answer there, --data-dir on its machine")
	case errors.Is(err, force.ErrChanged):
		return ui.Hint(ui.WithCode(err, exitConflict), "nothing was written; "+
			"look at it with `twok arbiter show`, and run this again if it is still needed")
	case errors.Is(err, force.ErrUnknown):
		return ui.Hint(ui.WithCode(err, exitUnknown), "the order may be in the record: "+
			"look with `twok arbiter show`; running this command again is safe")
	case ui.CodeOf(err) != ui.ExitError:
		return err
	}
	return arbiterError(err)
}
