package sim

import "testing"

// The survivor's etcd does not start, among all other trouble: all checks of doc.go hold. Without
// other trouble the other member leads before the first one can start again.
func TestGivenBack(t *testing.T) {
	if testing.Short() {
		t.Skip("make test-models runs this")
	}
	s := newStats(t)
	calm, leads := 0, 0
	for seed := uint64(1); seed <= 400; seed++ {
		s.one(t, drawFailedStarts(seed, *flagSteps))
		site := int(seed % 2)
		sc := schedule{seed: seed, start: whole, steps: 240, events: []event{{40, "cut", nil}, {40 + int(seed%40), "dud", []int{site}}}}
		r := run(sc, Off{}, nil, nil)
		if r.undone > 0 && r.armed { // a slow pair is not whole yet at the cut
			calm++
			if r.leads {
				leads++
			}
		}
		if r.end != "whole" || len(r.violations) > 0 {
			t.Errorf("%s: without other trouble the end is %s %v", sc, r.end, r.violations)
		}
	}
	t.Logf("%d claims given back without other trouble, %d among it, and %s", calm, s.Undone, s)
	if calm < 20 || leads < calm || s.Undone < 10 {
		t.Errorf("the schedules reach too little, or the other member does not lead after %d of them", calm-leads)
	}
}
