package install

import (
	"strings"
	"testing"

	"twok/internal/daemon/check"
	"twok/internal/pair/preflight"
)

func TestAGrowingPairShowsTheWarningsThatStay(t *testing.T) {
	const all = preflight.SetByExistingState | preflight.SetByRestart | preflight.SetByMemberUpdate
	for _, c := range []struct {
		name  string
		cured preflight.Trait
		shown bool
	}{
		{"arbiter-probe", all, true}, {"arbiter-circular", all, true},
		{"peer-certificate", all, true}, {"dependents", all, true},
		{"initial-cluster", preflight.SetByRestart, true}, {"initial-cluster", all, false},
		{"next-start", 0, true}, {"next-start", all, false},
		{"token", 0, false},
	} {
		for _, stage := range []Stage{Single, Joining} {
			in, log := reinstalling(t)
			in.options.Stage = stage
			in.cured = c.cured
			warning := check.Result{Name: c.name, State: check.Warning, Detail: "CAUSE", Remedy: "CURE"}
			noError(t, in.showChecks(nil, []check.Result{warning}))
			shown := strings.Contains(log.String(), "CAUSE") && strings.Contains(log.String(), "CURE")
			if shown != c.shown {
				t.Errorf("%+v in stage %d:\n%s", c, stage, log)
			}
		}
	}
}
