package failover

import (
	"fmt"
	"slices"
	"testing"
)

// The agent of either site dies at each action of a whole failover, just before
// it is carried out or just after; it starts again, with its state directory or
// without, and the pair becomes whole without a violation.
func TestKilledAtEveryAction(t *testing.T) {
	hit := map[ActionKind]int{TransferLeadership: 1, RemoveVoter: 1} // of a drain: drain_test.go
	hit[UpdateURLs] = 1                                              // of a new address: TestNewAddress of the simulation
	hit[Halt] = 1                                                    // of a hand-over, after which etcd exits by itself too
	hit[Evict] = 1                                                   // each agent begins with it
	for _, k := range ActionKinds() {
		for _, who := range []int{0, 1} {
			for _, after := range []bool{false, true} {
				for _, forget := range []string{"", "forget"} {
					t.Run(fmt.Sprintf("%s/%d/after=%v/%s", k, who, after, forget), func(t *testing.T) {
						w := newWorld()
						s := w.sites[who]
						run := func(lines ...[]string) {
							for _, l := range lines {
								if err := w.command(l[0], l[1:]); err != nil {
									t.Fatal(l, err)
								}
							}
						}
						s.live = k.Reply() == MessageSaved
						s.unaware = k == SendStepDown
						killed := false
						kill := func() {
							i := slices.IndexFunc(s.queue, func(a Action) bool { return a.Kind == k })
							if killed || i < 0 {
								return
							}
							killed = true
							hit[k]++
							if after {
								s.perform(s.queue[i])
							}
							run([]string{"kill", s.name}, []string{"tick", "7"}, []string{"start", s.name, forget})
						}
						run([]string{"tick", "60"}, []string{"write", "3"})
						if k == Restart {
							run([]string{"raft", s.name, "differs"})
						}
						if k == RepairRaft {
							run([]string{"raft", s.name, "next-differs"})
						}
						run([]string{"cut"})
						if k == Undo { // the claimer's etcd does not start
							run([]string{"hold", s.name, "append"}, []string{"tick", "25"}, []string{"crash", s.name}, []string{"go", s.name})
						}
						run([]string{"hold", s.name, k.String()}, []string{"tick", "25"})
						kill()
						run([]string{"tick", "25"}, []string{"write", "3"})
						if l := w.leader(); l != nil {
							run([]string{"add", "e1", "learner", "at", l.other().name}) // left over from an aborted return
						}
						run([]string{"heal", "slow"}, []string{"tick", "20"})
						kill()
						run([]string{"tick", "20"})
						kill()
						run([]string{"boot", s.name}, []string{"arbiter", "a", "up"}, []string{"arbiter", "b", "up"}, []string{"go", "a"}, []string{"go", "b"}, []string{"tick", "200"})
						for _, v := range w.violate {
							t.Error(v)
						}
						if end := w.end(); end != "whole" {
							t.Errorf("ends in %s\n%s", end, w.out.String())
						}
					})
				}
			}
		}
	}
	for _, k := range ActionKinds() {
		if hit[k] == 0 {
			t.Errorf("nobody was ever killed at %s", k)
		}
	}
}
