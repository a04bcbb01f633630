package fault

import (
	"context"
	"errors"
	"time"

	"twok/testing/lab/cluster"
)

// crashLoop lets an etcd come back only for moments, so that no single outage lasts for claim-after.
func crashLoop() []Fault {
	return []Fault{{
		Name: "crash-loop", Roles: bothRoles, Claims: 1, Needs: Needs{Modes: []string{"signal"}},
		About: "the target's etcd dies 0.2 s after each time that it has a leader, and is restarted " +
			"after 1 s, with etcd's own timing and claim-after 5s: the other member takes over",
		Prepare: func(o *cluster.Options) {
			o.Real, o.AgentFlags = true, append(o.AgentFlags, "--claim-after", "5s")
		},
		Run: func(ctx context.Context, s *Stage) error {
			site, began := s.Site(s.Target), time.Now()
			for rounds := 0; s.CheckSurvivor(ctx, s.Other()) != nil; rounds++ {
				if rounds == 20 {
					return errors.New("no takeover in 20 crashes")
				}
				site.PauseRestarter()
				if _, err := s.killEtcd(s.Target); err != nil {
					return err
				}
				down := func(ctx context.Context) error { return s.Wait(ctx, time.Second) }
				up := func(ctx context.Context) error { return s.Wait(ctx, 200*time.Millisecond) }
				if err := do(ctx, down, asStep(site.StartEtcd), s.targetHasLeader, up); err != nil {
					return err
				}
			}
			s.Note("%s has taken over, %v after the first crash", s.Other(), time.Since(began))
			return s.WaitForResume(ctx)
		},
	}}
}

// targetHasLeader waits until the target's etcd has a leader, or the other member has taken over.
func (s *Stage) targetHasLeader(ctx context.Context) error {
	for ctx.Err() == nil && s.CheckSurvivor(ctx, s.Other()) != nil {
		ask, cancel := context.WithTimeout(ctx, 200*time.Millisecond)
		st, err := s.Site(s.Target).Status(ask)
		cancel()
		if err == nil && st.Leader != 0 {
			break
		}
	}
	return ctx.Err()
}
