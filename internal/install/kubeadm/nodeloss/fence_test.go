package nodeloss

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestFenceCommand(t *testing.T) {
	const node = "$(touch x) b" // no node has such a name, but a shell would show itself by it
	for script, want := range map[string]string{
		`test "$#,$1" = '1,` + node + `'`: "",
		"exit 3":                          "exit status 3",
		"kill $$":                         "signal: terminated",
		"(sleep 2; touch $0.late) & wait": "has not ended within",
	} {
		t.Run(script, func(t *testing.T) {
			program := writeScript(t, script)
			f := &fences{Settings: Settings{FenceCommand: program, FenceTimeout: time.Minute},
				onEnd: func() {}, commands: map[string]command{}, stops: map[string]context.CancelFunc{}}
			if strings.Contains(want, "within") {
				f.FenceTimeout = 200 * time.Millisecond
			}
			f.start(t.Context(), node, sign{})
			f.running.Wait()
			if c := f.results()[node]; (c.state == Off) != (want == "") || !strings.Contains(c.err, want) {
				t.Errorf("%+v, want %q", c, want)
			}
			if strings.Contains(want, "within") {
				time.Sleep(2500 * time.Millisecond)
				if _, err := os.Stat(program + ".late"); err == nil {
					t.Error("its child has gone on")
				}
			}
		})
	}
}

func writeScript(t *testing.T, script string) string {
	path := filepath.Join(t.TempDir(), "script")
	if err := os.WriteFile(path, []byte("#!/bin/sh\n"+script+"\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestFenceCommandThatCannotStart(t *testing.T) {
	program := writeScript(t, "")
	for path, want := range map[string]string{
		program: "", "fence": "no absolute path", program + " --off": "takes no arguments",
		filepath.Dir(program): "not executable",
	} {
		err := CheckFenceCommand(path)
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", path, err, want)
		}
	}
}
