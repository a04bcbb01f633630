package failover

import (
	"fmt"
	"slices"
	"testing"
)

// The agent of the member that stays dies at each action of a drain, just before it is carried out
// or just after, or loses the answer; the other agent never runs. The drain is completed all the
// same, and undrain brings the pair back.
func TestDrainKilledAtEveryAction(t *testing.T) {
	for _, k := range []ActionKind{ReadRecord, TransferLeadership, Sample, Swap, RemoveVoter} {
		for _, how := range []string{"before", "after", "forget", "lose", "nothing"} {
			for _, leads := range []string{"a", "b"} {
				t.Run(fmt.Sprintf("%s/%s/%s-leads", k, how, leads), func(t *testing.T) {
					w := newWorld()
					b := w.sites[1]
					run := func(lines ...[]string) {
						t.Helper()
						for _, l := range lines {
							if err := w.command(l[0], l[1:]); err != nil {
								t.Fatal(l, err)
							}
						}
					}
					run([]string{"tick", "60"}, []string{"prefer", leads}, []string{"tick", "40"}, []string{"write", "3"}, []string{"kill", "a"})
					if how == "lose" || how == "nothing" {
						run([]string{"next", "b", k.String(), how})
					} else {
						run([]string{"hold", "b", k.String()})
					}
					run([]string{"drain", "a"}, []string{"tick", "30"})
					if i := slices.IndexFunc(b.queue, func(a Action) bool { return a.Kind == k }); i >= 0 {
						if how != "before" {
							b.perform(b.queue[i])
						}
						run([]string{"kill", "b"}, []string{"tick", "5"}, []string{"start", "b", how})
					} else if b.held[k] && (k != TransferLeadership || leads == "a") {
						t.Errorf("b was never at %s", k)
					}
					run([]string{"go", "b"}, []string{"write", "3"}, []string{"tick", "60"}, []string{"start", "a"}, []string{"tick", "20"})
					a, rec := &w.sites[0].s, &w.rec
					if b.s.Phase != Alone || rec.Survivor.ID != idB || rec.Generation != 2 || a.Phase != Fenced || a.Why != Drained {
						t.Errorf("after the drain: a %s/%s, b %s, generation %d\n%s", a.Phase, a.Why, b.s.Phase, rec.Generation, w.out.String())
					}
					run([]string{"undrain"}, []string{"tick", "100"})
					if end := w.end(); end != "whole" || len(w.violate) > 0 {
						t.Errorf("ends in %s, %v\n%s", end, w.violate, w.out.String())
					}
				})
			}
		}
	}
}
