package sim

import "testing"

func TestReloads(t *testing.T) {
	if testing.Short() {
		t.Skip("make test-models runs this")
	}
	s := newStats(t)
	const runs = 300
	for seed := uint64(1); seed <= runs; seed++ {
		s.one(t, drawReloads(seed, *flagSteps))
	}
	t.Log(s)
	if s.Ends["whole"] < runs*2/3 {
		t.Errorf("the schedules reach too little: %s", s)
	}
}
