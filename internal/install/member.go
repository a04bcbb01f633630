package install

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"

	"golang.org/x/sys/unix"

	"twok/internal/daemon/setting"
	"twok/internal/install/systemd"
	"twok/internal/redact"
	"twok/internal/ui"
)

// This file has what a restore needs of an installation, and of a join token.

// Member is the one for which an agent is installed. It is zero if there is none.
type Member struct {
	DataDir string
	Unit    string   // the agent's; empty if these are not the settings of a unit
	Command []string // of the etcd that it supervises
}

// InstalledMember reads a settings file, or the default one.
func InstalledMember(settingsFile string) (Member, error) {
	vars, err := readInstalled(settingsFile)
	if err != nil {
		return Member{}, err
	}
	m := Member{DataDir: vars[setting.Variable("data-dir")]}
	settings := &systemd.Settings{Path: cmp.Or(settingsFile, DefaultSettingsFile)}
	for _, name := range []string{agentUnit, superviseUnit} {
		unit, err := unitOf(settings, name)
		if err != nil {
			return m, err
		}
		if unit != nil {
			m.Unit = name
			m.Command = unit.Supervised()
		}
	}
	return m, nil
}

// UseJoinToken makes the token's CA and secret this process's credentials for the backups, and
// installs nothing. It returns place, or the token's own URL if that is empty.
func UseJoinToken(ctx context.Context, text, place string) (string, error) {
	token, err := parseJoinToken(text)
	if err != nil {
		return "", err
	}
	place = cmp.Or(place, token.url)
	server, err := url.Parse(place)
	if err != nil || server.Scheme != "https" {
		return "", ui.UsageError("the join token is not for %s", redact.URLs(place))
	}
	ca, err := token.fetchCA(ctx, server)
	if err != nil {
		return "", ui.Hint(fmt.Errorf("the arbiter at %s: %w", server.Host, err), joinHint(err, server))
	}
	return place, errors.Join(setFileInMemory("backup-ca-file", ca),
		setFileInMemory("backup-token-file", []byte(token.secret+"\n")))
}

// setFileInMemory gives a setting a file that ends with this process.
func setFileInMemory(flag string, content []byte) error {
	fd, err := unix.MemfdCreate(flag, unix.MFD_CLOEXEC)
	if err != nil {
		return fmt.Errorf("make a file for --%s: %w", flag, err)
	}
	path := fmt.Sprintf("/proc/self/fd/%d", fd)
	return errors.Join(os.WriteFile(path, content, 0o600), os.Setenv(setting.Variable(flag), path))
}
