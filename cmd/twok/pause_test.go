package main

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"twok/internal/ui"
)

// What pause and resume write, print and refuse.
func TestPause(t *testing.T) {
	t.Parallel()
	url, reg := claimStore(t, claimable(time.Minute, time.Now()))
	dir := t.TempDir() // the agent's settings, as a pod has them
	if err := os.WriteFile(filepath.Join(dir, "arbiter"), []byte(url), 0o600); err != nil {
		t.Fatal(err)
	}
	twok := func(args ...string) (string, int) {
		var out bytes.Buffer
		code := run(t.Context(), append([]string{"twok"}, args...), &out, &out)
		return out.String(), code
	}
	for _, c := range []struct {
		args  []string
		code  int
		says  string
		pause bool
		lasts time.Duration
	}{
		{[]string{"pause", "--arbiter", url, "--for", "90m", "--reason", "new switch"}, 0, ": new switch\n", true, 90 * time.Minute},
		{[]string{"pause", "--arbiter", url, "--for", "0", "--json"}, 0, `{"paused":true,"note":"paused by `, true, 0},
		{[]string{"pause", "--arbiter", url}, 0, " until about 20", true, 2 * time.Hour},
		{[]string{"pause", "--arbiter", url, "--for", "-1s"}, ui.ExitUsage, "at least 1s", true, 2 * time.Hour},
		{[]string{"pause", "--arbiter", url, "1h"}, ui.ExitUsage, "takes no argument", true, 2 * time.Hour},
		{[]string{"resume", "--config-dir", dir}, 0, "not paused", false, 0},
		{[]string{"resume", "--arbiter", url, "--json"}, 0, `{"paused":false,"note":""}`, false, 0},
		{[]string{"resume", "--arbiter", "http://127.0.0.1:1/pair"}, exitUnavailable, "hint: ", false, 0},
	} {
		out, code := twok(c.args...)
		r, _ := current(t, reg)
		if code != c.code || !strings.Contains(out, c.says) || r.Pause != c.pause || r.PauseFor != c.lasts.Milliseconds() || (r.Note != "") != c.pause {
			t.Errorf("%q: exit %d, pause %t for %d ms, note %q:\n%s", c.args, code, r.Pause, r.PauseFor, r.Note, out)
		}
	}
}
