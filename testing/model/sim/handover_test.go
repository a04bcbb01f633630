package sim

import "testing"

// Sites stop by plan at any time, among all other trouble, and losers stop their etcd. All checks of
// doc.go hold, and the pair becomes whole without a person.
func TestHandOversAmongTrouble(t *testing.T) {
	if testing.Short() {
		t.Skip("make test-models runs this")
	}
	s := newStats(t)
	for seed := uint64(1); seed <= 400; seed++ {
		s.one(t, drawHandOvers(seed, *flagSteps))
	}
	t.Log(s)
}

// A site hands over. Either agent is killed at each of its next steps, or the other site is stopped
// at each tick, and the sites start in either order. The pair always becomes whole.
func TestHandOverCutShort(t *testing.T) {
	if testing.Short() {
		t.Skip("make test-models runs this")
	}
	handed, resets := 0, 0
	play := func(seed uint64, more ...event) result {
		events := append([]event{{40, "handover", []int{int(seed % 2), 25}}}, more...)
		sc := schedule{seed: seed, start: whole, steps: 140, events: events}
		r := run(sc, Off{}, nil, nil)
		if r.end != "whole" || len(r.violations) > 0 {
			t.Errorf("%s: the end is %s %v", sc, r.end, r.violations)
		}
		return r
	}
	for seed := uint64(1); seed <= 100; seed++ {
		if r := play(seed); r.handed > 0 { // a slow pair does not finish in time
			handed, resets = handed+1, resets+r.resets
		}
	}
	t.Logf("%d of 100 handed over without other trouble, and %d returned without their log", handed, resets)
	if handed < 70 || resets > 0 {
		t.Error("a member that hands over has to keep its log")
	}
	for seed := uint64(1); seed <= 4; seed++ {
		for step := 1; step <= 40; step++ {
			play(seed, event{40, "afuse", []int{0, step}})
			play(seed, event{40, "afuse", []int{1, step}})
			play(seed, event{40 + step, "handover", []int{1 - int(seed%2), 1 + 60*(step%2)}})
		}
	}
}
