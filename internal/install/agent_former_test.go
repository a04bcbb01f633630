package install

import (
	"os"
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
