package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"twok/internal/install/systemd"
	"twok/internal/pair/failover"
	"twok/internal/ui"
)

// In a pod the arbiter's URL is a file of TWOK_CONFIG_DIR. The commands for an emergency find it
// there, and no file answers their questions.
func TestEmergencyInAPod(t *testing.T) {
	url, reg := claimStore(t, claimable(time.Hour, time.Now()))
	dir := t.TempDir()
	for name, value := range map[string]string{"arbiter": url, "yes": "true", "accept-data-loss": "true"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(value+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	t.Setenv("TWOK_CONFIG_DIR", dir)
	const claim = "claim --member bbbbbbbbbbbbbbbb --override-live-survivor --wait 0"
	for _, c := range []struct {
		args, in string
		code     int
		says     string
	}{
		{claim, "", ui.ExitUsage, "--accept-data-loss is required"},
		{claim + " --accept-data-loss", "", exitDeclined, "not confirmed"},
		{"forget --accept-data-loss --override-live-survivor", "", exitDeclined, "not confirmed"},
		{"init --old-arbiter " + url, "", ui.ExitUsage, "requires --rebind"},
		{claim + " --accept-data-loss", "bbbbbbbbbbbbbbbb\n", 0, "ordered"},
	} {
		var out strings.Builder
		a := app()
		a.Reader, a.Writer, a.ErrWriter = strings.NewReader(c.in), &out, &out
		code := ui.Report(&out, a.RunContext(t.Context(), strings.Fields("twok arbiter "+c.args)))
		if code != c.code || !strings.Contains(out.String(), c.says) {
			t.Errorf("%s: exit %d, want %d and %q:\n%s", c.args, code, c.code, c.says, &out)
		}
		if r, _ := current(t, reg); failover.Ordered(r, claimB) != (c.code == 0) {
			t.Errorf("%s: the record is %+v", c.args, r)
		}
	}
}

// The help of `twok service install agent` shows the defaults that it installs.
func TestInstalledDefaultsInHelp(t *testing.T) {
	shipped, err := systemd.ShippedSettings("systemd/agent.env")
	if err != nil {
		t.Fatal(err)
	}
	seen := 0
	for _, f := range agentService().installOptions().Settings {
		value := shipped.Get(envName(f.Names()[0]))
		if value == "" || strings.Contains(value, "/") { // an example of a file or a URL
			continue
		}
		if seen++; !strings.Contains(f.String(), "(default: "+value) {
			t.Errorf("%s is installed, but the help says: %s", value, f)
		}
	}
	if seen < 3 {
		t.Errorf("only %d settings were compared", seen)
	}
}
