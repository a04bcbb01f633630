package install

import (
	"strings"
	"testing"

	"twok/internal/daemon/check"
)

func TestAGrowingPairShowsTheWarningsThatStay(t *testing.T) {
	for _, c := range []struct {
		name             string
		editsEtcd, shown bool
	}{
		{"arbiter-probe", true, true}, {"arbiter-circular", true, true}, {"peer-certificate", true, true},
		{"initial-cluster", false, true}, {"initial-cluster", true, false},
		{"next-start", false, true}, {"next-start", true, false},
		{"token", false, false},
	} {
		for _, stage := range []Stage{Single, Joining} {
			in, log := reinstalling(t)
			in.options.Stage = stage
			in.editsEtcd = c.editsEtcd
			warning := check.Result{Name: c.name, State: check.Warning, Detail: "CAUSE", Remedy: "CURE"}
			noError(t, in.showChecks(nil, []check.Result{warning}))
			shown := strings.Contains(log.String(), "CAUSE") && strings.Contains(log.String(), "CURE")
			if shown != c.shown {
				t.Errorf("%+v in stage %d:\n%s", c, stage, log)
			}
		}
	}
}
