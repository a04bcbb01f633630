package main

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"twok/internal/daemon/setting"
	etcdprocess "twok/internal/etcd/process"
	"twok/internal/install"
	"twok/internal/install/restore"
	"twok/internal/pair/backup"
	"twok/internal/pair/force"
	"twok/internal/ui"
)

func restoreCommand() *cli.Command {
	o := &restoreOptions{wait: 5 * time.Minute}
	o.timeout = forceTimeout
	return newCommand(o, &cli.Command{
		Name:      "restore",
		Usage:     "bring the cluster back from a backup or a snapshot file; later writes are lost",
		ArgsUsage: "[SNAPSHOT | PAIR | FILE]",
		Description: `   twok restore
   twok restore --override-live-survivor 20270108T220100.000Z
   twok restore --backup s3://backups/etcd --backup-key-file backup.key
   twok restore --data-dir /tmp/test ./snapshot.db

Run this on one machine, if both members have lost their data or to roll the cluster back. Without
an argument, it restores the pair's newest snapshot and the copied log that continues it. SNAPSHOT
and PAIR are from "twok backup list": a snapshot gets the log only with --with-log, and a pair
stands for its newest backup. FILE is from "etcdctl snapshot save".

The command prepares the new data beside the old, shows what will be lost, and asks. Then it stops
etcd, sets the old data aside, and starts etcd. The revision is raised, and older revisions are
compacted, so every client that resumes a watch gets an error and lists again.

If an agent is installed for the data directory, or --arbiter is given, the restore is a forced
claim: the other member is stopped, sets its data aside, and rejoins by itself. This is refused
while a member has a leader, or if the record is updated within 90 s. A record that is lost is
recreated.

Otherwise no record is touched, and the result is a new cluster of one member. --join only opens
the backups on twok's arbiter server. See docs/tasks/restore.md.

Exit codes:
0      the data is restored
1      any other error
2      usage error
10-24  arbiter error; see "twok arbiter show --help"
40     the cluster may still be running
42     not confirmed
43     the data is restored, but the member does not serve yet`,
	})
}

type restoreOptions struct {
	forceOptions
	backups    backupOptions
	join       joinOptions
	target     restore.Target
	withLog    bool
	withoutLog bool
	wait       time.Duration

	// installed is for the backups and their keys, even if the data go elsewhere.
	installed    install.Member
	givenArbiter bool
}

func (o *restoreOptions) settings() setting.Set {
	return slices.Concat(o.backups.settings(), o.join.settings(), setting.Set{
		setting.Bool(&o.withLog, "with-log", "also apply the log that continues SNAPSHOT").Typed(),
		setting.Bool(&o.withoutLog, "without-log", "restore the newest snapshot without the log").
			Typed(),
		setting.Text(&o.target.DataDir, "data-dir", "etcd's data directory").
			Default("that of this machine's etcd"),
		setting.Text(&o.target.Name, "name", "the member's `NAME`").Typed().Default("etcd's --name"),
		setting.StrictList(&o.target.PeerURLs, "peer-url", "the member's peer `URL`s").Typed().
			Normalize(setting.EtcdURLs).Default("etcd's --initial-advertise-peer-urls"),
		setting.Text(&o.target.Unit, "etcd-unit", "etcd's systemd `UNIT`, if etcd is not running").
			Typed().Default("etcd.service"),
		arbiterSetting(&o.arbiter, recordUsage).Default("the installed agent's, or none"),
		configDirSetting(&o.configDir),
		setting.Bool(&o.overrideLiveSurvivor, "override-live-survivor",
			"roll back a cluster that is running, and do not watch the record").Typed(),
		setting.Bool(&o.yes, "yes", "do not prompt for confirmation").Typed(),
		setting.Duration(&o.wait, "wait", "how long to wait for the member to serve; 0: do not wait"),
		timeoutSetting(&o.timeout, "timeout for each request to the arbiter"),
		setting.Bool(&o.json, "json", "print one JSON object; requires --yes"),
	}, memberSettings(&o.members), setting.Set{o.settingsFileSetting()})
}

func (o *restoreOptions) complete(c *cli.Context, settings setting.Set) error {
	return o.completeWith(c, settings, func() install.Target {
		// In etcd's container the environment has the arbiter, which does not go with a test directory.
		isTyped := func(name string) bool { return settings.Named(name).Origin() == "--"+name }
		isAgents := func(variable string) bool {
			return os.Getenv(variable) != "" && etcdprocess.SamePath(o.target.DataDir, os.Getenv(variable))
		}
		o.givenArbiter = o.arbiter != "" && (isTyped("arbiter") || !isTyped("data-dir") ||
			isAgents(setting.Variable("data-dir")) || isAgents("ETCD_DATA_DIR"))
		t := o.forceOptions.target()
		t.ArbiterOptional = true
		t.AnyMembers = true
		return t
	})
}

// aim decides on the data directory, and says whether the restore concerns a record. The installed
// agent's record does not go with another directory, which is that of a test.
func (o *restoreOptions) aim() (hasRecord bool, err error) {
	o.installed, err = install.InstalledMember(o.settingsFile)
	if err != nil && (o.target.DataDir == "" || !errors.Is(err, os.ErrPermission)) {
		return false, fmt.Errorf("the installed agent's settings: %w", err)
	}
	o.target.DataDir = cmp.Or(o.target.DataDir, o.installed.DataDir, os.Getenv("ETCD_DATA_DIR"))
	isInstalled := o.installed.DataDir != "" &&
		etcdprocess.SamePath(o.target.DataDir, o.installed.DataDir)
	if isInstalled {
		o.target.Installed = o.installed
	}
	return o.givenArbiter || isInstalled && o.arbiter != "", nil
}

// source takes an argument for a file if it looks like a path, or if there is such a file.
func (o *restoreOptions) source(c *cli.Context) (s restore.Source, err error) {
	name := c.Args().First()
	_, statErr := os.Stat(name)
	hasStore := o.backups.url != "" || o.join.source(c) != nil
	isPath := strings.Contains(name, "/") || name != "" && !hasStore && !backup.IsID(name)
	if statErr == nil || isPath {
		if o.withLog {
			return s, ui.UsageError("--with-log is for a backup, and %s is a file", name)
		}
		s.File = name
		return s, nil
	}
	if err := o.backups.useJoinToken(c, o.join); err != nil {
		return s, err
	}
	s.Name = name
	s.WithLog = o.withLog || !o.withoutLog && !backup.IsID(name)
	s.Repository, err = o.backups.open(o.arbiter, cmp.Or(o.installed.DataDir, o.target.DataDir))
	return s, err
}

func (o *restoreOptions) options(c *cli.Context) (restore.Options, error) {
	hasRecord, err := o.aim()
	if err != nil {
		return restore.Options{}, err
	}
	options := restore.Options{Target: o.target, Members: o.members, Timeout: o.timeout,
		OverrideLive: o.overrideLiveSurvivor, By: operator(), Wait: o.wait, Log: c.App.ErrWriter}
	if o.backups.keyFile != "" {
		options.Keys, err = backup.ReadKeys(o.backups.keyFile)
		if err != nil {
			return options, ui.UsageError("--backup-key-file: %w", err)
		}
	}
	options.Source, err = o.source(c)
	if err != nil || !hasRecord {
		return options, err
	}
	reg, rec, err := o.openRecord(c.Context)
	if err != nil && !slices.Contains([]int{exitAbsent, exitEmpty}, ui.CodeOf(err)) {
		return options, err
	}
	options.Register = reg
	options.Record = rec.Record
	options.Version = rec.version
	return options, nil
}

func (o *restoreOptions) run(c *cli.Context) (err error) {
	switch {
	case c.NArg() > 1:
		return ui.UsageError("name at most one snapshot, pair or file")
	case o.json && !o.yes:
		return ui.UsageError("--json requires --yes, because it cannot prompt")
	case o.withLog && o.withoutLog:
		return ui.UsageError("--with-log and --without-log are mutually exclusive")
	case o.wait < 0:
		return ui.UsageError("--wait is %v: it must not be negative", o.wait)
	}
	options, err := o.options(c)
	if err != nil {
		return err
	}
	r, err := restore.Prepare(c.Context, options)
	if err != nil {
		return restoreError(err)
	}
	defer func() { err = errors.Join(err, r.Close()) }()
	if !o.json {
		if err := r.Plan.Show(c.App.Writer, time.Now()); err != nil {
			return err
		}
	}
	if r.Plan.RecordLost {
		fmt.Fprintln(c.App.ErrWriter, force.Vouched)
	}
	if err := o.confirm(c, "restore", "replace the data, and discard newer writes"); err != nil {
		return err
	}
	result, err := r.Apply(c.Context)
	if err != nil && !errors.Is(err, restore.ErrPending) {
		return restoreError(err)
	}
	return errors.Join(restoreError(err), o.print(c, result))
}

func (o *restoreOptions) print(c *cli.Context, r restore.Result) error {
	if o.json {
		return ui.PrintJSON(c.App.Writer, r)
	}
	state := "The data is restored."
	if r.Serves {
		state = "The data is restored, and " + ui.Printable(r.Name) + " accepts writes."
	}
	_, err := fmt.Fprintln(c.App.Writer, strings.Join(append([]string{state}, r.Next...), "\n"))
	return err
}

func restoreError(err error) error {
	switch {
	case errors.Is(err, force.ErrAlive):
		return ui.Hint(ui.WithCode(fmt.Errorf("nothing was changed: %w", err), exitAlive),
			"to roll the running cluster back, pass --override-live-survivor; for a test, pass another "+
				"--data-dir and no --arbiter")
	case errors.Is(err, restore.ErrPending):
		return ui.Hint(ui.WithCode(err, exitPending), "do not restore again: start etcd and its agent "+
			"if they are down, and see `twok status` and their logs")
	case errors.Is(err, backup.ErrDamaged):
		return ui.Hint(err, "name an older snapshot from `twok backup list`, or pass --without-log if "+
			"only the log is damaged")
	case errors.Is(err, restore.ErrOrder):
		return claimError(err)
	}
	return backupError(err)
}
