package machines

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"twok/testing/lab"
	"twok/testing/lab/fleet"
)

// trial is a row of the benchmark.
type trial struct {
	name        string
	fault       func(*lab.Machine)
	hitsPrimary bool
}

// BenchmarkPatroni is the table of docs/testing.md: the same faults on a pair with twok, and on
// three plain members. TestPatroni checks what twok promises in them.
func BenchmarkPatroni(b *testing.B) {
	fleet.Want(b)
	for _, name := range []string{"twok", "three"} {
		b.Run(name, func(b *testing.B) {
			s := newSites(b, patroniSetup{threeMembers: name == "three"})
			if !s.threeMembers {
				s.followPage()
			}
			gaps := map[string][]time.Duration{}
			for b.Loop() {
				s.round(gaps)
			}
			for name, all := range gaps {
				slices.Sort(all)
				b.ReportMetric(all[len(all)/2].Seconds(), name+"-s")
			}
		})
	}
}

// round adds the gap of each trial, and ends with Patroni's default settings.
func (s *sites) round(gaps map[string][]time.Duration) {
	measure := func(t trial) { gaps[t.name] = append(gaps[t.name], s.measure(t)) }
	measure(trial{"partition", s.cutLink, false})
	measure(trial{"replica-power-loss", s.powerOff, false})
	measure(trial{"primary-isolated", s.cutOff, true})
	measure(trial{"primary-power-loss", s.powerOff, true})
	measure(trial{"primary-shutdown", s.shutDown, true})

	s.a.Run(setSynchronous + "true")
	awaitSynchronous(s.a)
	measure(trial{"synchronous-partition", s.cutLink, false})
	s.a.Run(s.shortenTimers())
	awaitSynchronous(s.a)
	measure(trial{"synchronous-partition-short-timers", s.cutLink, false})
	s.a.Run(setSynchronous + "false -s loop_wait=10 -p wal_sender_timeout=60s; sleep 12")
}

// measure begins with etcd's leader at the primary's site, where twok's weight puts it.
func (s *sites) measure(t trial) time.Duration {
	hit := s.awaitPrimary(time.Now())
	s.replicates(hit)
	if s.threeMembers {
		hit.Eventually(fmt.Sprintf(`id=$(etcdctl member list | awk -F ', ' '$3 == "%s" { print $1 }')
			etcdctl --endpoints a:2379,b:2379,arbiter:2379 move-leader "$id"`, hit.Name))
	} else {
		wouldSurvive(hit)
	}
	if !t.hitsPrimary {
		hit = s.other(hit)
	}
	began := time.Now()
	t.fault(hit)
	time.Sleep(lockTime)
	primary := s.awaitPrimary(time.Now())
	// Debian's Patroni reads an outdated lock from its isolated member. If the partition ends
	// then, it can take that lock from the new primary, which would spoil the next trials.
	if t.hitsPrimary && hit.IsOn() {
		hit.Run("systemctl stop patroni")
	}
	s.endFault(hit)
	hit.Run("systemctl start patroni")
	s.replicates(primary)
	if s.threeMembers { // a member catches up some time after the partition has ended
		primary.Eventually("etcdctl endpoint health --cluster")
	}
	gap := s.longestGap(began)
	s.Logf("FIGURE %s at %s: the longest gap is %v, and the primary is at %s",
		t.name, hit.Name, gap, primary.Name)
	return gap
}

// awaitPrimary returns the machine that commits after a moment.
func (s *sites) awaitPrimary(since time.Time) (primary *lab.Machine) {
	lab.Until(s, "a site commits", func() bool {
		time.Sleep(500 * time.Millisecond)
		for _, m := range []*lab.Machine{s.a, s.b} {
			if m.IsOn() && len(s.commits(m, since)) > 0 {
				primary = m
			}
		}
		return primary != nil
	})
	return primary
}
