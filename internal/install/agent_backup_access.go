package install

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"twok/internal/daemon/setting"
	"twok/internal/install/systemd"
	"twok/internal/pair/stores"
	"twok/internal/textfile"
	"twok/internal/ui"
)

// This file keeps the backups and their credentials together, when either store changes.

func (in *installation) planBackupAccess() error {
	installed, err := systemd.ReadSettings(in.service.SettingsFile)
	if err != nil {
		return err
	}
	if err := stores.Misdirected(in.get("backup"), os.Getenv); err != nil && in.isGiven("backup") {
		return ui.UsageError("--backup: %w", err) // with --skip-check a SAS would be stored in the URL
	}
	former := in.service.value(installed, "backup")
	in.dropBackupAccess(former)
	if in.get("backup") == former {
		in.moveBackup(installed)
	}
	return in.storeBackupCloudCredentials()
}

// dropBackupAccess removes the credentials of a former store, which no other one may get.
func (in *installation) dropBackupAccess(former string) {
	url := in.get("backup")
	if former == "" || stores.SameService(former, url) {
		return
	}
	usesAWS := slices.Contains(append(in.storeSchemes(), schemeOf(in.get("former-arbiter"))), "s3")
	for _, v := range in.Settings.Environ() {
		name, _, _ := strings.Cut(v, "=")
		isForNew := url != "" && slices.Contains(in.given, name)
		if slices.Contains(stores.BackupVariables(), name) && !isForNew ||
			isStoreVariable(schemeOf(former), name) && !usesAWS {
			in.Settings.Set(name, "")
			in.Files = slices.DeleteFunc(in.Files,
				func(f systemd.File) bool { return f.Path == in.service.copyPath(name) })
		}
	}
}

// hasBackupLogin says whether the backups have credentials of their own.
func (in *installation) hasBackupLogin() bool {
	return slices.ContainsFunc(stores.BackupVariables(), func(variable string) bool {
		return flagOf(variable) != "backup-use-proxy" && in.Settings.Get(variable) != ""
	})
}

// moveBackup is for backups that have used the credentials of an arbiter which the pair leaves.
// From one server to another they follow the record. Otherwise they stay, and keep those.
func (in *installation) moveBackup(installed *systemd.Settings) {
	url, arbiter := in.get("backup"), in.get("arbiter")
	former := in.service.value(installed, "arbiter")
	switch {
	case url == "", former == arbiter, !stores.SameService(url, former), in.hasBackupLogin():
	case url != former && stores.SameService(url, arbiter):
	case strings.HasPrefix(url, "http") && strings.HasPrefix(arbiter, "http") &&
		!in.isGiven("backup"):
		in.Settings.Set(setting.Variable("backup"), arbiter)
		fmt.Fprintln(in.options.Log, "the backups follow the record; the earlier ones stay at", url)
	case !stores.SameService(url, arbiter):
		in.keepAccessForBackup(installed)
		fmt.Fprintf(in.options.Log, "warning: the backups stay at %s, where the record was; "+
			"--backup URL moves them, and --backup '' turns them off\n", url)
	}
}

func (in *installation) keepAccessForBackup(installed *systemd.Settings) {
	for _, variable := range stores.BackupVariables() {
		twin := arbiterTwin(variable)
		value := installed.Get(twin)
		if value != in.service.copyPath(twin) {
			in.setDefault(flagOf(variable), value)
			continue
		}
		data, err := textfile.ReadBytes(value) // it is about to be replaced or deleted
		if err != nil {                        // no reason to refuse the move
			fmt.Fprintln(in.options.Log, "warning: the backups lose their credentials:", err)
			continue
		}
		s, _ := secrecy(variable)
		in.addFile(flagOf(variable), systemd.File{Data: data, Secrecy: s, From: value})
	}
}

// arbiterTwin is the arbiter's variable with the meaning of one of stores.BackupVariables.
func arbiterTwin(variable string) string {
	return strings.NewReplacer("BACKUP_CLIENT", "ARBITER", "BACKUP", "ARBITER").Replace(variable)
}

// storeBackupCloudCredentials is storeCloudCredentials for the backups. If the arbiter is at the
// same cloud, the variables are the arbiter's.
func (in *installation) storeBackupCloudCredentials() error {
	scheme := schemeOf(in.get("backup"))
	if !in.isGiven("backup") || stores.CloudVariables(scheme) == nil ||
		scheme == schemeOf(in.get("arbiter")) || in.get("backup-credentials-file") != "" {
		return nil
	}
	return in.takeCloudVariables(scheme, "backup")
}
