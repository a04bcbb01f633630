package fault

import (
	"context"
	"fmt"

	"twok/testing/lab"
	"twok/testing/lab/cluster"
)

// distant are the faults of sites that are far apart.
func distant() []Fault {
	return []Fault{
		{
			Name: "far", Claims: 1, Roles: []string{Pair}, Needs: Needs{Namespaces: true},
			About: "certificates on all ports, and 200 ms to the other member and to the arbiter: a cut, and the rejoin",
			Prepare: func(o *cluster.Options) {
				o.TLS = true
				o.Links = "far"
			},
			Run: failover,
		},
		{
			Name: "store-late", Claims: 2, Roles: []string{Pair}, Needs: lying,
			About: "the follower is cut off, and the leader's calls to the arbiter are slow or lost: it takes over without a second stop of its etcd",
			Prepare: func(o *cluster.Options) {
				o.Lies = true
				o.AgentFlags = append(o.AgentFlags, "--min-run", "10m") // a claim that is given up is not made again
			},
			Run: func(ctx context.Context, s *Stage) error {
				for _, lie := range []cluster.Lie{cluster.Slow, cluster.Lossy} {
					if err := claimDespite(ctx, s, lie); err != nil {
						return err
					}
				}
				return nil
			},
		},
	}
}

func claimDespite(ctx context.Context, s *Stage, lie cluster.Lie) error {
	if _, err := s.WaitForWhole(ctx); err != nil {
		return err
	}
	leader, err := s.Cluster.Leader(ctx)
	if err != nil {
		return err
	}
	s.Note("the store %s, %s", lie, leader)
	s.Liar.SetLie(lie, leader)
	if err := s.Cluster.Isolate(lab.Other(leader)); err != nil {
		return err
	}
	if err := s.WritesAt(ctx, leader, 80); err != nil {
		return err
	}
	if err := lab.Retry(ctx, "the takeover", func(ctx context.Context) error { return s.CheckSurvivor(ctx, leader) }); err != nil {
		return err
	}
	if s.Liar.Count(lie) < 2 {
		return fmt.Errorf("the store has hindered only %d calls", s.Liar.Count(lie))
	}
	s.Liar.SetLie(cluster.Honest, "")
	return s.HealAll()
}
