package install

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"twok/internal/install/systemd"
)

// installAs makes these settings, and this twok-etcd.service, the installed ones for a test.
func installAs(t *testing.T, settings, unit string) {
	t.Helper()
	file, units := DefaultSettingsFile, UnitDir
	t.Cleanup(func() { DefaultSettingsFile, UnitDir = file, units })
	UnitDir = t.TempDir()
	DefaultSettingsFile = filepath.Join(UnitDir, "agent.env")
	err := errors.Join(os.WriteFile(DefaultSettingsFile, []byte(settings), 0o600),
		os.WriteFile(filepath.Join(UnitDir, superviseUnit), []byte(unit), 0o600))
	if err != nil {
		t.Fatal(err)
	}
}

func TestDataDirectoryOfSupervisingUnit(t *testing.T) {
	const dir, settings = `/srv/100% "etcd"`, "TWOK_ARBITER=https://arbiter/pair\n"
	unit := systemd.ParseUnit("[Service]")
	unit.Set("ReadWritePaths", systemd.Words(dir, "/var/log/trace"))
	another := filepath.Join(t.TempDir(), "another.env")
	if err := os.WriteFile(another, []byte(settings), 0o600); err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct{ settings, unit, file, want string }{
		"the unit's":       {settings, unit.String(), "", dir},
		"the settings win": {settings + "TWOK_DATA_DIR=/given", unit.String(), "", "/given"},
		"a unit by hand":   {settings, "[Service]\nReadWritePaths=/var/log/trace", "", ""},
		"other settings":   {settings, unit.String(), another, ""},
	} {
		installAs(t, c.settings, c.unit)
		if vars, err := readInstalled(c.file); err != nil || vars["TWOK_DATA_DIR"] != c.want {
			t.Errorf("%s: %q, %v", name, vars, err)
		}
	}
}

func TestCheckHasEnvironmentOfUnit(t *testing.T) {
	installAs(t, "TWOK_ARBITER=https://arbiter/pair\nTWOK_MODE=observe", "[Service]")
	etcdEnv := filepath.Join(UnitDir, "etcd.env")
	systemctl := "#!/bin/sh\nprintf '%s\\n' 'Environment=ETCD_NAME=a ETCD_DATA_DIR=unit' " +
		"'EnvironmentFiles=" + etcdEnv + " (ignore_errors=yes)' WorkingDirectory=/srv/etcd\n"
	err := errors.Join(os.WriteFile(etcdEnv, []byte("ETCD_DATA_DIR=file"), 0o600),
		os.WriteFile(filepath.Join(UnitDir, "systemctl"), []byte(systemctl), 0o755))
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", UnitDir)
	t.Setenv("TWOK_MODE", "off")
	settings, err := systemd.ReadSettings(DefaultSettingsFile)
	if err != nil {
		t.Fatal(err)
	}
	cmd, err := checkCommand(t.Context(), settings, nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"ETCD_NAME=a", "ETCD_DATA_DIR=file", "TWOK_MODE=off",
		"TWOK_ARBITER=https://arbiter/pair"} {
		if !slices.Contains(cmd.Environ(), want) || cmd.Dir != "/srv/etcd" {
			t.Errorf("want %s: in %s, %q", want, cmd.Dir, cmd.Environ())
		}
	}
}
