package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/urfave/cli/v2"

	"twok/arbiter"
	"twok/internal/daemon/setting"
	"twok/internal/install/restore"
	"twok/internal/pair/backup"
	"twok/internal/pair/force"
	"twok/internal/pair/recordtext"
	"twok/internal/pair/statefile"
	"twok/internal/ui"
)

func backupVerifyCommand() *cli.Command {
	return newCommand(&backupVerifyOptions{}, &cli.Command{
		Name:      "verify",
		Usage:     "restore a backup into a temporary file, and check it",
		ArgsUsage: "[SNAPSHOT | PAIR]",
		Description: `   twok backup verify
   twok backup verify --backup s3://backups/etcd --backup-key-file backup.key

Decrypts the newest snapshot, or the named one, and compares its hash. Unless a snapshot is named,
it applies the log that continues it. Then it checks the pages of the database, and prints its
revision and number of keys. The temporary file is as large as the database. It has no name, so
nothing is left of it.

Exit codes:
0   the backup can be restored
1   it cannot, or any other error
2   usage error`,
	})
}

type backupVerifyOptions struct {
	storeOptions
	tempDir string
}

func (o *backupVerifyOptions) settings() setting.Set {
	return append(o.storeSettings("print one JSON object {snapshot, pair, log_segments, time, "+
		"revision, warning, keys, bytes}"),
		setting.Text(&o.tempDir, "temp-dir", "`DIR` for the temporary file").
			Default("$TMPDIR, or /var/tmp"))
}

func (o *backupVerifyOptions) run(c *cli.Context) error {
	if c.NArg() > 1 {
		return ui.UsageError("name at most one snapshot or pair")
	}
	repo, err := o.open(c)
	if err != nil {
		return err
	}
	name := c.Args().First()
	from := restore.Source{Repository: repo, Name: name, WithLog: !backup.IsID(name)}
	// /tmp is often in memory.
	dir := cmp.Or(o.tempDir, os.Getenv("TMPDIR"), "/var/tmp")
	v, err := restore.Verify(c.Context, from, o.ownRecord(c.Context), dir)
	if err != nil {
		return backupError(err)
	}
	if o.json {
		return ui.PrintJSON(c.App.Writer, v)
	}
	if v.Warning != "" {
		fmt.Fprintln(c.App.ErrWriter, "twok: warning:", v.Warning)
	}
	_, err = fmt.Fprintf(c.App.Writer, "verified %s, saved %s: revision %d, %d keys, %s\n",
		v.Describe(), recordtext.Age(v.Time.UnixMilli(), time.Now()), v.Revision, v.Keys,
		humanize.Bytes(uint64(v.Bytes)))
	return err
}

// ownRecord is the arbiter's, or else has the ID that this member's agent has read last. Without
// either, the store must have only one pair.
func (o *storeOptions) ownRecord(ctx context.Context) arbiter.Record {
	if o.arbiter != "" {
		o.timeout = forceTimeout
		if _, stored, err := o.openRecord(ctx); err == nil {
			return stored.Record
		}
	}
	if o.dataDir == "" {
		return arbiter.Record{}
	}
	state, _ := statefile.Copy(o.dataDir)
	return arbiter.Record{ID: force.Local{Seen: state.GenerationsSeen()}.RecordID()}
}
