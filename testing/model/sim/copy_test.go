package sim

import "testing"

// Copies of either member's disk are started elsewhere at any time, at once or later, and claim if
// their data allow it: all checks of doc.go hold. A pair that is whole then, and has no other
// trouble, goes on.
func TestCopies(t *testing.T) {
	if testing.Short() {
		t.Skip("make test-models runs this")
	}
	s := newStats(t)
	calm := 0
	for seed := uint64(1); seed <= 300; seed++ {
		s.one(t, drawCopies(seed, *flagSteps))
		sc := schedule{seed: seed, start: whole, steps: 140, events: []event{{60, "copy", []int{int(seed % 2), 0}}}}
		if r := run(sc, Off{}, nil, nil); r.copied > 0 {
			if calm++; r.end != "whole" || len(r.violations) > 0 {
				t.Errorf("%s: a copy claimed beside a whole pair, which ends %s %v", sc, r.end, r.violations)
			}
		}
	}
	t.Logf("%d pairs without other trouble, and %s", calm, s)
	if calm < 200 || s.Copied < 10 {
		t.Error("the schedules reach too little")
	}
}
