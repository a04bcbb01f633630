package install

import (
	"strings"
	"testing"

	"twok/internal/daemon/check"
)

func TestAGrowingPairShowsTheWarningsThatStay(t *testing.T) {
	for name, stays := range map[string]bool{
		"arbiter-probe": true, "arbiter-circular": true, "peer-certificate": true, "dependents": true,
		"token": false, "initial-cluster": false, "next-start": false, "addresses": false,
	} {
		for _, stage := range []Stage{InPair, Single, Joining} {
			in, log := reinstalling(t)
			in.options.Stage = stage
			warning := check.Result{Name: name, State: check.Warning, Detail: "CAUSE", Remedy: "CURE"}
			noError(t, in.showChecks(nil, []check.Result{warning}))
			shown := strings.Contains(log.String(), "CAUSE") && strings.Contains(log.String(), "CURE")
			if shown != (stays || stage == InPair) {
				t.Errorf("%s in stage %d:\n%s", name, stage, log)
			}
		}
	}
}
