package sim

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

// A sick site or link costs one takeover in each hold-down. The healthy site wins it, whichever
// site has led.
func TestHealthySiteWinsOnce(t *testing.T) {
	worseWithout := 0
	for _, seed := range calmSeeds(6, true) {
		for _, a := range []ailment{lossyLink, lossyCard, starved} {
			for sick := range 2 {
				story := fmt.Sprintf("whole 400 50:hold,400 60:sick,%d,%d,400", sick, a)
				right := func(r result) bool {
					return r.generation == 2 && r.leads && (a == lossyLink || r.leader != sick)
				}
				if r := tell(t, seed, story); !right(r) || r.end != "whole" {
					t.Errorf("%d %s: %+v", seed, story, r)
				}
				s, err := parse(fmt.Sprint(seed, " ", story))
				if err != nil {
					t.Fatal(err)
				}
				if !right(run(s, Off{Symptoms: true}, nil, nil)) {
					worseWithout++
				}
			}
		}
	}
	if worseWithout == 0 {
		t.Error("the stories end as well with agents that notice nothing")
	}
}

// A member that stays sick is tried again after its hold-down, and so costs another takeover.
func TestSickMemberIsTriedAgain(t *testing.T) {
	for _, seed := range calmSeeds(4, true) {
		const story = "whole 800 50:hold,80 60:sick,1,2,800"
		if r := tell(t, seed, story); r.generation < 3 || r.generation > 11 || r.end != "whole" {
			t.Errorf("seed %d: generation %d, and it ends %s", seed, r.generation, r.end)
		}
	}
}

// An impaired member still takes over from one that is lost.
func TestSickSurvivor(t *testing.T) {
	for _, seed := range calmSeeds(4, true) {
		if r := tell(t, seed, "whole 120 60:sick,0,1,400 60:off,1"); !r.leads {
			t.Errorf("seed %d: %+v", seed, r)
		}
	}
}

// The arbiter falls silent at each moment of a claim. When it is back, the takeover does not wait
// for the back-off.
func TestArbiterSilentDuringClaim(t *testing.T) {
	for _, seed := range calmSeeds(4, true) {
		for at := 70; at < 84; at++ {
			story := fmt.Sprintf("whole %d 50:minrun,0,200 60:off,1 %d:arb,0,2 %d:arbup", at+60, at, at+20)
			if r := tell(t, seed, story); !r.leads {
				t.Errorf("%d %s: %+v", seed, story, r)
			}
		}
	}
}

// The survivor is lost at each moment of a rejoin from an empty log. An order finds the old data.
func TestOrderRestoresData(t *testing.T) {
	restored := 0
	for _, seed := range calmSeeds(3, true) {
		for at := 120; at < 180; at += 2 {
			story := fmt.Sprintf("whole %d 50:rot,1 60:isolate,1 110:heal,0 110:arbup %d:off,0 %d:force,1",
				at+120, at, at+30)
			r := tell(t, seed, story)
			restored += r.during.Restored
			if r.during.BegunAnew > 0 && !r.leads {
				t.Errorf("%d %s: %+v", seed, story, r)
			}
		}
	}
	if restored == 0 {
		t.Error("no order came while the log was empty")
	}
}

// Schedules of long runs that have once broken a check.
func TestRareSchedules(t *testing.T) {
	text, err := os.ReadFile("testdata/rare.txt")
	if err != nil {
		t.Fatal(err)
	}
	s := newStats(t)
	for line := range strings.Lines(string(text)) {
		sc, err := parse(line)
		if err != nil {
			t.Fatal(err)
		}
		s.one(t, sc)
	}
}
