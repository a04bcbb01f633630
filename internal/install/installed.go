package install

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"twok/internal/daemon/setting"
	"twok/internal/failpoint"
	"twok/internal/install/systemd"
	"twok/internal/textfile"
)

// DefaultSettingsFile is where the installed agent's settings are read from. The program that tests
// run has none, so that no test can reach the real pair of its machine.
var DefaultSettingsFile = func() string {
	if failpoint.Enabled {
		return os.DevNull
	}
	return AgentSettingsFile
}()

// UnitDir is where installed units are read from. It is a variable for tests.
var UnitDir = systemd.UnitDir

// readInstalled returns the agent's variables, with the files of its --config-dir as variables too.
// The result is empty if no agent is installed.
func readInstalled(given string) (map[string]string, error) {
	if _, err := os.Stat(given); given != "" && err != nil {
		return nil, err
	}
	settings, err := systemd.ReadSettings(cmp.Or(given, DefaultSettingsFile))
	if err != nil {
		return nil, err
	}
	vars := map[string]string{}
	if dir := settings.Get(setting.Variable("config-dir")); dir != "" {
		files, err := setting.ReadDir(dir)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", settings.Path, err)
		}
		for name, value := range files {
			vars[setting.Variable(name)] = setting.Unquote(value)
		}
	}
	for _, v := range settings.Environ() {
		if name, value, _ := strings.Cut(v, "="); value != "" {
			vars[name] = value
		}
	}
	// Earlier releases store no data directory in supervise mode, where etcd's command has it.
	if dataDir := setting.Variable("data-dir"); vars[dataDir] == "" && len(vars) > 0 {
		unit, err := unitOf(settings, superviseUnit)
		if err != nil {
			return nil, err
		}
		if unit != nil {
			vars[dataDir] = unit.DataDir()
		}
	}
	return vars, nil
}

// unitOf is nil if that unit is not installed, or if these are not the settings that it reads.
func unitOf(settings *systemd.Settings, name string) (*systemd.Unit, error) {
	if settings.Path != DefaultSettingsFile {
		return nil, nil
	}
	return installedUnit(name)
}

// installedUnit is nil if there is none.
func installedUnit(name string) (*systemd.Unit, error) {
	text, err := textfile.Read(filepath.Join(UnitDir, name))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return systemd.ParseUnit(text), err
}

// IsSupervising says whether an agent is installed that runs etcd itself.
func IsSupervising() bool {
	_, err := os.Stat(filepath.Join(UnitDir, superviseUnit))
	return err == nil
}
