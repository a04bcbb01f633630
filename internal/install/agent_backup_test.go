package install

import (
	"context"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"twok/internal/daemon/check"
	"twok/internal/daemon/setting"
	"twok/internal/install/systemd"
	"twok/internal/pair/agent"
	"twok/internal/pair/agentreport"
	"twok/internal/pair/stores"
)

const server = "https://third:7379/pair"

func backingUp(url string) *agentreport.Report {
	return &agentreport.Report{Backup: &agentreport.Backup{URL: url, AtArbiter: strings.HasPrefix(url, "https"),
		IntervalMS: 600_000, Keep: 12, Rate: 5_000_000}}
}

func TestOnlyANewPairStartsToExport(t *testing.T) {
	without := &agentreport.Report{}
	for name, c := range map[string]struct {
		facts backupFacts
		want  string
		warns bool
	}{
		"a new pair":               {backupFacts{joins: true}, server, false},
		"another store":            {backupFacts{}, "", false},
		"beside an agent without":  {backupFacts{joins: true, other: without}, "", true},
		"likewise, left over":      {backupFacts{stored: "/mnt", other: without}, "", true},
		"likewise, never expected": {backupFacts{other: without}, "", false},
		"beside a silent agent":    {backupFacts{joins: true, mayBeOld: true}, "", true},
		"installed again":          {backupFacts{joins: true, mayBeOld: true, stored: "/mnt"}, "/mnt", false},
		"a replaced machine":       {backupFacts{mayBeOld: true, stored: "/mnt", other: backingUp("s3://b/p")}, "s3://b/p", false},
		"behind NAT":               {backupFacts{other: backingUp("https://inside/pair")}, server, false},
	} {
		c.facts.arbiter = server
		if url, why := c.facts.choose(); url != c.want || (why != "") != c.warns {
			t.Errorf("%s: %q, because %q", name, url, why)
		}
	}
}

// planningBackups goes as far as prepare does, without an etcd. flags are NAME=VALUE.
func planningBackups(t *testing.T, hasUnit bool, o Options, installed []string, flags ...string) (*installation, *strings.Builder) {
	t.Helper()
	in, log := reinstalling(t, installed...)
	dir := filepath.Dir(in.service.SettingsFile)
	noError(t, os.WriteFile(in.service.SettingsFile, []byte(strings.ReplaceAll(strings.Join(installed, "\n"), "DIR", dir)), 0o600))
	for _, name := range []string{"arbiter-token", "arbiter-credentials", "backup-credentials"} {
		noError(t, os.WriteFile(filepath.Join(dir, name), []byte("of "+name), 0o600))
	}
	former := UnitDir
	t.Cleanup(func() { UnitDir = former })
	UnitDir = t.TempDir()
	if hasUnit {
		noError(t, os.WriteFile(filepath.Join(UnitDir, agentUnit), nil, 0o600))
	}
	in.options, in.options.Log, in.options.RunAs = o, log, "root"
	for _, flag := range flags {
		name, value, _ := strings.Cut(strings.ReplaceAll(flag, "DIR", dir), "=")
		if name == strings.ToUpper(name) {
			t.Setenv(name, value)
		} else {
			s := setting.Text(new(string), name, "")
			noError(t, s.Offer("the test", value))
			in.options.Settings = append(in.options.Settings, s)
		}
	}
	in.service.plan = func(_ context.Context, in *installation) error { return in.planStores() }
	noError(t, in.prepare(t.Context()))
	return in, log
}

func TestWhatCountsAsANewInstallation(t *testing.T) {
	left := []string{"TWOK_ARBITER=" + server, "TWOK_CLAIM_AFTER=7s"}
	other := backingUp(server)
	other.ClaimAfterMS = 4000
	for name, c := range map[string]struct {
		hasUnit    bool
		o          Options
		flag       string
		isNew      bool
		claimAfter string
	}{
		"an upgrade":              {true, Options{Stage: Joining, OtherAgent: other}, "", false, "7s"},
		"back after a removal":    {false, Options{}, "arbiter=" + server, false, "7s"},
		"with another arbiter":    {false, Options{}, "arbiter=https://new/pair arbiter-token-file=", true, "7s"},
		"pair init after removal": {false, Options{Stage: Single}, "", true, "7s"},
		"pair join after leave":   {false, Options{Stage: Joining, OtherAgent: other}, "", true, "4s"},
	} {
		t.Run(name, func(t *testing.T) {
			in, _ := planningBackups(t, c.hasUnit, c.o, left, strings.Fields(c.flag)...)
			noError(t, in.setShippedDefaults())
			if in.isNew != c.isNew || in.get("claim-after") != c.claimAfter || (in.get("backup") != "") != (c.claimAfter == "4s") {
				t.Errorf("new: %v, %q", in.isNew, in.Settings.Environ())
			}
		})
	}
}

func TestAStoreThatFailsItsTrial(t *testing.T) {
	failing := func() []check.Result {
		return []check.Result{{Name: agentreport.BackupCheck, State: check.Warning, Detail: "no room"}}
	}
	in, _ := planningBackups(t, false, Options{}, nil, "arbiter="+server, "backup=/mnt/b")
	if _, err := in.settleBackup(failing()); err == nil || !strings.Contains(err.Error(), "no room") {
		t.Errorf("what was asked for: %v", err)
	}

	in, _ = planningBackups(t, true, Options{}, []string{"TWOK_ARBITER=" + server, "TWOK_BACKUP=/mnt/b"})
	if left, err := in.settleBackup(failing()); err != nil || len(left) != 1 || in.get("backup") == "" {
		t.Errorf("what was installed: %v, %v", left, err)
	}

	in, log := planningBackups(t, false, Options{}, nil, "arbiter="+server)
	narrow := in.Unit.String()
	found := agent.Report{OtherAgent: backingUp("/home/b")}
	if !in.proposeBackup(found) || in.proposeBackup(found) {
		t.Error("the other member's place must be checked once")
	}
	if u := in.Unit; u.Get("ProtectSystem") != "full" || u.Get("ProtectHome") != "" || strings.Contains(u.String(), "/home/b") {
		t.Errorf("the unit must allow the directory without naming it:\n%s", u)
	}
	if _, err := in.settleBackup(nil); err != nil || in.get("backup-interval") != "10m0s" || in.get("backup-keep") != "" {
		t.Errorf("the schedule: %q, %v", in.Settings.Environ(), err)
	}
	left, err := in.settleBackup(failing())
	if err != nil || len(left) > 0 || in.get("backup") != "" || in.Unit.String() != narrow ||
		!strings.Contains(log.String(), "--backup /home/b") {
		t.Errorf("what was chosen: %v, %v, %q: %s", left, err, in.Settings.Environ(), log)
	}
}

func TestBackupsAndTheirCredentialsMoveTogether(t *testing.T) {
	const onServer = "TWOK_ARBITER=" + server + " TWOK_ARBITER_TOKEN_FILE=DIR/arbiter-token "
	const toNew = "arbiter=https://new/p arbiter-token-file=DIR/arbiter-token"
	const ownFile = "TWOK_BACKUP_CREDENTIALS_FILE=DIR/backup-credentials"
	for name, c := range map[string]struct{ installed, flags, want, copied, deleted, says string }{
		"to another server": {onServer + "TWOK_BACKUP=" + server, toNew,
			"TWOK_BACKUP=https://new/p", "", "", "follow the record"},
		"a third place stays": {onServer + "TWOK_BACKUP=https://fourth/p", toNew,
			"TWOK_BACKUP=https://fourth/p", "", "", ""},
		"none begin": {onServer, toNew, "", "", "", ""},
		"to an object store": {onServer + "TWOK_BACKUP=" + server, "arbiter=s3://b/p",
			"TWOK_BACKUP=" + server + " TWOK_BACKUP_TOKEN_FILE=DIR/backup-token", "of arbiter-token", "arbiter-token", "stay at"},
		"away from Azure": {"TWOK_ARBITER=azblob://c/p TWOK_ARBITER_CREDENTIALS_FILE=DIR/arbiter-credentials TWOK_BACKUP=azblob://d/p",
			toNew, "TWOK_BACKUP=azblob://d/p " + ownFile, "of arbiter-credentials", "arbiter-credentials", "stay at"},
		"away from S3": {"TWOK_ARBITER=s3://a/p TWOK_BACKUP=s3://b/p AWS_ACCESS_KEY_ID=k", toNew,
			"TWOK_BACKUP=s3://b/p AWS_ACCESS_KEY_ID=k", "", "", "stay at"},
		"on, at S3":    {onServer, "backup=s3://b/p AWS_ACCESS_KEY_ID=k", "TWOK_BACKUP=s3://b/p AWS_ACCESS_KEY_ID=k", "", "", ""},
		"on, at Azure": {onServer, "backup=azblob://c/p AZURE_STORAGE_KEY=k", "TWOK_BACKUP=azblob://c/p " + ownFile, "k", "", "taken from"},
		"off":          {onServer + "TWOK_BACKUP=s3://b/p AWS_ACCESS_KEY_ID=k " + ownFile, "backup=", "", "", "backup-credentials", ""},
		"another bucket": {onServer + "TWOK_BACKUP=s3://b/p " + ownFile, "backup=s3://c/p",
			"TWOK_BACKUP=s3://c/p " + ownFile, "of backup-credentials", "", ""},
		"another service": {onServer + "TWOK_BACKUP=s3://b/p " + ownFile, "backup=gs://b/p",
			"TWOK_BACKUP=gs://b/p", "", "backup-credentials", ""},
	} {
		t.Run(name, func(t *testing.T) {
			in, log := planningBackups(t, true, Options{}, strings.Fields(c.installed), strings.Fields(c.flags)...)
			dir := filepath.Dir(in.service.SettingsFile)
			got := slices.DeleteFunc(in.Settings.Environ(),
				func(v string) bool { return !strings.HasPrefix(v, "TWOK_BACKUP") && !strings.HasPrefix(v, "AWS_") })
			copied := ""
			for _, f := range in.Files {
				if strings.HasPrefix(filepath.Base(f.Path), "backup") && f.Secrecy == systemd.Secret {
					copied += string(f.Data)
				}
			}
			if strings.ReplaceAll(strings.Join(got, " "), dir, "DIR") != c.want || copied != c.copied ||
				strings.TrimPrefix(strings.Join(in.Obsolete, " "), dir+"/") != c.deleted ||
				!strings.Contains(log.String(), c.says) || c.says == "" && log.Len() > 0 {
				t.Errorf("%q, copies %q, deletes %q: %s", got, copied, in.Obsolete, log)
			}
		})
	}
}

func TestOnlyTheInstalledStoreGetsTheBackupsCredentials(t *testing.T) {
	installed := map[string]string{"TWOK_ARBITER": server, "TWOK_ARBITER_TOKEN_FILE": "x",
		"TWOK_BACKUP": "s3://b/p", "TWOK_BACKUP_CA_FILE": "x", "AWS_ACCESS_KEY_ID": "x"}
	const aws, arbiter, backup = "AWS_ACCESS_KEY_ID ", "TWOK_ARBITER_TOKEN_FILE ", "TWOK_BACKUP_CA_FILE "
	for _, c := range []struct{ arbiter, backup, want string }{
		{"", "", aws + arbiter + backup},
		{"", "s3://other/q", aws + arbiter + backup},
		{"", "s3://b/p?endpoint=https://elsewhere", arbiter},
		{"", "https://elsewhere/p", arbiter},
		{"https://new/p", "", ""},
		{"https://new/p", "s3://b/p", aws + backup},
		{"s3://a/p?endpoint=https://elsewhere", "s3://b/p", backup},
	} {
		target := Target{Arbiter: c.arbiter}
		lent := credentialsFrom(target.lendable(shareOf(target, server, ""), installed, c.backup), nil)
		if got := slices.Sorted(maps.Keys(lent)); !slices.Equal(got, strings.Fields(c.want)) {
			t.Errorf("%+v: %q", c, got)
		}
	}
	for _, variable := range stores.BackupVariables() {
		if !slices.Contains(stores.Variables(), arbiterTwin(variable)) {
			t.Errorf("%s has no twin", variable)
		}
	}
}

func TestACommandGetsTheBackupsOfAnEmptyMember(t *testing.T) {
	dir := t.TempDir()
	in, _ := reinstalling(t, "TWOK_ARBITER="+server, "TWOK_BACKUP=/mnt/b", "TWOK_DATA_DIR="+dir)
	var url, dataDir string
	settings := setting.Set{setting.Text(&url, "backup", ""), setting.Text(&dataDir, "data-dir", "")}
	target := Target{SettingsFile: in.service.SettingsFile, Arbiter: server, WantsKeys: true}
	noError(t, target.Complete(t.Context(), settings, os.Stderr))
	if url != "/mnt/b" || dataDir != dir {
		t.Errorf("%q in %q", url, dataDir)
	}
}
