package process

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestInitialCheckInConfigFile(t *testing.T) {
	dir := t.TempDir()
	file, copied := filepath.Join(dir, "etcd.yaml"), filepath.Join(dir, configCopy)
	for text, want := range map[string]string{
		"experimental-initial-corrupt-check: true\r\n":     "experimental-initial-corrupt-check: false\r\n",
		`{"experimental-initial-corrupt-check":true}`:      `{"experimental-initial-corrupt-check":false}`,
		"feature-gates: InitialCorruptCheck=true,A=true\n": "feature-gates: InitialCorruptCheck=false,A=true\n",
		"name: a\n": "",
	} {
		for _, c := range []struct{ args, env []string }{
			{args: []string{"--config-file", file}},
			{args: []string{"-config-file=" + file}},
			{env: []string{"ETCD_CONFIG_FILE=" + file}},
		} {
			if err := errors.Join(os.WriteFile(file, []byte(text), 0o600), os.RemoveAll(copied)); err != nil {
				t.Fatal(err)
			}
			cfg := Config{DataDir: dir, Argv: append([]string{"true"}, c.args...), Env: c.env}
			etcd, err := NewSupervisor(cfg)
			if err != nil {
				t.Fatal(err)
			}
			cmd := &exec.Cmd{Args: slices.Clone(cfg.Argv), Env: slices.Clone(c.env)}
			if err := etcd.(*supervisor).withoutInitialCheckInFile(cmd); err != nil {
				t.Fatal(err)
			}
			got, _ := os.ReadFile(copied) // absent where nothing had to change
			uses := strings.Contains(strings.Join(append(cmd.Args, cmd.Env...), " "), copied)
			if string(got) != want || uses != (want != "") {
				t.Errorf("%q: the copy is %q, the command %q %q", text, got, cmd.Args, cmd.Env)
			}
		}
	}
}
