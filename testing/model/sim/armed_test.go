package sim

import "testing"

// Agents that are blind or barred, among all other trouble: all checks of doc.go hold.
func TestArmed(t *testing.T) {
	s := newStats(t)
	const runs = 200
	for seed := uint64(1); seed <= runs; seed++ {
		s.one(t, drawArmed(seed, *flagSteps))
	}
	if t.Log(s); s.Ends["whole"] < runs*9/10 {
		t.Errorf("the schedules reach too little: %s", s)
	}
}

// Blind agents beside a healthy pair claim nothing. They do if blindness counts as no leader.
func TestBlind(t *testing.T) {
	for seed := uint64(4); seed <= 40; seed += 4 {
		sc := schedule{seed: seed, start: whole, steps: 200,
			events: []event{{80, "blind", []int{0, 110}}, {80, "blind", []int{1, 110}}}}
		seeing := run(schedule{seed: seed, start: whole, steps: 80}, Off{}, nil, nil) // a slow start may claim
		if r := run(sc, Off{}, nil, nil); r.generation != seeing.generation || r.end != "whole" || len(r.violations) > 0 {
			t.Errorf("%s: %+v", sc, r)
		}
		if r := run(sc, Off{Blind: true}, nil, nil); r.generation == seeing.generation {
			t.Errorf("%s: nobody claims without the rule either", sc)
		}
	}
}
