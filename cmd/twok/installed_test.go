package main

import (
	"bytes"
	"errors"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/urfave/cli/v2"

	"twok/internal/install/systemd"
	"twok/internal/ui"
	"twok/testing/lab"
)

func TestShareOfInstalledSettings(t *testing.T) {
	const (
		ours = "https://arbiter:7379/pair"
		own  = "https://127.0.0.1:2379"
		s3   = "s3://bucket/pair?endpoint=https://s3.example&region=x"
	)
	all, elsewhere := share{pair: true, credentials: true}, []string{"https://other:2379"}
	for name, c := range map[string]struct {
		aim       aim
		installed string
		want      share
	}{
		"no flag":               {aim{}, ours, all},
		"nothing is installed":  {aim{}, "", share{}},
		"the same arbiter":      {aim{arbiter: ours}, ours, all},
		"the own member":        {aim{members: []string{own}}, ours, all},
		"status of another one": {aim{members: elsewhere}, ours, share{}},
		"a claim with members":  {aim{members: elsewhere, needsArbiter: true}, ours, share{}},
		"lost-writes":           {aim{members: elsewhere, anyMembers: true}, ours, all},
		"another record": {aim{arbiter: ours + "2"}, ours,
			share{credentials: true, client: true}},
		"another pair": {aim{arbiter: ours + "2", members: elsewhere}, ours,
			share{credentials: true}},
		"another host":     {aim{arbiter: "https://b:7379/pair"}, ours, share{client: true}},
		"another port":     {aim{arbiter: "https://arbiter/pair"}, ours, share{client: true}},
		"plain text":       {aim{arbiter: "http://arbiter:7379/pair"}, ours, share{client: true}},
		"from another one": {aim{oldArbiter: "https://b:7379/pair"}, ours, share{pair: true}},
		"another key": {aim{arbiter: "s3://bucket/new?region=x&endpoint=https://s3.example"}, s3,
			share{credentials: true, client: true}},
		"another endpoint":  {aim{arbiter: "s3://bucket/pair?region=x"}, s3, share{client: true}},
		"another ConfigMap": {aim{arbiter: "configmap://n/b"}, "configmap://n/a", share{client: true}},
	} {
		if got := shareOf(c.aim, c.installed, own); got != c.want {
			t.Errorf("%s: %+v, want %+v", name, got, c.want)
		}
	}
}

func TestCredentialsOfTheEnvironmentWin(t *testing.T) {
	installed := map[string]string{"TWOK_ARBITER": "x", "TWOK_ARBITER_TOKEN_FILE": "x", "PATH": "x",
		"TWOK_ARBITER_CA_FILE": "x", "AWS_ACCESS_KEY_ID": "x", "AWS_REGION": "x", "HTTPS_PROXY": "x"}
	all := []string{"AWS_ACCESS_KEY_ID", "AWS_REGION", "HTTPS_PROXY", "TWOK_ARBITER_CA_FILE",
		"TWOK_ARBITER_TOKEN_FILE"}
	for given, replaced := range map[string]string{
		"AWS_PAGER=less": "", "TWOK_ARBITER_USER=": "", "TWOK_ARBITER_USER=me": "TWOK_ARBITER_TOKEN_FILE",
		"AWS_PROFILE=me": "AWS_ACCESS_KEY_ID", "AWS_ENDPOINT_URL_S3=http://x": "AWS_ACCESS_KEY_ID",
		"https_proxy=x": "HTTPS_PROXY", "TWOK_ARBITER_CA_FILE=y": "TWOK_ARBITER_CA_FILE",
	} {
		want := slices.DeleteFunc(slices.Clone(all), func(name string) bool { return name == replaced })
		got := slices.Sorted(maps.Keys(credentialsFrom(installed, []string{given})))
		if !slices.Equal(got, want) {
			t.Errorf("with %s: %q, want %q", given, got, want)
		}
	}
}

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
		{"status" + nobody, exitUnreached, false},
	} {
		code, said := withSettings(t, file, strings.Fields(c.command)...)
		if code != c.code || strings.Contains(said, "sudo") != c.sudo {
			t.Errorf("twok %s, which cannot read the file: exit code %d: %s", c.command, code, said)
		}
	}
}

// installAs makes these settings, and this twok-etcd.service, the installed ones for a test.
func installAs(t *testing.T, settings, unit string) {
	t.Helper()
	file, units := installedFile, unitDir
	t.Cleanup(func() { installedFile, unitDir = file, units })
	unitDir = t.TempDir()
	installedFile = filepath.Join(unitDir, "agent.env")
	err := errors.Join(os.WriteFile(installedFile, []byte(settings), 0o600),
		os.WriteFile(filepath.Join(unitDir, superviseUnit), []byte(unit), 0o600))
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

// endpointsOf returns whom a command would ask, and asks nobody.
func endpointsOf(t *testing.T, command *cli.Command, args ...string) (urls string, err error) {
	command.Action = func(c *cli.Context) error {
		urls = strings.Join(c.StringSlice("endpoints"), ",")
		return nil
	}
	app := &cli.App{Commands: []*cli.Command{operatesPair(command)},
		ExitErrHandler: func(*cli.Context, error) {}}
	err = app.RunContext(t.Context(), append([]string{"twok", command.Name}, args...))
	return urls, err
}

func TestMoveAsksTheInstalledMember(t *testing.T) {
	const ours, own = "TWOK_ARBITER=https://old.example/pair\n", "http://127.0.0.1:3379"
	move := []string{"--rebind", "--arbiter", "https://new.example/pair"}
	installAs(t, ours+"TWOK_CLIENT_URL="+own, "")
	if urls, err := endpointsOf(t, arbiterInitCommand(), move...); urls != own || err != nil {
		t.Errorf("a move asks %s: %v", urls, err)
	}
	if urls, err := endpointsOf(t, statusCommand(), move[1:]...); urls != ownEndpoint || err != nil {
		t.Errorf("the status of another record asks %s: %v", urls, err)
	}
	installAs(t, ours+"TWOK_DATA_DIR="+t.TempDir(), "")
	if urls, err := endpointsOf(t, arbiterInitCommand(), move...); ui.CodeOf(err) != exitNoLeader {
		t.Errorf("while the installed etcd is down, a move asks %s: %v", urls, err)
	}
}

func TestCheckHasEnvironmentOfUnit(t *testing.T) {
	installAs(t, "TWOK_ARBITER=https://arbiter/pair\nTWOK_MODE=observe", "[Service]")
	etcds := filepath.Join(unitDir, "etcd.env")
	systemctl := "#!/bin/sh\nprintf '%s\\n' 'Environment=ETCD_NAME=a ETCD_DATA_DIR=unit' " +
		"'EnvironmentFiles=" + etcds + " (ignore_errors=yes)' WorkingDirectory=/srv/etcd\n"
	err := errors.Join(os.WriteFile(etcds, []byte("ETCD_DATA_DIR=file"), 0o600),
		os.WriteFile(filepath.Join(unitDir, "systemctl"), []byte(systemctl), 0o755))
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", unitDir)
	t.Setenv("TWOK_MODE", "off")
	settings, err := systemd.ReadSettings(installedFile)
	if err != nil {
		t.Fatal(err)
	}
	cmd, err := checkCommand(t.Context(), settings)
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
