package install

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"

	"twok/internal/daemon/setting"
	"twok/internal/install/systemd"
	"twok/internal/pair/stores"
	"twok/internal/ui"
)

// This file is about the arbiter that a pair leaves. The agent keeps its access, so that it can
// retire the record there (P3).

// formerFiles are the settings that have a twin with the prefix "former-".
var formerFiles = []string{"arbiter-ca-file", "arbiter-token-file"}

// keepFormerArbiter stores the installed arbiter as the former one, if a CA and a token open it.
func (in *installation) keepFormerArbiter() error {
	installed, err := systemd.ReadSettings(in.service.SettingsFile)
	if err != nil || in.isGiven("former-arbiter") {
		return err
	}
	url := stores.Normalize(in.service.value(installed, "arbiter"))
	if !strings.HasPrefix(url, "http") || in.hasArbiterLogin(installed) {
		return nil
	}
	in.Settings.Set(setting.Variable("former-arbiter"), url)
	in.keepFormerFiles(installed)
	return nil
}

// acceptFormerArbiter keeps the access to a given --former-arbiter, or says why not. The agent
// would not report a failure, and this installation deletes the credentials that no setting names.
func (in *installation) acceptFormerArbiter() error {
	if !in.isGiven("former-arbiter") || in.get("former-arbiter") == "" {
		return nil
	}
	installed, err := systemd.ReadSettings(in.service.SettingsFile)
	if err != nil {
		return err
	}
	url := stores.Normalize(in.get("former-arbiter"))
	isInstalled := url == stores.Normalize(in.service.value(installed, "arbiter"))
	token, hasToken := in.get("former-arbiter-token-file"), in.isGiven("former-arbiter-token-file")
	former := in.service.value(installed, "former-arbiter")
	switch {
	case stores.CloudVariables(schemeOf(url)) != nil,
		isInstalled && in.hasArbiterLogin(installed) && !hasToken:
		return ui.Hint(ui.UsageError("--former-arbiter: the agent cannot keep that store's credentials"),
			"keep a copy of them, and omit the flag; when the store responds, retire its record with "+
				"twok arbiter init --rebind --old-arbiter: docs/tasks/move-store.md#the-old-record")
	case isInstalled && !hasToken && in.reusesTokenFile(installed):
		return ui.Hint(ui.UsageError("nothing was installed: %s may already be the new arbiter's token, "+
			"and --former-arbiter would get it", in.get("arbiter-token-file")),
			"pass --former-arbiter-token-file with that server's file, which may be this one, or with ''")
	case isInstalled:
		in.keepFormerFiles(installed)
	case !hasToken && token != "" && reachesAnother(former, url):
		return ui.Hint(ui.UsageError("nothing was installed: %s is the token of the former arbiter, "+
			"and --former-arbiter names another server", token),
			"pass --former-arbiter-token-file with that server's file, which may be this one, or with ''")
	case !hasToken && url != former:
		fmt.Fprintln(in.options.Log, "warning: --former-arbiter is not the installed arbiter, so "+
			"provide the credentials that it needs: docs/tasks/move-store.md#the-former-arbiter")
	}
	return nil
}

// reusesTokenFile says whether another server gets its token from the installed one's file.
func (in *installation) reusesTokenFile(installed *systemd.Settings) bool {
	file := in.get("arbiter-token-file")
	return file != "" && file == in.service.value(installed, "arbiter-token-file") &&
		in.isGiven("arbiter-token-file") &&
		reachesAnother(in.service.value(installed, "arbiter"), in.get("arbiter"))
}

// hasArbiterLogin says whether these settings have credentials that formerFiles do not cover.
func (in *installation) hasArbiterLogin(s *systemd.Settings) bool {
	return in.service.value(s, "arbiter-user") != "" || in.service.value(s, "arbiter-cert-file") != ""
}

func (in *installation) keepFormerFiles(installed *systemd.Settings) {
	for _, flag := range formerFiles {
		if !in.isGiven("former-" + flag) {
			in.Settings.Set(setting.Variable("former-"+flag), in.service.value(installed, flag))
		}
	}
}

// mayReuseRetired lets a pair move back to an arbiter. A member that has never left it was probably
// given the old join token, and would take the pair away from the other member's agent.
func (in *installation) mayReuseRetired() error {
	if in.move == toNewArbiter {
		return nil
	}
	return ui.Hint(errors.New("nothing was installed: the pair has moved away from this arbiter"),
		"use the join token of the other member's arbiter; "+
			"to move the pair back, run this command on the other member first")
}

// tidyFormerFiles drops the setting of a file that is gone, which would fail the installation, and
// removes a copy that no setting names, which --purge would not find.
func (in *installation) tidyFormerFiles() {
	for _, flag := range formerFiles {
		flag = "former-" + flag
		variable := setting.Variable(flag)
		_, err := os.Stat(in.get(flag))
		isPlanned := slices.ContainsFunc(in.Files,
			func(f systemd.File) bool { return f.Path == in.get(flag) })
		isGone := errors.Is(err, fs.ErrNotExist) && !in.isGiven(flag) && !isPlanned
		if isGone || in.get("former-arbiter") == "" {
			in.Settings.Set(variable, "")
		}
		path := in.service.copyPath(variable)
		if _, err := os.Lstat(path); err == nil && in.get(flag) == "" {
			in.Obsolete = append(in.Obsolete, path)
		}
	}
}
