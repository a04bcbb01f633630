package main

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"text/tabwriter"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/dustin/go-humanize/english"
	"github.com/urfave/cli/v2"

	"twok/internal/daemon/setting"
	"twok/internal/pair/backup"
	"twok/internal/pair/backup/logcopy"
	"twok/internal/pair/recordtext"
	"twok/internal/redact"
	"twok/internal/ui"
)

// storeOptions are for a command that works on the store of backups.
type storeOptions struct {
	localOptions
	backups backupOptions
	join    joinOptions
}

func (o *storeOptions) storeSettings(jsonUsage string) setting.Set {
	return slices.Concat(o.backups.settings(), o.join.settings(), setting.Set{
		arbiterSetting(&o.arbiter, "the arbiter's `URL`, whose credentials also open backups in the "+
			"same store"),
		o.dataDirSetting(),
	}, o.localSettings(jsonUsage))
}

func (o *storeOptions) open(c *cli.Context) (backup.Repository, error) {
	if err := o.backups.useJoinToken(c, o.join); err != nil {
		return backup.Repository{}, err
	}
	return o.backups.open(o.arbiter, o.dataDir)
}

// list returns the objects of all pairs.
func (o *storeOptions) list(c *cli.Context) (backup.Repository, []backup.Item, error) {
	repo, err := o.open(c)
	if err != nil {
		return repo, nil, err
	}
	items, err := repo.List(c.Context, backup.Snapshots, backup.Log)
	return repo, items, err
}

func backupListCommand() *cli.Command {
	return newCommand(&backupListOptions{}, &cli.Command{
		Name:  "list",
		Usage: "list the snapshots, and how far the copy of the log goes",
		Description: `   twok backup list
   twok backup list --backup s3://backups/etcd --backup-key-file backup.key

Lists the snapshots, the newest last. PAIR tells apart the pairs that use one place, such as a clone
or a pair that has got a new record. STATE is what the listing shows: ok, truncated, or no-key if
the key is not at hand. "twok backup verify" also reads the content.

Exit codes:
0   the backups were listed
1   any other error
2   usage error`,
	})
}

type backupListOptions struct{ storeOptions }

func (o *backupListOptions) settings() setting.Set {
	return o.storeSettings("print one JSON object {snapshots: [{id, time, pair, generation, " +
		"revision, bytes, key, state, object}], logs: [{pair, id, time, revision, segments, bytes, " +
		"continues}]}")
}

// listedSnapshot and listedLog are what --json prints.
type listedSnapshot struct {
	ID         string    `json:"id"`
	Time       time.Time `json:"time"`
	Pair       string    `json:"pair"`
	Generation uint64    `json:"generation"`
	Revision   int64     `json:"revision"`
	Bytes      int64     `json:"bytes"`
	Key        string    `json:"key"`
	State      string    `json:"state"`
	Object     string    `json:"object"`
}

type listedLog struct {
	Pair string `json:"pair"`
	// ID, Time and Revision are those of the last segment with a checkpoint.
	ID       string    `json:"id"`
	Time     time.Time `json:"time"`
	Revision int64     `json:"revision"`
	Segments int       `json:"segments"`
	Bytes    int64     `json:"bytes"`
	// Continues is the newest snapshot, if the log goes on from there.
	Continues string `json:"continues"`
}

type backupListing struct {
	Snapshots []listedSnapshot `json:"snapshots"`
	Logs      []listedLog      `json:"logs"`
}

func snapshotOf(it backup.Item, state string) listedSnapshot {
	return listedSnapshot{ID: it.ID(), Time: it.Time.UTC(), Pair: it.Pair, Generation: it.Generation,
		Revision: it.Revision, Bytes: it.Stored, Key: it.KeyID, State: state, Object: it.Name()}
}

func listingOf(repo backup.Repository, items []backup.Item) backupListing {
	l := backupListing{Snapshots: []listedSnapshot{}, Logs: []listedLog{}}
	var pairs []string
	for _, it := range items {
		pairs = append(pairs, it.Pair)
	}
	for _, pair := range slices.Compact(slices.Sorted(slices.Values(pairs))) {
		log := listedLog{Pair: pair}
		own := backup.OfPair(items, pair)
		for _, it := range own {
			if it.Folder == backup.Snapshots {
				l.Snapshots = append(l.Snapshots, snapshotOf(it, stateOf(repo, it)))
				continue
			}
			log.Segments++
			log.Bytes += it.Stored
			if it.Revision != 0 {
				log.ID, log.Time, log.Revision = it.ID(), it.Time, it.Revision
			}
		}
		if whole := backup.WholeSnapshots(own); len(whole) > 0 {
			if plan := logcopy.ForSnapshot(own, whole[len(whole)-1]); len(plan.Segments) > 0 {
				log.Continues = plan.Snapshot.ID()
			}
		}
		if log.Segments > 0 {
			l.Logs = append(l.Logs, log)
		}
	}
	return l
}

func stateOf(repo backup.Repository, it backup.Item) string {
	switch {
	case !it.IsWhole():
		return "truncated"
	case errors.Is(repo.Check(it), backup.ErrNoKey):
		return "no-key"
	}
	return "ok"
}

func (o *backupListOptions) run(c *cli.Context) error {
	repo, items, err := o.list(c)
	if err != nil {
		return err
	}
	if o.json {
		return ui.PrintJSON(c.App.Writer, listingOf(repo, items))
	}
	if len(items) == 0 {
		fmt.Fprintf(c.App.ErrWriter, "%s has no backups; compare it with the agents' --backup\n",
			ui.Printable(redact.URLs(o.backups.url)))
	}
	return listingOf(repo, items).print(c.App.Writer, time.Now())
}

func (l backupListing) print(out io.Writer, now time.Time) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	if len(l.Snapshots) == 0 {
		fmt.Fprintln(w, "there is no snapshot")
	} else {
		fmt.Fprintln(w, "SNAPSHOT\tTAKEN\tREVISION\tSIZE\tPAIR\tKEY\tSTATE")
	}
	for _, s := range l.Snapshots {
		fmt.Fprintf(w, "%s\t%s\t%d\t%s\t%s\t%s\t%s\n", s.ID, recordtext.Age(s.Time.UnixMilli(), now),
			s.Revision, humanize.Bytes(uint64(s.Bytes)), ui.Printable(s.Pair), ui.Printable(s.Key), s.State)
	}
	for _, log := range l.Logs {
		fmt.Fprintf(w, "\nthe log of pair %s: %d segments, %s", ui.Printable(log.Pair), log.Segments,
			humanize.Bytes(uint64(log.Bytes)))
		if log.ID != "" {
			fmt.Fprintf(w, ", up to revision %d, written %s", log.Revision,
				recordtext.Age(log.Time.UnixMilli(), now))
		}
		if log.Continues != "" {
			fmt.Fprintf(w, "; it continues %s", log.Continues)
		}
		fmt.Fprintln(w)
	}
	return w.Flush()
}

func backupDeleteCommand() *cli.Command {
	return newCommand(&backupDeleteOptions{}, &cli.Command{
		Name:      "delete",
		Usage:     "delete a damaged backup, or all backups of a former pair",
		ArgsUsage: "SNAPSHOT | log/SEGMENT | PAIR",
		Description: `   twok backup delete 20270108T220100.000Z
   twok backup delete 3fa9c02be87104

The agents delete their own old backups, and no others. This command deletes one snapshot, or
everything of a pair that "twok backup list" shows. With a segment of the log, as an error names it,
the command deletes that segment and all later ones, so that a forced claim can use the rest.

Exit codes:
0   they were deleted
1   there is no such backup, or any other error
2   usage error
42  not confirmed`,
	})
}

type backupDeleteOptions struct {
	storeOptions
	yes bool
}

func (o *backupDeleteOptions) settings() setting.Set {
	return append(o.storeSettings("print one JSON object {deleted}, with the objects' names"),
		setting.Bool(&o.yes, "yes", "do not prompt for confirmation").Typed())
}

func (o *backupDeleteOptions) run(c *cli.Context) error {
	if c.NArg() != 1 {
		return ui.UsageError("name one snapshot, segment or pair")
	}
	repo, items, err := o.list(c)
	if err != nil {
		return err
	}
	doomed := backup.Named(items, c.Args().First())
	if len(doomed) == 0 {
		return ui.Hint(fmt.Errorf("there is no backup %q", c.Args().First()), "see `twok backup list`")
	}
	if own := o.ownRecord(c.Context); own.CreatedAt != 0 && backup.PairOf(own) == c.Args().First() {
		return ui.Hint(errors.New("these are all backups of the pair that uses this record"),
			"lower --backup-keep, or delete single snapshots")
	}
	if !o.yes {
		action := fmt.Sprintf("delete %s of pair %s for good", english.Plural(len(doomed), "object", ""),
			ui.Printable(doomed[0].Pair))
		if err := ui.Confirm(c.Context, c.App.Reader, c.App.ErrWriter, "delete", action); err != nil {
			return ui.Hint(ui.WithCode(err, exitDeclined), "type the word, or pass --yes")
		}
	}
	if err := repo.Delete(c.Context, doomed); err != nil {
		return err
	}
	if !o.json {
		_, err = fmt.Fprintf(c.App.Writer, "deleted %s\n", english.Plural(len(doomed), "object", ""))
		return err
	}
	var names []string
	for _, it := range doomed {
		names = append(names, it.Name())
	}
	return ui.PrintJSON(c.App.Writer, map[string][]string{"deleted": names})
}
