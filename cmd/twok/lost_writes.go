package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/urfave/cli/v2"
	clientv3 "go.etcd.io/etcd/client/v3"

	"twok/internal/daemon/setting"
	etcdapi "twok/internal/etcd/api"
	"twok/internal/install"
	"twok/internal/pair/bump"
	"twok/internal/pair/lossnote"
	"twok/internal/pair/lostwrites"
	"twok/internal/pair/member"
	"twok/internal/redact"
	"twok/internal/ui"
	"twok/walsurgery"
)

// Exit codes of twok lost-writes beyond 0, 1, 2, those of twok wal inspect and of the arbiter's
// answers.
const (
	exitForkUnknown = 32
	exitDirInUse    = 33
	exitNotCompared = 34
)

func lostWritesCommand() *cli.Command {
	o := &lostWritesOptions{}
	o.timeout = 5 * time.Minute
	return newCommand(o, &cli.Command{
		Name:  "lost-writes",
		Usage: "list the writes that a forced claim discarded, from the set-aside directory",
		Description: `After a forced claim, the overridden survivor's entire member directory is set aside
as member.set-aside-…. This command lists the writes in it that the other history lacks: keys,
revisions and leases. It changes nothing in the directory or at the endpoints. If the log contains
writes that are not in the database yet, the command works on a copy of the database in $TMPDIR,
and deletes the copy on exit. See docs/tasks/lost-writes.md.

Values may be secrets, so only --show-values and --script print them. If that output goes to a
file, the command sets the file's mode to 0600. The script replays a transaction whole or not at
all, and leaves out keys that have a lease, such as locks.

A directory is also set aside if the store loses a claim. The agent then reports that writes may
be lost until you run this command with --acknowledge.

One of these flags determines where the histories forked:
  --arbiter URL       the history in the record
  --fork INDEX/TERM   the fork of the overriding claim, as shown by "twok arbiter history"
  --against DIR       the other member's data directory; its etcd must be stopped
If the evidence leaves a range, the writes in it are marked "perhaps before the fork", and the
script comments them out.

With --endpoints, each key is compared with its current value on the survivor, and marked as:
  lost        not written since the fork; replaying the write restores it
  same        the survivor has the same value
  superseded  written on the survivor since the fork

Exit codes:
0      the writes were listed, or none were lost
1      any other error
2      usage error
10-24  arbiter error; see "twok arbiter show --help"
30     no member directory or WAL was found
31     damaged database or WAL
32     the fork cannot be determined, or the directory was not overridden
33     etcd is running on the directory
34     the endpoints could not be read`,
	})
}

type lostWritesOptions struct {
	memberOptions
	dataDir       string
	fork, against string
	script        bool
	acknowledge   bool
	showValues    bool
	replay        lostwrites.Replay
}

func (o *lostWritesOptions) settings() setting.Set {
	return slices.Concat(setting.Set{
		setting.Text(&o.dataDir, "data-dir", "the `DIR` that was set aside, or a data directory").
			Required(),
		arbiterSetting(&o.arbiter, "the arbiter's `URL`"),
		setting.Text(&o.fork, "fork", "`INDEX/TERM` of the other history's first diverging entry"),
		setting.Text(&o.against, "against", "the other member's data `DIR`"),
		endpointsSetting(&o.members, "client `URL`s of the survivor; may be repeated"),
	}, credentialSettings(&o.members), setting.Set{
		timeoutSetting(&o.timeout, "give up after this `TIME`"),
		setting.Bool(&o.json, "json", "print one JSON object"),
		setting.Bool(&o.script, "script",
			"print a script of etcdctl transactions that restores the keys, to review and run"),
		setting.Bool(&o.replay.Conflicts, "overwrite-conflicts",
			"let the script also write superseded keys and, if the lowest fork is known, keys that may "+
				"predate the fork"),
		setting.Bool(&o.replay.Leased, "replay-leased",
			"let the script also write and delete keys that have a lease").Typed(),
		setting.Bool(&o.showValues, "show-values", "print the values, which may be secrets").Typed(),
		setting.Bool(&o.acknowledge, "acknowledge",
			"clear the agent's report that writes may be lost, instead of listing them").Typed(),
		o.settingsFileSetting(),
	})
}

func (o *lostWritesOptions) complete(c *cli.Context, settings setting.Set) error {
	if o.fork+o.against != "" || o.acknowledge {
		return nil // no arbiter is asked then, and the directory may be of any pair
	}
	return o.completeWith(c, settings, func() install.Target {
		t := o.target()
		t.AnyMembers = true
		return t
	})
}

func (o *lostWritesOptions) run(c *cli.Context) error {
	if o.json && o.script {
		return ui.UsageError("--json and --script are mutually exclusive")
	}
	if o.replay != (lostwrites.Replay{}) && !o.script {
		return ui.UsageError("--overwrite-conflicts and --replay-leased require --script")
	}
	if o.acknowledge {
		return o.endReport(c)
	}
	if err := o.guardValues(c.App.Writer); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(c.Context, o.timeout)
	defer cancel()
	sources, err := o.forkSources(ctx)
	if err != nil {
		return err
	}
	l, err := lostwrites.Open(o.dataDir, os.TempDir(), sources)
	if err != nil {
		return lostWritesError(err)
	}
	defer l.Close()
	l.ShowValues = o.showValues
	if len(o.members.URLs) > 0 {
		if err := o.compare(ctx, l); err != nil {
			return err
		}
	}
	switch {
	case o.json:
		return l.WriteJSON(c.App.Writer)
	case o.script:
		return l.Script(c.App.Writer, o.replay)
	}
	return l.WriteTable(c.App.Writer)
}

// guardValues keeps an output that has values from other people. The shell has created the file.
func (o *lostWritesOptions) guardValues(out io.Writer) error {
	file, isFile := out.(*os.File)
	if !isFile || !o.script && !o.showValues {
		return nil
	}
	if ui.IsTerminal(file) && !o.showValues {
		return ui.Hint(ui.UsageError("the script contains values, which may be secrets"),
			"append `> replay.sh`, or pass --show-values")
	}
	return makePrivate(file)
}

func (o *lostWritesOptions) endReport(c *cli.Context) error {
	if o.script {
		return ui.UsageError("--acknowledge and --script are mutually exclusive")
	}
	ended, err := lossnote.Acknowledge(o.dataDir)
	switch {
	case err != nil:
		return ui.Hint(err, "run it as root on the member, with the --data-dir that twok status shows")
	case o.json:
		return ui.PrintJSON(c.App.Writer, map[string]int{"acknowledged": len(ended)})
	case len(ended) == 0:
		_, err = fmt.Fprintln(c.App.Writer, "no report of lost writes is open for", o.dataDir)
	default:
		_, err = fmt.Fprintln(c.App.Writer, "acknowledged; the data is kept until you delete it")
	}
	return err
}

// forkSources returns the source of the fork that the command line names. TWOK_ARBITER is used only
// if the command line names none.
func (o *lostWritesOptions) forkSources(ctx context.Context) (lostwrites.Sources, error) {
	var s lostwrites.Sources
	switch {
	case o.fork != "" && o.against != "":
		return s, ui.UsageError("--fork and --against are mutually exclusive")
	case o.fork != "":
		p, err := parsePosition(o.fork)
		s.At = &p
		return s, err
	case o.against != "":
		s.Against = o.against
		return s, nil
	case o.arbiter == "":
		return s, ui.Hint(ui.UsageError("twok lost-writes needs --arbiter, --fork or --against"),
			"one of them must determine where the histories forked; see `twok lost-writes --help`")
	}
	reg, err := arbiterRegister(o.arbiter)
	if err != nil {
		return s, err
	}
	rec, err := readRecord(ctx, reg)
	if err != nil {
		return s, err
	}
	s.Record = &rec.Record
	return s, nil
}

func parsePosition(text string) (walsurgery.Position, error) {
	index, term, ok := strings.Cut(strings.ReplaceAll(text, "@", "/"), "/")
	i, err1 := strconv.ParseUint(index, 10, 64)
	t, err2 := strconv.ParseUint(term, 10, 64)
	if !ok || err1 != nil || err2 != nil || i == 0 || t == 0 {
		return walsurgery.Position{}, ui.Hint(ui.UsageError("--fork %q is not INDEX/TERM", text),
			"take it from the FORK column of `twok arbiter history`")
	}
	return walsurgery.Position{Index: i, Term: t}, nil
}

// compare reads each key's present value from the survivor. ctx has the deadline of --timeout.
func (o *lostWritesOptions) compare(ctx context.Context, l *lostwrites.Listing) error {
	dialer, urls, err := o.members.Resolve(ctx)
	if err != nil {
		return err
	}
	err = compareAt(ctx, dialer, urls, l)
	switch {
	case errors.Is(err, lostwrites.ErrOtherCluster):
		return ui.Hint(ui.WithCode(err, exitNotCompared),
			"pass the --endpoints of the pair that this directory belonged to")
	case err != nil:
		return ui.Hint(ui.WithCode(err, exitNotCompared),
			"check --endpoints, certificates and user, and that the cluster has a leader; "+
				"without --endpoints the writes are listed, but not compared")
	}
	return nil
}

// compareAt first asks who responds, because --timeout is meant for a long comparison.
func compareAt(ctx context.Context, d *etcdapi.Dialer, urls []string, l *lostwrites.Listing) error {
	var causes []error
	for _, a := range etcdapi.Survey(ctx, d, urls) {
		cause := a.Err
		// Early releases of etcd 3.6 show their status only to root, and reading needs less.
		if cause == nil || etcdapi.Denied(cause) {
			survivor, err := d.Client(a.URL)
			if err != nil {
				return err
			}
			defer survivor.Close()
			// A comparison that has failed cannot be repeated, so one read comes first.
			_, cause = survivor.Get(clientv3.WithRequireLeader(ctx), bump.Key, clientv3.WithCountOnly())
			if cause == nil || etcdapi.Denied(cause) {
				return l.Compare(ctx, survivor)
			}
		}
		causes = append(causes, fmt.Errorf("%s: %w", redact.URLs(a.URL), cause))
	}
	return errors.Join(causes...)
}

func lostWritesError(err error) error {
	switch {
	case errors.Is(err, walsurgery.ErrNoSpace):
		return ui.Hint(err, "set TMPDIR to a directory with more free space")
	case errors.Is(err, lostwrites.ErrNoMember), errors.Is(err, walsurgery.ErrNoWAL):
		return ui.Hint(ui.WithCode(err, exitNoWAL),
			"pass the member.set-aside-… directory next to etcd's member directory")
	case errors.Is(err, lostwrites.ErrNoDatabase), errors.Is(err, member.ErrDatabase),
		errors.Is(err, member.ErrInconsistent):
		return ui.Hint(ui.WithCode(err, exitDamaged),
			"keep the directory as it is; `twok wal inspect` "+
				"shows what its WAL holds")
	case errors.Is(err, walsurgery.ErrCorrupt), errors.Is(err, walsurgery.ErrUnexpectedFormat):
		return ui.Hint(ui.WithCode(err, exitDamaged),
			"keep the directory as it is; its database may be intact: "+
				"`etcdutl snapshot restore --skip-hash-check` on a copy of snap/db shows the keys")
	case errors.Is(err, lostwrites.ErrSameHistory):
		return ui.Hint(ui.WithCode(err, exitForkUnknown),
			"compare with `twok arbiter history`: is this "+
				"the directory of the overridden member? If so, use --against the other side's directory")
	case errors.Is(err, lostwrites.ErrForkUnknown), errors.Is(err, lostwrites.ErrOtherCluster):
		return ui.Hint(ui.WithCode(err, exitForkUnknown),
			"try another source: --arbiter, --fork from `twok arbiter history`, "+
				"or --against the other side's directory; for a restored snapshot, "+
				"see docs/tasks/lost-writes.md")
	case errors.Is(err, lostwrites.ErrInUse):
		return ui.Hint(ui.WithCode(err, exitDirInUse),
			"pass the directory that was set aside")
	}
	return err
}
