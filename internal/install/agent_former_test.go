package install

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"twok/internal/daemon/setting"
	"twok/internal/install/systemd"
	"twok/internal/ui"
)

func TestAGivenFormerArbiterKeepsItsAccessOrIsRefused(t *testing.T) {
	for _, c := range []struct {
		from, flag, more string
		refused          bool
	}{
		{"https://h/p", "arbiter-token-file", "", false},
		{"https://h/p/", "arbiter-ca-file", "", false},
		{"etcd://h:2379/p", "arbiter-ca-file", "", false},
		{"https://h/p", "arbiter-password-file", "TWOK_ARBITER_USER=u", true},
		{"etcd://h:2379/p", "arbiter-cert-file", "", true},
		{"gs://b/p", "arbiter-credentials-file", "", true},
		{"azblob://c/p", "arbiter-credentials-file", "", true},
	} {
		in, _ := reinstalling(t)
		variable := setting.Variable(c.flag)
		file := in.service.copyPath(variable)
		noError(t, os.WriteFile(file, []byte("SECRET"), 0o600))
		installed := "TWOK_ARBITER=" + c.from + "\n" + variable + "=" + file + "\n" + c.more
		noError(t, os.WriteFile(in.service.SettingsFile, []byte(installed), 0o600))
		former := setting.Text(new(string), "former-arbiter", "")
		noError(t, former.Offer("the test", c.from))
		in.service.plan = nil // it would look for etcd
		in.options.RunAs = "root"
		in.options.Values = map[string]string{"arbiter": "s3://b/p"}
		in.options.Settings = setting.Set{former}

		err := in.prepare(t.Context())
		if c.refused {
			if ui.CodeOf(err) != ui.ExitUsage || !strings.Contains(ui.HintOf(err), "--old-arbiter") {
				t.Errorf("%+v: %v", c, err)
			}
			continue
		}
		noError(t, err)
		isCopy := func(f systemd.File) bool {
			return f.Path == in.get("former-"+c.flag) && string(f.Data) == "SECRET"
		}
		if !slices.ContainsFunc(in.Files, isCopy) || !slices.Equal(in.Obsolete, []string{file}) {
			t.Errorf("%+v: deletes %q, keeps %q", c, in.Obsolete, in.Settings.Environ())
		}
	}
}

func TestAFormerArbiterWithoutKeptCredentialsIsWarnedOf(t *testing.T) {
	for _, c := range []struct {
		url, token string
		warned     bool
	}{
		{"https://other/p", "", true}, {"https://other/p", "/token", false},
		{"https://former/p", "", false}, {"https://h/p", "/token", false},
	} {
		in, log := reinstalling(t,
			"TWOK_ARBITER=https://h/p", "TWOK_ARBITER_USER=u", "TWOK_FORMER_ARBITER=https://former/p")
		for flag, value := range map[string]string{
			"former-arbiter": c.url, "former-arbiter-token-file": c.token} {
			if value != "" {
				s := setting.Text(new(string), flag, "")
				noError(t, s.Offer("the test", value))
				in.options.Settings = append(in.options.Settings, s)
			}
		}
		noError(t, in.storeGiven())
		if strings.Contains(log.String(), "warning") != c.warned {
			t.Errorf("%+v: %q", c, log)
		}
	}
}

func TestAnotherFormerArbiterGetsNoStoredToken(t *testing.T) {
	for url, isRefused := range map[string]bool{"https://other/p": true, "https://former/q": false} {
		in, _ := reinstalling(t, "TWOK_ARBITER=https://h/p", "TWOK_FORMER_ARBITER=https://former/p",
			"TWOK_FORMER_ARBITER_TOKEN_FILE=/token")
		s := setting.Text(new(string), "former-arbiter", "")
		noError(t, s.Offer("the test", url))
		in.options.Settings = append(in.options.Settings, s)
		if err := in.storeGiven(); (err != nil) != isRefused || in.get("former-arbiter-token-file") != "/token" {
			t.Errorf("%s: %v, with %q", url, err, in.Settings.Environ())
		}
	}
}

// The steps that a new arbiter prints copy its token over the installed one.
func TestTheFormerArbiterGetsNoTokenOfTheNewOne(t *testing.T) {
	for _, c := range []struct {
		url, token, formerToken string
		isRefused               bool
	}{
		{"https://new/p", "the installed file", "", true},
		{"https://new/p", "the installed file", "/old-token", false},
		{"https://new/p", "/new-token", "", false},
		{"https://old/q", "the installed file", "", false},
	} {
		in, _ := reinstalling(t, "TWOK_ARBITER=https://old/p")
		file := in.service.copyPath("TWOK_ARBITER_TOKEN_FILE")
		noError(t, os.WriteFile(file, []byte("the new store's"), 0o600))
		installed := "TWOK_ARBITER=https://old/p\nTWOK_ARBITER_TOKEN_FILE=" + file
		noError(t, os.WriteFile(in.service.SettingsFile, []byte(installed), 0o600))
		for flag, value := range map[string]string{"arbiter": c.url, "former-arbiter": "https://old/p",
			"arbiter-token-file":        strings.Replace(c.token, "the installed file", file, 1),
			"former-arbiter-token-file": c.formerToken} {
			if value != "" {
				s := setting.Text(new(string), flag, "")
				noError(t, s.Offer("the test", value))
				in.options.Settings = append(in.options.Settings, s)
			}
		}
		err := in.storeGiven()
		asks := strings.Contains(ui.HintOf(err), "--former-arbiter-token-file")
		if (err != nil) != c.isRefused || asks != c.isRefused {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestTheFormerArbiterSharesNoFileWithTheNewOne(t *testing.T) {
	for _, flag := range formerFiles {
		for _, former := range []string{"https://old/p", "https://other/p"} {
			in, _ := reinstalling(t, "TWOK_ARBITER=https://old/p")
			file := in.service.copyPath(setting.Variable(flag))
			noError(t, os.WriteFile(file, []byte("the former store's"), 0o600))
			for name, value := range map[string]string{"former-arbiter": former, "former-" + flag: file} {
				s := setting.Text(new(string), name, "")
				noError(t, s.Offer("the test", value))
				in.options.Settings = append(in.options.Settings, s)
			}
			in.service.plan = nil // it would look for etcd
			in.options.RunAs = "root"
			noError(t, in.prepare(t.Context()))
			own := in.get("former-" + flag)
			isCopy := func(f systemd.File) bool {
				return f.Path == own && string(f.Data) == "the former store's"
			}
			if own == file || !slices.ContainsFunc(in.Files, isCopy) {
				t.Errorf("%s of %s is %s", flag, former, own)
			}
		}
	}
}

// reinstall writes the files that an installation with these flags leaves in dir.
func reinstall(t *testing.T, dir string, flags map[string]string) (*systemd.Settings, error) {
	in, _ := reinstalling(t)
	in.service.SettingsFile = filepath.Join(dir, "agent.env")
	in.service.plan = nil // it would look for etcd
	in.options.RunAs = "root"
	for name, value := range flags {
		if strings.HasSuffix(name, "-file") {
			value = filepath.Join(dir, value)
		}
		s := setting.Text(new(string), name, "")
		noError(t, s.Offer("the test", value))
		in.options.Settings = append(in.options.Settings, s)
	}
	if err := in.prepare(t.Context()); err != nil {
		return nil, err
	}
	for _, f := range in.Files {
		noError(t, os.WriteFile(f.Path, f.Data, 0o600))
	}
	text := strings.Join(in.Settings.Environ(), "\n")
	noError(t, os.WriteFile(in.service.SettingsFile, []byte(text), 0o600))
	for _, path := range in.Obsolete {
		noError(t, os.Remove(path))
	}
	return in.Settings, nil
}

// movedFromA is the directory of an agent that has moved from the arbiter a to b.
func movedFromA(t *testing.T) string {
	dir := t.TempDir()
	for name, text := range map[string]string{
		"arbiter-token": "b", "arbiter-ca.crt": "b",
		"former-arbiter-token": "a", "former-arbiter-ca.crt": "a",
		"agent.env": strings.ReplaceAll(`TWOK_ARBITER=https://b/p
TWOK_ARBITER_TOKEN_FILE=DIR/arbiter-token
TWOK_ARBITER_CA_FILE=DIR/arbiter-ca.crt
TWOK_FORMER_ARBITER=https://a/p
TWOK_FORMER_ARBITER_TOKEN_FILE=DIR/former-arbiter-token
TWOK_FORMER_ARBITER_CA_FILE=DIR/former-arbiter-ca.crt`, "DIR", dir)} {
		noError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	noError(t, os.Mkdir(filepath.Join(dir, "c"), 0o700))
	noError(t, os.WriteFile(filepath.Join(dir, "c", "file"), []byte("c"), 0o600))
	return dir
}

func TestEachArbiterKeepsItsFilesWhenAMoveIsRepeated(t *testing.T) {
	backToA := map[string]string{"arbiter": "https://a/q",
		"arbiter-token-file": "former-arbiter-token", "arbiter-ca-file": "former-arbiter-ca.crt"}
	toC := map[string]string{"arbiter": "https://c/p",
		"arbiter-token-file": "c/file", "arbiter-ca-file": "c/file"}
	for name, c := range map[string]struct {
		move, more      map[string]string
		current, former string
	}{
		"on": {toC, map[string]string{"former-arbiter": "https://b/p",
			"former-arbiter-token-file": "arbiter-token",
			"former-arbiter-ca-file":    "arbiter-ca.crt"}, "c", "b"},
		"back":                 {backToA, map[string]string{"former-arbiter": "https://b/p"}, "a", "b"},
		"back, with no former": {backToA, map[string]string{"former-arbiter": ""}, "a", ""},
	} {
		dir := movedFromA(t)
		maps.Copy(c.more, c.move)
		for run := range 2 {
			settings, err := reinstall(t, dir, c.more)
			noError(t, err)
			for _, flag := range formerFiles {
				for flag, want := range map[string]string{flag: c.current, "former-" + flag: c.former} {
					variable := setting.Variable(flag)
					path := Service{Name: "agent", SettingsFile: settings.Path}.copyPath(variable)
					got, err := os.ReadFile(path)
					isNamed := settings.Get(variable) == path
					if string(got) != want || isNamed != (want != "") {
						t.Errorf("%s, run %d: --%s is %q, and its copy has %q, want %q: %v",
							name, run, flag, settings.Get(variable), got, want, err)
					}
				}
			}
		}
	}
}

// A shared token would go to the store of the backups when the pair moves on.
func TestTheBackupsShareNoFileWithAnArbiter(t *testing.T) {
	for file, want := range map[string]string{"arbiter-token": "b", "former-arbiter-token": "a"} {
		dir := movedFromA(t)
		_, err := reinstall(t, dir,
			map[string]string{"backup": "https://" + want + "/p", "backup-token-file": file})
		noError(t, err)
		settings, err := reinstall(t, dir, map[string]string{"arbiter": "https://c/p",
			"arbiter-token-file": "c/file", "former-arbiter": "https://b/p"})
		noError(t, err)
		if got, err := os.ReadFile(settings.Get("TWOK_BACKUP_TOKEN_FILE")); string(got) != want {
			t.Errorf("%s: the backups' token is %q, want %q: %v", file, got, want, err)
		}
	}
}

func TestNoFileIsDeletedThatASettingNames(t *testing.T) {
	settings, err := reinstall(t, movedFromA(t), map[string]string{"former-arbiter": "",
		"backup": "https://a/p", "backup-client-cert-file": "former-arbiter-ca.crt"})
	noError(t, err)
	if got, err := os.ReadFile(settings.Get("TWOK_BACKUP_CLIENT_CERT_FILE")); string(got) != "a" {
		t.Errorf("the certificate for the backups is %q: %v", got, err)
	}
}

func TestAGivenFileOfTheFormerArbiterMustExist(t *testing.T) {
	dir := movedFromA(t)
	noError(t, os.Remove(filepath.Join(dir, "arbiter-token")))
	_, err := reinstall(t, dir, map[string]string{"arbiter": "https://c/p",
		"arbiter-token-file": "c/file", "former-arbiter": "https://b/p",
		"former-arbiter-token-file": "arbiter-token"})
	if err == nil || !strings.Contains(err.Error(), "--former-arbiter-token-file") {
		t.Errorf("got %v", err)
	}
}
