package fault

import (
	"context"
	"fmt"
	"time"

	"twok/testing/lab/cluster"
)

// blip drops all packets between the sites for moments. TCP's back-off then keeps the members apart
// for longer than the link was down, which a stalled connection on loopback would not show.
func blip() []Fault {
	return []Fault{{
		Name: "blip", Roles: []string{Pair}, Needs: Needs{Namespaces: true},
		About: "the link is cut for 0.3 to 3 s, with etcd's own timing and claim-after 5s: nobody claims",
		Prepare: func(o *cluster.Options) {
			o.Real, o.AgentFlags = true, append(o.AgentFlags, "--claim-after", "5s")
		},
		Run: func(ctx context.Context, s *Stage) error {
			for _, ms := range []time.Duration{300, 1000, 1500, 2000, 2500, 3000} {
				begun := time.Now()
				down := func(ctx context.Context) error { return s.Wait(ctx, ms*time.Millisecond) }
				if err := do(ctx, asStep(s.CutLink), down, asStep(s.HealLink), s.WaitForResume); err != nil {
					return err
				}
				rec, err := s.WaitForWhole(ctx)
				if err != nil {
					return err
				}
				if rec.Generation != 1 {
					return fmt.Errorf("a cut of %d ms led to a failover", ms)
				}
				// Outages add up to a claim while the pair is down more than half of the time (P26).
				if err := s.Wait(ctx, time.Since(begun)); err != nil {
					return err
				}
			}
			return nil
		},
	}}
}
