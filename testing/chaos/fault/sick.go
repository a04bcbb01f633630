package fault

import (
	"context"
	"errors"
	"fmt"
	"time"

	"twok/testing/lab"
	"twok/testing/lab/cluster"
	"twok/testing/lab/network"
)

// sick are the faults of members that are slow or lossy, and alive. They have the installer's timing.
func sick() []Fault {
	allRoles := []string{Leader, Follower, Pair}
	installed := func(o *cluster.Options) {
		o.Real, o.AgentFlags = true, append(o.AgentFlags, "--claim-after", "5s")
	}
	return []Fault{
		{
			Name: "sick-disk", Roles: allRoles, Needs: Needs{Strace: true}, Prepare: installed,
			About: "each sync takes 400 ms: nobody claims, and the status names the disk",
			Run: func(ctx context.Context, s *Stage) error {
				return s.whileSick(ctx, cluster.SlowSyncs(400*time.Millisecond), 0, s.namesDisk)
			},
		},
		{
			Name: "sick-process", Roles: allRoles, Prepare: installed,
			About: "etcd stands still most of the time: the other member takes over, once",
			Run: func(ctx context.Context, s *Stage) error {
				return s.whileSick(ctx, cluster.Starved(s.Rand.Uint64()), 1, s.healthySiteWins)
			},
		},
		{
			Name: "sick-network", Roles: allRoles, Needs: Needs{Namespaces: true}, Prepare: installed,
			About: "a site loses 40 % of its packets: the other member takes over, once",
			Run: func(ctx context.Context, s *Stage) error {
				return s.whileSick(ctx, cluster.LossySite(network.Loss40), 1, s.healthySiteWins)
			},
		},
		{
			Name: "sick-link", Roles: []string{Pair}, Needs: Needs{Namespaces: true}, Prepare: installed,
			Claims: 1,
			About:  "the link loses 20 % of its packets: one takeover, and the learner says why it waits",
			Run: func(ctx context.Context, s *Stage) error {
				return s.whileSick(ctx, cluster.LossyLink(network.Loss20), 1, s.learnerWaits)
			},
		},
		{
			Name: "sick-full-link", Roles: allRoles, Needs: Needs{Namespaces: true},
			About: "a backup fills the link between the members: the writes go on",
			Prepare: func(o *cluster.Options) {
				installed(o)
				o.Links = "thin"
			},
			Run: func(ctx context.Context, s *Stage) error {
				return s.whileSick(ctx, cluster.FullLink(8), 1, func(ctx context.Context) error {
					return errors.Join(s.Wait(ctx, 12*time.Second), s.Writes(ctx, 20))
				})
			},
		},
	}
}

func (s *Stage) sickSites() []string {
	if s.Role == Pair {
		return lab.Sites[:]
	}
	return []string{s.Target}
}

// whileSick keeps the target sick, or both sites, until expect returns.
func (s *Stage) whileSick(ctx context.Context, a cluster.Ailment, mostTakeovers int,
	expect func(context.Context) error) error {
	before, err := s.Record(ctx)
	if err != nil {
		return err
	}
	s.Note("%v fall sick", s.sickSites())
	cure := s.Sicken(ctx, a, s.sickSites()...)
	if err := errors.Join(expect(ctx), cure()); err != nil {
		return err
	}
	s.Note("all are well again")
	after, err := s.WaitForWhole(ctx)
	if n := after.HistoryCount() - before.HistoryCount(); err == nil && n > mostTakeovers {
		err = fmt.Errorf("%d takeovers, and this fault may cost %d", n, mostTakeovers)
	}
	return errors.Join(err, s.WaitForResume(ctx))
}

func (s *Stage) namesDisk(ctx context.Context) error {
	return lab.Retry(ctx, "wait until the status names the disk", func(ctx context.Context) error {
		pause(ctx, 200*time.Millisecond)
		h, err := s.Site(s.sickSites()[0]).Health(ctx)
		if err == nil && h.Slow.Cause != "disk" && h.Generation == 1 {
			err = fmt.Errorf("%s, slow: %+v", h, h.Slow)
		}
		return err
	})
}

// healthySiteWins expects nothing of two sick sites, where either may take over, or neither.
func (s *Stage) healthySiteWins(ctx context.Context) error {
	if s.Role == Pair {
		return s.Wait(ctx, 20*time.Second)
	}
	if err := s.WaitForConfirmation(ctx); err != nil {
		return err
	}
	return errors.Join(s.CheckSurvivor(ctx, s.Other()), s.Writes(ctx, 80))
}

func (s *Stage) learnerWaits(ctx context.Context) error {
	if err := s.WaitForConfirmation(ctx); err != nil {
		return err
	}
	rec, err := s.Record(ctx)
	if err != nil {
		return err
	}
	return s.WaitForReason(ctx, lab.Other(rec.Survivor.Name), "not-keeping-up")
}
