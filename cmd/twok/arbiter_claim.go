package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/urfave/cli/v2"

	"twok/arbiter"
	"twok/internal/daemon/setting"
	etcdapi "twok/internal/etcd/api"
	"twok/internal/install"
	"twok/internal/pair/agent"
	"twok/internal/pair/failover"
	"twok/internal/pair/force"
	"twok/internal/pair/recordtext"
	"twok/internal/ui"
)

// Exit codes of `twok arbiter claim` beside those of the arbiter's answers.
const (
	exitAlive    = 40
	exitMember   = 41
	exitDeclined = 42
	exitPending  = 43
)

func arbiterClaimCommand() *cli.Command {
	o := &claimOptions{wait: 2 * time.Minute}
	o.timeout = forceTimeout
	return newCommand(o, &cli.Command{
		Name:  "claim",
		Usage: "force a member to take over after a double failure; writes may be lost",
		Description: `Use this command when no member can claim automatically: the survivor failed before
the other member had rejoined (even if it was already catching up as a learner), or the
survivor's disk was rolled back. You decide which member's data to keep. Writes that only the
other member has are lost, but remain in its set-aside directory, where "twok lost-writes" can
list them.

The command shows what would be lost, asks you to type the member's name, and writes that member
into the record. The member's agent then carries out the claim, so the agent must be running and
the data must be readable. With --backup, the agent first applies the copy that the survivor has
made of its log, so only its last second or two is lost. If the overridden survivor is still
running, its agent stops it the next time it reads the record, within 6 s.

The revision is raised above any that the other member has issued, and older revisions are
compacted, so every client that resumes a watch gets an error and lists again. For this, the
member needs disk space for a copy of its database and its WAL.

The claim is refused while the other member responds at one of --endpoints. Otherwise the command
watches the record for three minutes, and refuses the claim if the record is updated, which a
running survivor does about once a minute. You do not need to wait before running the command.
--override-live-survivor skips both checks. Both members may then accept writes for a few
seconds, or for as long as the other member cannot reach the arbiter.

If the record is lost too, first point the member's agent at a working store, then run this
command with --record-lost on that member's machine. twok then cannot detect a survivor behind a
network partition, so you must make sure that the other member is down and does not start again
with its data. See docs/tasks/force-claim.md.

Exit codes:
0      the member is the leader, or the claim was ordered (--wait 0)
2      usage error
10-24  arbiter error; see "twok arbiter show --help"
40     the other member may still be running
41     the member is unknown or ambiguous or of another cluster, or the record is retired
42     not confirmed
43     the claim was ordered, but has not been carried out yet
44     the copy of the log cannot be used; see --without-copy
45     the member is the leader, but has not applied the whole copy`,
	})
}

type claimOptions struct {
	forceOptions
	member     string
	dataDir    string
	wait       time.Duration
	recordLost bool

	backups     backupOptions
	withoutCopy bool
}

func (o *claimOptions) settings() setting.Set {
	return slices.Concat(o.recordSettings(), setting.Set{
		setting.Text(&o.member, "member", "`NAME|ID` of the new survivor").Required(),
		setting.Bool(&o.acceptDataLoss, "accept-data-loss",
			"accept the loss of writes that only the other member has (required)").Typed(),
		setting.Bool(&o.recordLost, "record-lost",
			"recreate the record from the member's data, if the store has lost it").Typed(),
		setting.Text(&o.dataDir, "data-dir",
			"the member's data directory, if it is on this machine; used to show where its log ends"),
		backupURLSetting(&o.backups.url),
		setting.Bool(&o.withoutCopy, "without-copy",
			"do not apply the copy of the survivor's log, and give up the writes in it").Typed(),
		setting.Bool(&o.yes, "yes", "do not prompt for the member's name").Typed(),
		setting.Duration(&o.wait, "wait", "how long to wait for the member to lead; 0: do not wait"),
		timeoutSetting(&o.timeout, "timeout for each request to the arbiter"),
		setting.Bool(&o.json, "json", "print one JSON object; requires --yes"),
	}, o.livenessSettings())
}

func (o *claimOptions) complete(c *cli.Context, settings setting.Set) error {
	return o.completeWith(c, settings, func() install.Target {
		t := o.target()
		t.WantsDataDir = true
		return t
	})
}

// clientsToRestart is needed because a simple token names an index of the lost survivor's log, and
// etcd waits for that index before it refuses the token. Raising the index would leave a gap in the
// log, which each later claim has to read through (P5).
const clientsToRestart = "When the member leads, restart each client that logs in to etcd with a " +
	"password, or its calls hang. Other clients need no restart, and none does with --auth-token jwt."

const recordLostHint = "check the name at the end of the URL; if the store has lost the record, " +
	"add --record-lost on the member's machine"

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
	CopyIndex   uint64  `json:"copy_index"`      // 0: no copy is known to be applied
	CopyTime    int64   `json:"copy_written_at"` // Unix milliseconds
	CarriedOut  bool    `json:"carried_out"`
	Void        bool    `json:"void"`
	Leads       bool    `json:"leads"`
	LeadsAs     string  `json:"leads_as"`
	LeadsAtGen  uint64  `json:"leads_at_generation"`
	Overridable string  `json:"overrode_objection"`
	Clients     string  `json:"clients"` // whom to restart
}

func (o *claimOptions) run(c *cli.Context) error {
	switch {
	case !o.acceptDataLoss:
		return ui.Hint(ui.UsageError("a forced claim can lose writes: --accept-data-loss is required"),
			"no claim is needed while the survivor is running: the other member rejoins automatically")
	case o.json && !o.yes:
		return ui.UsageError("--json requires --yes, because it cannot prompt")
	case o.recordLost && o.dataDir == "":
		return ui.Hint(ui.UsageError("--record-lost needs the member's data"),
			"run it on that member's machine, with --data-dir")
	case o.wait < 0:
		return ui.UsageError("--wait is %v: it must not be negative", o.wait)
	}
	ctx := c.Context
	reg, rec, err := o.openRecord(ctx)
	isLost := err != nil && slices.Contains([]int{exitAbsent, exitEmpty, exitGarbage}, ui.CodeOf(err))
	switch {
	case isLost && !o.recordLost:
		return ui.Hint(err, recordLostHint)
	case !isLost && err != nil:
		return err
	}
	cs, err := o.plan(ctx, rec, c.App.ErrWriter)
	if err != nil {
		return claimError(err)
	}
	out := claimJSON{Member: arbiter.FormatID(cs.Member.ID), Name: cs.Member.Name,
		By: operator(), Already: cs.Ordered, End: cs.End.Index,
		Over: arbiter.FormatID(cs.Record.Survivor.ID), OverName: cs.Record.Survivor.Name}
	out.Reference, _, _ = cs.Reference()
	if out.CopyIndex = cs.Copy.End.Index; out.CopyIndex != 0 {
		out.CopyTime = cs.Copy.Time.UnixMilli()
	}
	if n, known := cs.GivenUp(); known {
		out.GivenUp = &n
	}
	progress := c.App.ErrWriter
	if !o.json {
		if err := cs.Show(c.App.Writer, time.Now()); err != nil {
			return err
		}
	}
	if cs.Remade {
		fmt.Fprintln(progress, force.Vouched)
	}
	order := cs.Record
	if !cs.Ordered {
		name := cmp.Or(cs.Member.Name, arbiter.FormatID(cs.Member.ID))
		out.Overridable, err = o.permit(c, reg, cs, name, "let it take over and discard newer writes")
		if err != nil {
			return err
		}
		if cs.Remade {
			if err := backUpRecord(c, rec.data); err != nil {
				return ui.Hint(err, "run the command in a writable directory, so the old record can be saved")
			}
		}
		callCtx, cancel := context.WithTimeout(ctx, o.timeout)
		defer cancel()
		cs.IgnoreNotes = o.overrideLiveSurvivor
		order, err = cs.Order(callCtx, reg, out.By)
		if err != nil {
			return claimError(err)
		}
	}
	out.Ordered = true
	out.Generation = order.Generation
	out.Clients = clientsToRestart
	err = o.await(ctx, reg, order, progress, &out)
	if out.Leads {
		err = o.confirmCopy(cs.Copy, &out)
	}
	if !out.Void {
		fmt.Fprintln(progress, clientsToRestart)
	}
	if o.json {
		return errors.Join(ui.PrintJSON(c.App.Writer, out), err)
	}
	return err
}

// plan inspects the members and the data directory, and finds the member to name.
func (o *claimOptions) plan(ctx context.Context, rec storedRecord,
	progress io.Writer) (cs force.Case, err error) {
	var local force.Local
	if o.dataDir != "" {
		local, err = force.ReadLocal(o.dataDir, agent.Identity)
		if err != nil {
			return cs, ui.Hint(ui.WithCode(err, exitMember),
				"pass etcd's data directory, which contains the member directory")
		}
	}
	dialer, urls, err := o.members.Resolve(ctx)
	if err != nil {
		return cs, err
	}
	if failover.IsRetired(rec.Record) {
		return cs, ui.Hint(ui.WithCode(errors.New(recordtext.Retired), exitMember),
			recordtext.RetiredRemedy+"; if that arbiter is lost too, see docs/tasks/force-claim.md")
	}
	remade := false
	if o.recordLost {
		rec.Record, remade, err = force.RecordFor(local, rec.data)
		if err != nil {
			return cs, err
		}
		// Only the other member's answer can show that it lives.
		urls = slices.Compact(slices.Sorted(slices.Values(slices.Concat(urls, local.Others))))
	}
	if why := failover.Suspended(rec.Record); why != failover.None {
		err := fmt.Errorf("the record is %s", why)
		return cs, ui.Hint(ui.WithCode(err, exitMember), why.Remedy())
	}
	cs, err = force.Plan(rec.Record, rec.version, etcdapi.Survey(ctx, dialer, urls), local, o.member)
	cs.Remade = remade
	switch isLocal := cs.Member.ID == local.Member; {
	case err != nil:
	case remade && !isLocal:
		err = fmt.Errorf("%s belongs to another member: %w", o.dataDir, force.ErrMember)
	case !remade && isLocal && local.NeedsRemake(rec.Record):
		err = errors.New("the member's data is bound to another record, or to a later state of it")
		err = ui.Hint(ui.WithCode(err, exitMember), recordLostHint)
	default:
		err = o.findCopy(ctx, &cs, local, progress)
	}
	return cs, err
}

// await waits until the member leads, and notes in out how far the order has come.
func (o *claimOptions) await(ctx context.Context, reg arbiter.Register,
	order arbiter.Record, progress io.Writer, out *claimJSON) error {
	fmt.Fprintf(progress, "ordered as generation %d\n", order.Generation)
	if o.wait == 0 {
		return nil
	}
	p, err := force.Await(ctx, reg, order, o.wait, o.timeout, func() {
		out.CarriedOut = true
		fmt.Fprintln(progress, "its agent has claimed, and is appending to the WAL")
	})
	generation := p.Record.Generation
	survivor := arbiter.FormatID(p.Record.Survivor.ID)
	switch {
	case err != nil:
		// Not wrapped: an interruption leaves the order pending too, and gets the same exit code.
		err := fmt.Errorf("ordered as generation %d, and not carried out yet: %v", order.Generation, err)
		return ui.Hint(ui.WithCode(err, exitPending),
			"the order stays in the record: see /health and the log of the member's agent, "+
				"which must use the same --arbiter; run this command again to keep waiting")
	case p.Another:
		err := fmt.Errorf("the record has changed: it is at generation %d and names %s",
			generation, survivor)
		return ui.Hint(ui.WithCode(err, exitConflict),
			"inspect it with `twok arbiter show` and `twok arbiter history`")
	case p.Void:
		out.Void = true
		err := fmt.Errorf("the pair became whole at generation %d, with both members: "+
			"the order is void, and no writes were discarded", generation)
		return ui.Hint(ui.WithCode(err, exitConflict),
			"nothing else is needed; inspect it with `twok arbiter show`")
	}
	out.CarriedOut = true
	out.Leads = true
	out.LeadsAs = survivor
	out.LeadsAtGen = generation
	fmt.Fprintf(progress, "%s leads, as generation %d; its own history begins at %s\n",
		survivor, generation, recordtext.Position(p.Record.Fork))
	return nil
}
