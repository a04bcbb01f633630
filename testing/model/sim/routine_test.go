package sim

import "testing"

// Routine actions among all other trouble: all checks of doc.go hold.
func TestRoutineAmongTrouble(t *testing.T) {
	if testing.Short() {
		t.Skip("make test-models runs this")
	}
	s := newStats(t)
	const runs = 300
	for seed := uint64(1); seed <= runs; seed++ {
		s.one(t, drawRoutine(seed, *flagSteps))
	}
	if t.Log(s); s.Ends["whole"] < runs*9/10 {
		t.Errorf("the schedules reach too little: %s", s)
	}
}

// settled returns a whole pair on a network without loss or delay.
func settled(t *testing.T, seed uint64, off Off) *world {
	t.Helper()
	w := newWorld(seed, off)
	w.cfg.maxDelay = 0
	w.prepareStart(whole)
	if end, _ := w.endFaults(); end != "whole" {
		t.Fatalf("seed %d: the pair begins as %s", seed, end)
	}
	return w
}

// claimsWithin says whether the agent of a site claims the record within so many claim-afters.
func (w *world) claimsWithin(s *site, claimAfters int) bool {
	before := w.reg.rec.Generation
	for range claimAfters * int(s.a.st.P.ClaimAfter) {
		if w.tick(); w.reg.rec.Generation > before {
			return w.reg.rec.Survivor.ID == s.disk.id
		}
	}
	return false
}

func (w *world) endsWhole(t *testing.T, seed uint64) {
	t.Helper()
	if end, _ := w.endFaults(); end != "whole" || len(w.violations) > 0 {
		t.Errorf("seed %d: the end is %s %v", seed, end, w.violations)
	}
}

// The member beside a crash loop takes over. Without the rule it mostly does not.
func TestCrashLoop(t *testing.T) {
	const runs = 40
	with, without := 0, 0
	for seed := uint64(1); seed <= runs; seed++ {
		w := settled(t, seed, Off{})
		w.sites[seed%2].loopsTo = w.now + 1000
		if w.claimsWithin(w.sites[1-seed%2], 4) {
			with++
		}
		w.endsWhole(t, seed)

		w = settled(t, seed, Off{Flapping: true})
		w.sites[seed%2].loopsTo = w.now + 1000
		if w.claimsWithin(w.sites[1-seed%2], 4) {
			without++
		}
	}
	t.Logf("%d of %d take over, and %d without the rule", with, runs, without)
	// One election that lasts for claim-after lets either member claim.
	if with < runs*9/10 || without > runs/2 {
		t.Fail()
	}
}

// A cluster that answered at the other site for a while does not prevent the takeover.
func TestForeignCluster(t *testing.T) {
	for seed := uint64(1); seed <= 20; seed++ {
		w := settled(t, seed, Off{})
		w.foundCluster(w.sites[seed%2], 3*w.cfg.election, seed%4 < 2)
		if !w.claimsWithin(w.sites[1-seed%2], 4) {
			t.Errorf("seed %d: no takeover:%s", seed, w.show())
		}
		w.endsWhole(t, seed)
	}
}

// Either member gets a new address, at each tick of a failover and of the rejoin.
func TestNewAddress(t *testing.T) {
	for at := range 90 {
		for site := range 2 {
			sc := schedule{seed: uint64(at + 1), start: whole, steps: 140, events: []event{
				{30, "halt", []int{1, 50}}, {30 + at, "relocate", []int{site, 5}}}}
			if r := run(sc, Off{}, nil, nil); r.end != "whole" || len(r.violations) > 0 {
				t.Errorf("%s: the end is %s %v", sc, r.end, r.violations)
			}
		}
	}
}
