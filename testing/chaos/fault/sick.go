package fault

import (
	"context"
	"errors"
	"fmt"
	"time"

	"twok/testing/chaos/trace"
	"twok/testing/lab"
	"twok/testing/lab/cluster"
	"twok/testing/lab/network"
)

// installedClaimAfter is the installer's claim-after.
const installedClaimAfter = 3 * time.Second

// sick are the faults of members that are slow or lossy, and alive. They have the installer's timing.
func sick() []Fault {
	allRoles := []string{Leader, Follower, Pair}
	installed := func(o *cluster.Options) {
		o.Real = true
		o.AgentFlags = append(o.AgentFlags, "--claim-after", installedClaimAfter.String(),
			"--hold-down", "5s")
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
			About: "a site loses 40 % of its packets: it lets the other member claim first",
			Run: func(ctx context.Context, s *Stage) error {
				return s.whileSick(ctx, cluster.LossySite(network.Loss40), 1, s.lossySiteWaits)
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
		{
			Name: "sick-queue", Roles: []string{Leader, Follower}, Needs: Needs{Namespaces: true},
			About: "a backup fills a queue of 1 s between the members: armed while etcd has a leader",
			Prepare: func(o *cluster.Options) {
				installed(o)
				o.Links = "bloated"
			},
			Run: func(ctx context.Context, s *Stage) error {
				return s.whileSick(ctx, cluster.FullLink(1), 1, s.staysArmed)
			},
		},
		{
			Name: "sick-learner", Roles: []string{Leader, Follower}, Claims: 1,
			About: "etcd keeps standing still: its learner is kept out, and then tried again",
			Prepare: func(o *cluster.Options) {
				installed(o)
				o.AgentFlags = append(o.AgentFlags, "--hold-down", "3s")
			},
			Run: func(ctx context.Context, s *Stage) error {
				return s.whileSick(ctx, cluster.Starved(s.Rand.Uint64()), 2, s.learnerIsTried)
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

// lossySiteWaits is healthySiteWins for packets that are lost by chance. Heartbeats that get
// through can hide the outage from the healthy site for so long that the lossy one takes over. That
// one must then have been the only one that found itself impaired, and have waited (P20).
func (s *Stage) lossySiteWaits(ctx context.Context) error {
	if s.Role == Pair {
		return s.healthySiteWins(ctx)
	}
	sickAt := time.Now()
	if err := s.WaitForConfirmation(ctx); err != nil {
		return err
	}
	rec, err := s.Record(ctx)
	if err != nil {
		return err
	}
	if rec.Survivor.Name == s.Target {
		claimedAt := time.UnixMilli(rec.ClaimedAt)
		impaired, err := s.wereImpaired(claimedAt)
		if err != nil {
			return err
		}
		waited := claimedAt.Sub(sickAt).Round(time.Millisecond)
		if !impaired[0] || impaired[1] || waited < 2*installedClaimAfter {
			return fmt.Errorf("%s loses packets, and has claimed after %v; impaired: %t, and %s: %t",
				s.Target, waited, impaired[0], s.Other(), impaired[1])
		}
		s.Note("the lossy site has taken over, after %v", waited)
	}
	return s.Writes(ctx, 80)
}

// wereImpaired returns the last verdicts of the target's agent and the other one before that time.
func (s *Stage) wereImpaired(at time.Time) (impaired [2]bool, err error) {
	lines, err := trace.Read(s.Site(s.Target).Trace, s.Site(s.Other()).Trace)
	for _, l := range lines {
		if l.At < at.UnixNano() && l.Event == "tick" {
			impaired[l.Site] = l.In.Obs.Impaired
		}
	}
	return impaired, err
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

// staysArmed watches for long enough for TCP to fill the queue. A packet that the full queue drops
// can cost etcd its leader, and from then on nothing is expected.
func (s *Stage) staysArmed(ctx context.Context) error {
	first, err := s.Site(s.Target).Status(ctx)
	if err != nil {
		return err
	}
	for end := time.Now().Add(50 * time.Second); time.Now().Before(end); {
		complaint := s.checkArmedAndSound(ctx)
		for _, site := range lab.Sites {
			now, err := s.Site(site).Status(ctx)
			if err != nil {
				return err
			}
			if now.Leader == 0 || now.RaftTerm != first.RaftTerm {
				s.Note("the etcd of %s has lost its leader", site)
				return nil
			}
		}
		if err := errors.Join(complaint, s.Wait(ctx, 100*time.Millisecond)); err != nil {
			return err
		}
	}
	return nil
}

func (s *Stage) checkArmedAndSound(ctx context.Context) error {
	for _, site := range lab.Sites {
		h, err := s.Site(site).Health(ctx)
		if err != nil {
			return err
		}
		if !h.Armed || h.Slow.Cause == "link" {
			return fmt.Errorf("etcd has kept its leader, and %s is %s, slow: %+v", site, h, h.Slow)
		}
	}
	return nil
}

func (s *Stage) learnerIsTried(ctx context.Context) error {
	if err := s.learnerWaits(ctx); err != nil {
		return err
	}
	kept, err := s.Record(ctx)
	if err != nil {
		return err
	}
	return lab.Retry(ctx, "wait until the sick learner votes", func(ctx context.Context) error {
		rec, err := s.Record(ctx)
		// It may stop the writes again before the pair is whole.
		if err == nil && rec.Generation == kept.Generation && rec.WholeGeneration != rec.Generation {
			err = errors.New("the survivor is still alone")
		}
		return err
	})
}
