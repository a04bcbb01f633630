package install

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"twok/internal/daemon/check"
	"twok/internal/daemon/setting"
	"twok/internal/pair/agent"
	"twok/internal/pair/agentreport"
	"twok/internal/pair/backup/keeper"
	"twok/internal/pair/stores"
	"twok/internal/ui"
)

// This file decides whether an agent makes backups, and where.

// backupFacts are what that depends on in a new installation without --backup.
type backupFacts struct {
	arbiter string
	stored  string              // what a removed agent had
	joins   bool                // the arbiter is twok's own server, by a join token
	other   *agentreport.Report // of the other member's agent; nil: none is seen
	// mayBeOld says that the pair may have had agents before, whose choice is not known.
	mayBeOld bool
}

// choose starts to export data only for a new pair. why is for a user who may expect backups.
func (f backupFacts) choose() (url, why string) {
	switch {
	case f.other != nil && f.other.Backup != nil && f.other.Backup.AtArbiter:
		return f.arbiter, "" // which may have another address from here
	case f.other != nil && f.other.Backup != nil:
		return f.other.Backup.URL, ""
	case f.other != nil && (f.joins || f.stored != ""):
		return "", "the other member makes none"
	case f.stored != "" || !f.joins:
		return f.stored, ""
	case f.mayBeOld:
		return "", "it is not known whether this pair has made any so far"
	}
	return f.arbiter, ""
}

// planBackup makes the choice that the check will try.
func (in *installation) planBackup() {
	// A file in --config-dir is as good as a flag, and the installer could not take it back.
	inFile := in.get("backup") != in.Settings.Get(setting.Variable("backup"))
	if !in.isNew || in.isGiven("backup") || inFile {
		return
	}
	in.backups = &backupFacts{arbiter: in.get("arbiter"), stored: in.get("backup"),
		joins: in.options.JoinToken != nil, other: in.options.OtherAgent,
		mayBeOld: in.options.SkipCheck}
	url, why := in.backups.choose()
	in.Settings.Set(setting.Variable("backup"), url)
	in.dropBackupAccess(in.backups.stored)
	if in.options.SkipCheck {
		in.sayBackupsAreOff(why, in.backups.arbiter)
	}
}

// proposeBackup completes the facts with what the check has found. If they lead to another place,
// the check has to run again.
func (in *installation) proposeBackup(found agent.Report) (again bool) {
	f := in.backups
	if f == nil {
		return false
	}
	f.other = cmp.Or(f.other, found.OtherAgent)
	f.mayBeOld = found.HasRecord && in.options.Stage != Single
	url, _ := f.choose()
	again = url != "" && url != in.get("backup")
	if again {
		in.setBackup(url)
	}
	return again
}

// settleBackup acts on a store that has failed its trial: what the user has asked for now is
// refused, what the installer has chosen stays off, and what was installed is warned of. It returns
// the results that still apply.
func (in *installation) settleBackup(all []check.Result) ([]check.Result, error) {
	isTrial := func(r check.Result) bool { return r.Name == agentreport.BackupCheck }
	i := slices.IndexFunc(all, isTrial)
	failed := i >= 0 && all[i].State != check.OK
	isGiven := func(variable string) bool { return in.isGiven(flagOf(variable)) }
	if failed && (in.isGiven("backup") || slices.ContainsFunc(stores.BackupVariables(), isGiven)) {
		return nil, in.backupRefusal(all[i])
	}
	if in.backups == nil {
		return all, nil
	}
	url, why := in.backups.choose()
	switch {
	case url == "":
	case failed && url != in.backups.stored:
		why = "their store cannot be used from here: " + all[i].Detail
	default:
		in.takeSchedule(in.backups.other)
		return all, nil
	}
	in.sayBackupsAreOff(why, cmp.Or(url, in.backups.arbiter))
	in.setBackup("")
	return slices.DeleteFunc(all, isTrial), in.dropUnusedCopies()
}

// setBackup is for a plan that is complete otherwise.
func (in *installation) setBackup(url string) {
	former := in.get("backup")
	in.Settings.Set(setting.Variable("backup"), url)
	in.dropBackupAccess(former)
	in.allowBackupDirectory()
}

// takeSchedule follows the other member, because either one may save and expire the snapshots.
func (in *installation) takeSchedule(other *agentreport.Report) {
	if other == nil || other.Backup == nil {
		return
	}
	b, usual := other.Backup, keeper.Defaults()
	if interval := time.Duration(b.IntervalMS) * time.Millisecond; interval != usual.Interval {
		in.setDefault("backup-interval", interval.String())
	}
	if b.Keep != usual.Keep {
		in.setDefault("backup-keep", strconv.Itoa(b.Keep))
	}
	if b.Rate != usual.Rate {
		in.setDefault("backup-rate", strconv.FormatUint(b.Rate, 10))
	}
}

func (in *installation) sayBackupsAreOff(why, url string) {
	if why != "" {
		fmt.Fprintf(in.options.Log, "warning: backups stay off, because %s\n  To turn them on, run "+
			"`twok service install agent --backup %s` on each member that lacks them: %s\n",
			ui.Printable(why), ui.ShellWord(ui.Printable(url)), keeper.Page)
	}
}

func (in *installation) backupRefusal(trial check.Result) error {
	if dir := stores.BackupDirectory(in.get("backup")); dir != "" {
		trial.Remedy = "the agent's user must be able to write there: mount the directory, or run " +
			"`install -d -m 700 -o " + in.User.Name + " " + ui.ShellWord(dir) + "`; " + keeper.Page
	}
	cause := strings.TrimPrefix(trial.Detail, "--backup: ")
	return ui.Hint(errors.New("nothing was installed: --backup: "+cause), trial.Remedy)
}

// allowBackupDirectory completes the plan's unit.
func (in *installation) allowBackupDirectory() {
	in.unitWithoutBackup = cmp.Or(in.unitWithoutBackup, in.Unit)
	in.Unit = in.unitWithoutBackup
	if dir := stores.BackupDirectory(in.get("backup")); dir != "" {
		in.Unit = in.Unit.WritingToMount(dir)
	}
}

// BackupAdvice is what the last command of an installation says of the installed agent's backups.
// It is empty without them.
func BackupAdvice() ([]string, error) {
	url, err := Agent().Setting("backup")
	if url == "" {
		return nil, err
	}
	return []string{"Backups are on, and go to " + ui.Printable(url) + ", encrypted.",
		"No restore works without their key. Once the pair is protected, run `twok backup key > FILE`, " +
			"and keep that file on another machine."}, nil
}

func flagOf(variable string) string {
	return strings.ToLower(strings.ReplaceAll(strings.TrimPrefix(variable, "TWOK_"), "_", "-"))
}
