package sim

import (
	"flag"
	"fmt"
	"slices"
	"testing"

	"twok/internal/pair/failover"
)

var flagLive = flag.Int("sim.live", 600, "schedules of TestLive")

// Live takeovers in random schedules: all checks of doc.go hold.
func TestLive(t *testing.T) {
	if testing.Short() {
		t.Skip("make test-models runs this")
	}
	s := newStats(t)
	for seed := uint64(1); seed <= uint64(*flagLive); seed++ {
		s.one(t, drawLive(seed, *flagSteps))
	}
	t.Logf("%d live takeovers; %s", s.Live, s)
	if s.Live < *flagLive/4 || s.Ends["whole"] < *flagLive*9/10 {
		t.Errorf("the schedules reach too little: %d live takeovers; %s", s.Live, s)
	}
}

// Each fault before each step: somebody leads well before the link heals, and the pair becomes whole.
func TestFaultBeforeEachLiveStep(t *testing.T) {
	for step := range liveSteps {
		for fault := range trapNoStart {
			for seed := range 4 {
				text := fmt.Sprintf("%d whole 160 0:swift 0:live,0 0:live,1 30:between,0,%d,%d,14 30:between,1,%[2]d,%[3]d,14 40:cut "+
					"120:echo,0,0 120:echo,1,0", seed, step, fault)
				s, err := parse(text)
				if err != nil {
					t.Fatal(err)
				}
				if r := run(s, Off{}, nil, nil); len(r.violations) > 0 || !r.leads || r.end != "whole" {
					t.Errorf("%s: %+v", text, r)
				}
			}
		}
	}
}

// With a short claim-after etcd is made to step down, whether it leads or follows, and no fault
// before that message keeps the pair from a leader.
func TestClaimOnTheAgentsEvidence(t *testing.T) {
	stepDown := slices.Index(liveSteps, failover.SendStepDown)
	for _, fault := range []string{"cut", "pause,0,60", "pause,1,60"} {
		for trap := range trapNoStart + 1 {
			traps := fmt.Sprintf("30:between,0,%d,%d,14 30:between,1,%[1]d,%[2]d,14", stepDown, trap)
			if trap == trapNoStart {
				traps = ""
			}
			text := fmt.Sprintf("1 whole 160 0:swift 0:live,0 0:live,1 %s 38:eager 40:%s "+
				"120:echo,0,0 120:echo,1,0", traps, fault)
			s, err := parse(text)
			if err != nil {
				t.Fatal(err)
			}
			r := run(s, Off{}, nil, nil)
			undisturbed := r.stepDowns > 0 && r.live == 1
			if len(r.violations) > 0 || !r.leads || r.end != "whole" || traps == "" && !undisturbed {
				t.Errorf("%s: %+v", text, r)
			}
		}
	}
}

// Without an entry etcd does not save the commit, and no takeover is live.
func TestCommitNeedsAnEntry(t *testing.T) {
	s, err := parse("1 whole 120 0:live,0 0:live,1 40:cut")
	if err != nil {
		t.Fatal(err)
	}
	with := run(s, Off{}, nil, nil)
	without := run(s, Off{Live: LiveOff{Entry: true}}, nil, nil)
	if with.live != 1 || without.live != 0 {
		t.Errorf("live takeovers: %d with the entry, %d without it", with.live, without.live)
	}
}
