package main

import (
	"bytes"
	"cmp"
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/urfave/cli/v2"

	"twok/internal/daemon/setting"
	etcdsettings "twok/internal/etcd/settings"
	"twok/internal/install"
	"twok/internal/status"
	"twok/internal/ui"
	"twok/testing/lab"
)

// withSettings runs the program, because a command puts credentials into its environment. As root
// it runs as nobody.
func withSettings(t *testing.T, file string, args ...string) (code int, said string) {
	t.Helper()
	cmd := exec.CommandContext(lab.Context(t), filepath.Join(filepath.Dir(file), "twok"), args...)
	var out bytes.Buffer
	cmd.Env, cmd.Stdout, cmd.Stderr = []string{"TWOK_SETTINGS_FILE=" + file}, &out, &out
	if os.Geteuid() == 0 {
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: 65534, Gid: 65534}}
	}
	if err := cmd.Run(); cmd.ProcessState == nil {
		t.Fatal(err)
	}
	return cmd.ProcessState.ExitCode(), out.String()
}

func TestInstalledSettings(t *testing.T) {
	var authorization atomic.Value
	store := func() string {
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			authorization.Store(r.Host + r.URL.Path + " " + r.Header.Get("Authorization"))
			w.WriteHeader(http.StatusForbidden)
		}))
		t.Cleanup(s.Close)
		return strings.TrimPrefix(s.URL, "http://")
	}
	ours, other := store(), store()
	dir := t.TempDir()
	file := filepath.Join(dir, "agent.env")
	program, err := os.ReadFile(lab.Twok(t))
	if err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string]string{"twok": string(program), "token": "secret\n",
		"settings/arbiter": "http://" + ours + "/pair\n",
		"agent.env": "TWOK_CONFIG_DIR=" + dir + "/settings\nTWOK_JSON=true\n" +
			`TWOK_ARBITER_TOKEN_FILE="` + dir + `/token"` + "\n"} {
		path := filepath.Join(dir, name)
		err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755),
			os.WriteFile(path, []byte(text), 0o755))
		if err != nil {
			t.Fatal(err)
		}
	}
	if err := errors.Join(os.Chmod(dir, 0o755), os.Chmod(filepath.Dir(dir), 0o755)); err != nil {
		t.Fatal(err)
	}
	nobody := " --endpoints " + lab.FreeAddress(t) + " --agents " + lab.FreeAddress(t) +
		" --timeout 1s"
	for command, want := range map[string]string{
		"arbiter show":              ours + "/pair Bearer secret",
		"arbiter history":           ours + "/pair Bearer secret",
		"pause":                     ours + "/pair Bearer secret",
		"resume":                    ours + "/pair Bearer secret",
		"undrain":                   ours + "/pair Bearer secret",
		"lost-writes --data-dir /x": ours + "/pair Bearer secret",
		"arbiter claim --accept-data-loss --member a":   ours + "/pair Bearer secret",
		"arbiter forget --accept-data-loss":             ours + "/pair Bearer secret",
		"arbiter probe":                                 ours + "/pair.probe.cli Bearer secret",
		"arbiter show --arbiter http://" + ours + "/b":  ours + "/b Bearer secret",
		"arbiter show --arbiter http://" + other + "/b": other + "/b ",
		"arbiter probe http://" + other + "/b":          other + "/b.probe.cli ",
		"status" + nobody:                               "",
		"hand-over":                                     "",
	} {
		authorization.Store("")
		_, said := withSettings(t, file, strings.Fields(command)...)
		if got := authorization.Load(); got != want || strings.Contains(said, "secret") {
			t.Errorf("twok %s asks %q, want %q: %s", command, got, want, said)
		}
	}

	for _, command := range []string{"arbiter forget --accept-data-loss", "arbiter init --rebind",
		"arbiter claim --accept-data-loss --member a", "drain"} {
		authorization.Store("")
		args := append(strings.Fields(command), "--endpoints", lab.FreeAddress(t))
		code, said := withSettings(t, file, args...)
		asked := authorization.Load() != ""
		if code != ui.ExitUsage || !strings.Contains(said, "needs --arbiter") || asked {
			t.Errorf("twok %s with another pair's endpoints: exit code %d: %s", command, code, said)
		}
	}

	if err := os.Chmod(file, 0); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		command string
		code    int
		sudo    bool
	}{
		{"arbiter show", ui.ExitUsage, true},
		{"agent --check", ui.ExitUsage, true},
		{"arbiter show --arbiter http://" + other + "/b", exitForbidden, false},
		{"status" + nobody, status.ExitUnreached, false},
	} {
		code, said := withSettings(t, file, strings.Fields(c.command)...)
		if code != c.code || strings.Contains(said, "sudo") != c.sudo {
			t.Errorf("twok %s, which cannot read the file: exit code %d: %s", c.command, code, said)
		}
	}
}

// installAs makes these settings the installed ones for a test, without a unit.
func installAs(t *testing.T, settings string) {
	t.Helper()
	file, units := install.DefaultSettingsFile, install.UnitDir
	t.Cleanup(func() { install.DefaultSettingsFile, install.UnitDir = file, units })
	install.UnitDir = t.TempDir()
	install.DefaultSettingsFile = filepath.Join(install.UnitDir, "agent.env")
	if err := os.WriteFile(install.DefaultSettingsFile, []byte(settings), 0o600); err != nil {
		t.Fatal(err)
	}
}

// endpointsOf returns whom a command would ask, and asks nobody.
func endpointsOf(t *testing.T, command *cli.Command, args ...string) (urls string, err error) {
	command.Action = func(c *cli.Context) error {
		urls = cmp.Or(setting.Of(command).Named("endpoints").Text(), etcdsettings.DefaultClientURL)
		return nil
	}
	loadSettings(command)
	app := &cli.App{Commands: []*cli.Command{command},
		ExitErrHandler: func(*cli.Context, error) {}}
	err = app.RunContext(t.Context(), append([]string{"twok", command.Name}, args...))
	return urls, err
}

func TestMoveAsksTheInstalledMember(t *testing.T) {
	const ours, own = "TWOK_ARBITER=https://old.example/pair\n", "http://127.0.0.1:3379"
	move := []string{"--rebind", "--arbiter", "https://new.example/pair"}
	installAs(t, ours+"TWOK_CLIENT_URL="+own)
	if urls, err := endpointsOf(t, arbiterInitCommand(), move...); urls != own || err != nil {
		t.Errorf("a move asks %s: %v", urls, err)
	}
	if urls, err := endpointsOf(t, statusCommand(), move[1:]...); urls != etcdsettings.DefaultClientURL || err != nil {
		t.Errorf("the status of another record asks %s: %v", urls, err)
	}
	installAs(t, ours+"TWOK_DATA_DIR="+t.TempDir())
	if urls, err := endpointsOf(t, arbiterInitCommand(), move...); ui.CodeOf(err) != exitNoLeader {
		t.Errorf("while the installed etcd is down, a move asks %s: %v", urls, err)
	}
}
