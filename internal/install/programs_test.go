package install

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"twok/internal/install/systemd"
)

func TestRootsServiceWarnsOfOtherUsersPrograms(t *testing.T) {
	shared := filepath.Join(t.TempDir(), "program")
	if err := errors.Join(os.WriteFile(shared, nil, 0o700), os.Chmod(shared, 0o777)); err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		user    systemd.Account
		program string
		command []string
		warns   bool
	}{
		"root's programs":   {systemd.Root, "/bin/sh", []string{"/bin/sh", shared}, false},
		"twok":              {systemd.Root, shared, nil, true},
		"a supervised etcd": {systemd.Root, "/bin/sh", []string{shared}, true},
		"another user":      {systemd.Account{UID: 4711}, shared, nil, false},
	} {
		var log strings.Builder
		in := &installation{Plan: systemd.Plan{User: c.user, Program: c.program}, command: c.command,
			options: Options{Log: &log}}
		in.warnOfTamperablePrograms()
		if said := log.String(); (said != "") != c.warns || strings.Contains(said, shared) != c.warns {
			t.Errorf("%s: %q", name, said)
		}
	}
}
