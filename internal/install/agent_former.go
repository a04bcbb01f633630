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
	"twok/internal/textfile"
	"twok/internal/ui"
)

// This file is about the arbiter that --join leaves. The agent keeps its access, so that it can
// retire the record there (P3).

// formerFiles are the settings that have a twin with the prefix "former-".
var formerFiles = []string{"arbiter-ca-file", "arbiter-token-file"}

// keepFormerArbiter stores the installed arbiter as the former one, if a CA and a token open it.
func (in *installation) keepFormerArbiter() error {
	installed, err := systemd.ReadSettings(in.service.SettingsFile)
	if err != nil || in.isGiven("former-arbiter") {
		return err
	}
	get := func(flag string) string { return in.service.value(installed, flag) }
	url := stores.Normalize(get("arbiter"))
	if !strings.HasPrefix(url, "http") || get("arbiter-user") != "" || get("arbiter-cert-file") != "" {
		return nil
	}
	in.Settings.Set(setting.Variable("former-arbiter"), url)
	for _, flag := range formerFiles {
		path, variable := get(flag), setting.Variable(flag)
		// Only the files that are about to be replaced are copied: see provideFiles.
		if path != in.service.copyPath(variable) {
			in.Settings.Set(setting.Variable("former-"+flag), path)
			continue
		}
		data, err := textfile.ReadBytes(path)
		if err != nil { // no reason to refuse the move, which may be meant to repair this
			fmt.Fprintln(in.options.Log, "warning: the old record cannot be retired:", err)
			in.Settings.Set(setting.Variable("former-"+flag), "")
			continue
		}
		s, _ := secrecy(variable)
		in.addFile("former-"+flag, systemd.File{Data: data, Secrecy: s, From: path})
	}
	return nil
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
