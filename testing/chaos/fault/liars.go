package fault

import (
	"context"
	"errors"
	"fmt"
	"time"

	"twok/testing/lab"
	"twok/testing/lab/cluster"
)

// lying is what a store that lies needs: it is the harness's own, and distinguishes sites by their
// addresses.
var lying = Needs{Namespaces: true, Arbiters: []string{"serve"}}

// liars are stores that break A1. One that fails the probe is refused, and nothing is lost. twok
// cannot detect one that passes and lies later. Each script fails unless the lie took effect, so
// none passes by luck.
func liars() []Fault {
	return []Fault{
		{
			Name: "store-lies-probe", About: "the store ignores conditions: the probe refuses it, the pair says so, cut apart nobody writes; with a right store it arms", Rows: []string{"F28"}, Claims: 1, Roles: []string{Pair},
			Needs: lying,
			Prepare: func(o *cluster.Options) {
				o.Lies = true
				o.Lie = cluster.Ignores
				o.Unarmed = true
			},
			Run: refusedStore,
		},
		{
			Name: "store-lies-swaps", About: "the store passes its probe, and takes both members' claims of one generation", Claims: 1, Roles: []string{Pair},
			Needs: lying, Breaks: "A1",
			Prepare: func(o *cluster.Options) {
				o.Lies = true
				o.AgentFlags = append(o.AgentFlags, "--head-start", "1ms", "--claim-after", cluster.LiarClaimAfter.String())
			},
			Run: bothWin,
		},
		{
			Name: "store-lies-split", About: "the store passes its probe, then each site has a record of its own, as in a store whose replication broke: both survive", Claims: 1, Roles: []string{Pair},
			Needs: lying, Breaks: "A1",
			Prepare: func(o *cluster.Options) { o.Lies = true },
			Run:     splitStore,
		},
		{
			Name: "store-lies-rollback", About: "the store passes its probe; the record of before the claim is restored while the survivor leads alone, and the loser reads that", Claims: 1, Roles: []string{Pair},
			Needs: lying, Breaks: "A1",
			Prepare: func(o *cluster.Options) { o.Lies = true },
			Run:     rolledBack,
		},
		{
			Name: "store-lies-stale", About: "the store passes its probe; the loser reads the record of before the claim, but swaps are checked correctly", Claims: 1, Roles: []string{Pair},
			Needs: lying, Breaks: "A1", Holds: true,
			Prepare: func(o *cluster.Options) { o.Lies = true },
			Run:     staleReads,
		},
	}
}

// refusedStore: the probe refuses the store, and the pair lives on without protection.
func refusedStore(ctx context.Context, s *Stage) error {
	if err := s.waitForUntrusted(ctx); err != nil {
		return fmt.Errorf("the probe has to refuse a store that ignores conditions: %w", err)
	}
	if n := s.Liar.Count(cluster.Ignores); n == 0 {
		return errors.New("the store took no swap against its condition: this showed nothing")
	}
	s.Refused("store-untrusted at both members, after %d swaps against their conditions", s.Liar.Count(cluster.Ignores))
	err := do(ctx, func(ctx context.Context) error { return s.Writes(ctx, 50) }, asStep(s.CutLink), func(ctx context.Context) error {
		return s.ExpectNoWrites(ctx, "cut apart, and the store was refused", s.Between(2500*time.Millisecond, 4*time.Second))
	}, asStep(s.HealLink), s.WaitForResume)
	if err != nil {
		return err
	}
	if err := s.waitForUntrusted(ctx); err != nil {
		return fmt.Errorf("after the cut: %w", err)
	}
	s.Note("the store is a right one now, and the agents start again")
	s.Liar.SetLie(cluster.Honest, "")
	for _, site := range lab.Sites { // the next probe would come within a minute
		s.Site(site).KillAgent()
		if err := s.Up(site); err != nil {
			return err
		}
	}
	if _, err := s.WaitForWhole(ctx); err != nil {
		return err
	}
	return failover(ctx, s)
}

// waitForUntrusted waits until both agents report store-untrusted. It fails at once if one attempts
// a swap of the record instead.
func (s *Stage) waitForUntrusted(ctx context.Context) error {
	for _, site := range lab.Sites {
		for {
			if n := s.Liar.Swaps(); n > 0 {
				return fmt.Errorf("%d swaps of the record were asked of this store", n)
			}
			try, cancel := context.WithTimeout(ctx, 200*time.Millisecond)
			err := s.WaitForReason(try, site, "store-untrusted")
			cancel()
			if err == nil {
				break
			}
			if ctx.Err() != nil {
				return err
			}
		}
	}
	return nil
}

// bothWin makes the store accept two claims of one generation. It may take several cuts until both
// arrive together.
func bothWin(ctx context.Context, s *Stage) error {
	s.Liar.SetLie(cluster.TakesAll, "")
	for try := 0; s.Liar.Count(cluster.TakesAll) == 0; try++ {
		if try == 5 {
			return errors.New("in five cuts the store never had two claims of one version to take: this showed nothing")
		}
		if try > 0 {
			if err := do(ctx, asStep(s.HealLink), func(ctx context.Context) error { _, err := s.WaitForWhole(ctx); return err }); err != nil {
				return err
			}
		}
		if err := do(ctx, asStep(s.CutLink), s.WaitForResume); err != nil {
			return err
		}
	}
	s.Note("the store took %d swaps of the record from a version that was gone", s.Liar.Count(cluster.TakesAll))
	return do(ctx, func(ctx context.Context) error { return s.Wait(ctx, s.Between(time.Second, 2*time.Second)) }, s.honest, asStep(s.HealLink), s.WaitForResume)
}

// splitStore: both sites survive, each by its own record, and one of them wins in the end.
func splitStore(ctx context.Context, s *Stage) error {
	s.Note("each site has a record of its own")
	s.Liar.SetLie(cluster.Split, "")
	if err := s.CutLink(); err != nil {
		return err
	}
	for _, site := range lab.Sites {
		if err := s.WritesAt(ctx, site, 30); err != nil {
			return fmt.Errorf("with a record for each site both survive: %w", err)
		}
	}
	s.Note("both write")
	return do(ctx, s.honest, asStep(s.HealLink), s.WaitForResume)
}

// isolateTarget cuts the target off from everybody, and waits until the other member has confirmed
// its claim.
func isolateTarget(ctx context.Context, s *Stage) error {
	return do(ctx, func(context.Context) error { return s.CutArbiter(s.Target) }, asStep(s.CutLink), s.WaitForResume,
		func(ctx context.Context) error { return s.CheckSurvivor(ctx, s.Other()) }, s.WaitForConfirmation)
}

func rolledBack(ctx context.Context, s *Stage) error {
	s.Liar.SetLie(cluster.RolledBack, "")
	if err := isolateTarget(ctx, s); err != nil {
		return err
	}
	s.Note("the record of before the claim is restored")
	// The loser regains the arbiter at the same time, so it never sees the claim.
	if err := errors.Join(s.Liar.RollBack(), s.HealArbiter(s.Target)); err != nil {
		return err
	}
	if err := s.Wait(ctx, s.Between(3*time.Second, 5*time.Second)); err != nil {
		return err
	}
	rec, err := s.Record(ctx)
	if err != nil {
		return err
	}
	s.Note("the record is of generation %d and names %s; it named %s before", rec.Generation, rec.Survivor.Name, s.Other())
	return do(ctx, s.honest, asStep(s.HealAll), s.WaitForResume)
}

func staleReads(ctx context.Context, s *Stage) error {
	s.Liar.SetLie(cluster.Stale, s.Target)
	if err := isolateTarget(ctx, s); err != nil {
		return err
	}
	if err := s.HealArbiter(s.Target); err != nil {
		return err
	}
	err := lab.Retry(ctx, "the loser believes the old record and goes for the claim", func(context.Context) error {
		if n := s.Liar.Denied(s.Target); n == 0 {
			return fmt.Errorf("after %d stale reads it has asked for no swap", s.Liar.Count(cluster.Stale))
		}
		return nil
	})
	if err != nil {
		return err
	}
	s.Note("%d stale reads, and the loser's claim was refused", s.Liar.Count(cluster.Stale))
	since := s.Rec.Now()
	if err := s.WritesAt(ctx, s.Other(), 50); err != nil {
		return err
	}
	if n := s.wrote(s.Target, since); n > 0 {
		return fmt.Errorf("%d writes were acknowledged at the loser", n)
	}
	return do(ctx, s.honest, asStep(s.HealAll), s.WaitForResume)
}

func (s *Stage) honest(context.Context) error {
	s.Note("the store is honest from now on")
	s.Liar.SetLie(cluster.Honest, "")
	return nil
}
