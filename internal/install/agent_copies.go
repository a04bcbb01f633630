package install

import (
	"errors"
	"fmt"

	"twok/internal/daemon/setting"
	"twok/internal/install/systemd"
	"twok/internal/pair/stores"
	"twok/internal/textfile"
	"twok/internal/ui"
)

// storeFlags name the agent's stores. Each has the flags for a CA and a token with that prefix.
var storeFlags = []string{"arbiter", "former-arbiter", "backup"}

// separateCopies keeps two stores from sharing a copy, because this or a later installation
// replaces it for one of them.
func (in *installation) separateCopies() error {
	installed, err := systemd.ReadSettings(in.service.SettingsFile)
	if err != nil {
		return err
	}
	for _, file := range []string{"-ca-file", "-token-file"} {
		for _, store := range storeFlags {
			// Only a given file is copied, but keepFormerFiles sets the former arbiter's without a flag.
			mayCopy := in.isGiven(store+file) || store == "former-arbiter"
			for _, other := range storeFlags {
				shares := in.get(store+file) == in.service.copyPath(setting.Variable(other+file))
				if shares && other != store && mayCopy && in.get(store) != "" {
					err = errors.Join(err, in.takeCopy(installed, store, other, file))
				}
			}
		}
	}
	return err
}

// takeCopy gives a store its own copy of the other store's file.
func (in *installation) takeCopy(installed *systemd.Settings, store, other, file string) error {
	flag := store + file
	variable, path := setting.Variable(flag), in.get(flag)
	hadURL := func(flag string) bool {
		return stores.Normalize(in.service.value(installed, flag)) == stores.Normalize(in.get(store))
	}
	// If the command is repeated, that file is another server's by now.
	own := in.service.copyPath(variable)
	if hadURL(store) && !hadURL(other) && installed.Get(variable) == own {
		fmt.Fprintf(in.options.Log, "--%s stays %s, because %s belongs to another store\n",
			flag, own, path)
		in.Settings.Set(variable, own)
		return nil
	}
	data, err := textfile.ReadBytes(path)
	switch {
	case err == nil:
		s, _ := secrecy(variable)
		in.addFile(flag, systemd.File{Data: data, Secrecy: s, From: path})
	case in.isGiven(flag):
		return ui.UsageError("--%s: %w", flag, err)
	default: // no reason to refuse the move, which may be meant to repair this
		fmt.Fprintln(in.options.Log, "warning: the old record cannot be retired:", err)
		in.Settings.Set(variable, "")
	}
	return nil
}
