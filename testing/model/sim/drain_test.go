package sim

import "testing"

// People drain either member and pause the pair at any time, among all other trouble: all checks of
// doc.go hold, and the pair becomes whole once nobody is to be drained and the pauses have ended by
// themselves.
func TestDrains(t *testing.T) {
	if testing.Short() {
		t.Skip("make test-models runs this")
	}
	s := newStats(t)
	calm := 0
	for seed := uint64(1); seed <= 300; seed++ {
		s.one(t, drawDrains(seed, *flagSteps))
		sc := schedule{seed: seed, start: whole, steps: 140, events: []event{{40, "leave", []int{int(seed % 2)}}, {120, "undrain", nil}}}
		r := run(sc, Off{}, nil, nil)
		calm += r.drained
		if r.end != "whole" || len(r.violations) > 0 {
			t.Errorf("%s: without other trouble the end is %s %v", sc, r.end, r.violations)
		}
	}
	t.Logf("%d drains without other trouble, %d among it, and %s", calm, s.Drained, s)
	if calm < 200 || s.Drained < 10 {
		t.Error("the schedules reach too little")
	}
}
