package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/urfave/cli/v2"

	"twok/internal/daemon/setting"
	"twok/internal/install"
	"twok/internal/pair/backup"
	"twok/internal/pair/backup/keeper"
	"twok/internal/pair/control"
	"twok/internal/pair/stores"
	"twok/internal/ui"
)

func backupCommand() *cli.Command {
	return &cli.Command{
		Name:  "backup",
		Usage: "save, list and verify the pair's backups, and show their key",
		Description: `With --backup URL, the agents save encrypted snapshots on a schedule, and a member
that is alone also copies its log there. On a member, these commands use the installed agent's
settings. "twok restore" restores a backup. See docs/backup.md.

` + stores.BackupEnvironment,
		Subcommands: []*cli.Command{backupNowCommand(), backupListCommand(), backupVerifyCommand(),
			backupKeyCommand(), backupDeleteCommand()},
	}
}

func backupURLSetting(p *string) *setting.Setting {
	return setting.Text(p, "backup", "`URL` of the place for backups: "+stores.BackupURLs)
}

// agentBackupSettings are the agent's.
func agentBackupSettings(s *keeper.Settings) setting.Set {
	return setting.Set{
		backupURLSetting(&s.URL).Default("none").Removable(),
		setting.Duration(&s.Interval, "backup-interval", "interval between snapshots").Positive(),
		setting.Int(&s.Keep, "backup-keep", "`NUMBER` of snapshots to keep"),
		rateSetting(&s.Rate, "backup-rate"),
	}
}

func rateSetting(p *uint64, name string) *setting.Setting {
	parse := func(text string) (uint64, error) {
		rate, err := humanize.ParseBytes(text)
		if err != nil || rate != 0 && rate < 100_000 {
			return 0, errors.New("use a size of at least 100kB, such as 5MB, or 0")
		}
		return rate, nil
	}
	format := func(rate uint64) string {
		number, prefix := humanize.ComputeSI(float64(rate))
		return humanize.Ftoa(number) + prefix + "B"
	}
	return setting.Parsed(p, name,
		"upload at most this `SIZE` each second: 100kB or more, or 0 for no limit", parse,
		format).Default(format(*p))
}

// backupOptions lead to a pair's backups and their keys.
type backupOptions struct {
	url     string
	keyFile string
}

func (o *backupOptions) settings() setting.Set {
	return setting.Set{
		backupURLSetting(&o.url),
		setting.Text(&o.keyFile, "backup-key-file", "`FILE` with the output of twok backup key").
			Default("the keys in the data directory"),
	}
}

// useJoinToken gives a machine without an agent the URL and the credentials of twok's server.
func (o *backupOptions) useJoinToken(c *cli.Context, join joinOptions) error {
	read := join.source(c)
	if read == nil {
		return nil
	}
	text, err := read(c.Context)
	if err == nil {
		o.url, err = install.UseJoinToken(c.Context, text, o.url)
	}
	return err
}

// open sends nothing. dataDir may be empty.
func (o *backupOptions) open(arbiterURL, dataDir string) (repo backup.Repository, err error) {
	if o.url == "" {
		return repo, ui.Hint(ui.UsageError("no place for backups is set"),
			"pass --backup URL; `twok service install agent --backup URL` turns backups on")
	}
	repo.Store, err = stores.OpenBackup(o.url, arbiterURL)
	if err != nil {
		return repo, err
	}
	if o.keyFile != "" {
		repo.Keys, err = backup.ReadKeys(o.keyFile)
		if err != nil {
			return repo, ui.UsageError("--backup-key-file: %w", err)
		}
	}
	if dataDir == "" {
		return repo, nil
	}
	stored, err := backup.StoredKeys(dataDir)
	repo.Keys = repo.Keys.With(stored...)
	if o.keyFile != "" { // the directory may be what is damaged
		return repo, nil
	}
	return repo, err
}

// backupError adds the remedy.
func backupError(err error) error {
	switch {
	case errors.Is(err, backup.ErrNoKey):
		return ui.Hint(err, "pass --backup-key-file with an output of `twok backup key` that has this "+
			"key's ID; `twok backup list` shows which snapshots the keys at hand open")
	case errors.Is(err, backup.ErrDamaged):
		return ui.Hint(err, "`twok backup list` shows the other backups")
	}
	return err
}

// localOptions are for a command that works on the data directory of this machine's member.
type localOptions struct {
	memberOptions
	dataDir string
}

func (o *localOptions) dataDirSetting() *setting.Setting {
	return setting.Text(&o.dataDir, "data-dir", "etcd's data directory").
		Default("the installed agent's, or $ETCD_DATA_DIR")
}

func (o *localOptions) localSettings(jsonUsage string) setting.Set {
	return setting.Set{setting.Bool(&o.json, "json", jsonUsage), configDirSetting(&o.configDir),
		o.settingsFileSetting()}
}

func (o *localOptions) complete(c *cli.Context, settings setting.Set) error {
	err := o.completeWith(c, settings, func() install.Target {
		t := install.Target{SettingsFile: o.settingsFile, Arbiter: o.arbiter, ArbiterOptional: true,
			WantsKeys: true}
		if o.members.DefaultToLocal {
			t.Members = &o.members
		}
		return t
	})
	if dir := os.Getenv("ETCD_DATA_DIR"); err == nil && dir != "" { // in etcd's container
		return settings.Named("data-dir").Offer("ETCD_DATA_DIR", dir)
	}
	return err
}

func backupNowCommand() *cli.Command {
	return newCommand(&backupNowOptions{}, &cli.Command{
		Name:  "now",
		Usage: "save a snapshot now",
		Description: `   twok backup now

Has this machine's agent save a snapshot, and returns when it is stored. Either member of a pair
can do that, or the survivor. The snapshot counts towards --backup-keep like any other. It is given
up if the pair's state changes meanwhile, for example by a takeover.

Exit codes:
0   the snapshot is stored
1   any other error
2   usage error`,
	})
}

type backupNowOptions struct {
	localOptions
	rate uint64
}

func (o *backupNowOptions) settings() setting.Set {
	return append(setting.Set{o.dataDirSetting().Required(), rateSetting(&o.rate, "rate").Typed()},
		o.localSettings("print the snapshot as twok backup list does")...)
}

func (o *backupNowOptions) run(c *cli.Context) error {
	begin := time.Now()
	ctx, stop := context.WithCancel(c.Context)
	defer stop()
	notice := time.AfterFunc(2*time.Second, func() {
		fmt.Fprintln(c.App.ErrWriter, "the agent is saving the snapshot")
	})
	saved, err := control.Backup(ctx, o.dataDir, control.BackupRequest{Rate: o.rate})
	notice.Stop()
	switch {
	case errors.Is(err, control.ErrNoAgent):
		return ui.Hint(err, "start the agent, and run this command on its machine or in its container")
	case saved.Folder == "":
		return err
	case o.json:
		return errors.Join(err, ui.PrintJSON(c.App.Writer, snapshotOf(saved, "ok")))
	}
	fmt.Fprintf(c.App.Writer, "saved the snapshot %s, of revision %d: %s in %v\n", saved.ID(),
		saved.Revision, humanize.Bytes(uint64(saved.Size)), time.Since(begin).Round(time.Millisecond))
	return err
}
