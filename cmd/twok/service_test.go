package main

import (
	"testing"

	"twok/internal/daemon/setting"
	"twok/internal/ui"
)

// The installer stores each setting under the variable that the service's command reads, and a
// service with a health port has the --check that the installer runs.
func TestServiceKinds(t *testing.T) {
	for _, k := range serviceKinds() {
		own := k.command()
		if k.HealthListen != "" && flagNamed(own, "check") == nil {
			t.Errorf("%s cannot be checked", k.Name)
		}
		for _, s := range setting.Of(own) {
			if k.Variable(s.Name) != variable(own, s.Name) {
				t.Errorf("%s --%s is written as %s, and read as %s", k.Name, s.Name, k.Variable(s.Name), variable(own, s.Name))
			}
		}
	}
}

// A child reports its error to the installer as data, with no text for people beside it.
func TestErrorForParent(t *testing.T) {
	t.Parallel()
	out, code := program(t, nil, []string{ui.ChildVariable}, "proxy", "--check")
	rest, got := ui.CutFailure(out)
	want := ui.Failure{Message: "twok proxy needs --servers", Hint: "see `twok proxy --help`", Code: ui.ExitUsage}
	if got == nil || *got != want || rest != "" || code != ui.ExitUsage {
		t.Errorf("exit %d: %q", code, out)
	}
}
