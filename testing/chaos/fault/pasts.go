package fault

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"twok/testing/chaos/past"
	"twok/testing/lab"
	"twok/testing/lab/cluster"
)

// pasts are plain faults on pairs that have lived for a while.
func pasts() []Fault {
	return []Fault{
		{
			Name: "past-grown",
			About: "one member grows to three on 3.5, is upgraded to 3.6 and shrinks to a pair, " +
				"which leaves a snapshot with one voter; then the members are cut apart",
			Claims: 1, Roles: []string{Pair}, Needs: Needs{Namespaces: true, Minors: []string{"3.6"}},
			Past:    func(*rand.Rand, string) past.Plan { return past.Grown() },
			Prepare: prepareForPast, Run: cutAfterPast,
		},
		{
			Name:   "past-cut",
			About:  "after a random past of members, upgrades and restarts the members are cut apart",
			Claims: 1, Roles: []string{Pair}, Needs: Needs{Namespaces: true},
			Past: past.Random, Prepare: prepareForPast, Run: cutAfterPast,
		},
		{
			Name:   "past-site-loss",
			About:  "after a random past of members, upgrades and restarts the target's site is lost",
			Claims: 1, Roles: bothRoles, Needs: Needs{Namespaces: true},
			Past: past.Random, Prepare: prepareForPast, Run: siteLossAfterPast,
		},
	}
}

func prepareForPast(o *cluster.Options) {
	o.Sites = past.FurtherSites
	// Otherwise each change of members waits for five seconds. The log is the same.
	o.EtcdFlags = append(o.EtcdFlags, "--strict-reconfig-check=false")
	// As in the field, most restarts are over before a claim, whose rejoin would replace the log.
	o.MinClaimAfter = 2 * time.Second
}

func cutAfterPast(ctx context.Context, s *Stage) error {
	return s.expectTakeover(ctx, s.CutLink, s.HealLink)
}

func siteLossAfterPast(ctx context.Context, s *Stage) error {
	kill := func() error { return s.Kill(s.Target) }
	up := func() error { return s.Up(s.Target) }
	return s.expectTakeover(ctx, kill, up)
}

// expectTakeover waits for a new claim between a fault and its end. Writes alone do not show a
// takeover, because a member with wrong voters writes without one. Nor does the number of claims in
// the traces, which have those of the past too.
func (s *Stage) expectTakeover(ctx context.Context, inject, undo func() error) error {
	before, err := s.Record(ctx)
	if err != nil {
		return err
	}
	if err := inject(); err != nil {
		return err
	}
	limited, cancel := context.WithTimeout(ctx, s.claimTimeout())
	defer cancel()
	survivor := ""
	err = lab.Retry(limited, "wait for a takeover", func(ctx context.Context) error {
		rec, err := s.Record(ctx)
		if err == nil && (rec.Generation == before.Generation || rec.Confirmed.Index == 0) {
			err = fmt.Errorf("no claim after generation %d is confirmed", before.Generation)
		}
		survivor = rec.Survivor.Name
		return err
	})
	if err != nil {
		return err
	}
	s.Note("%s has taken over", survivor)
	if err := s.WritesAt(ctx, survivor, 80); err != nil {
		return err
	}
	return undo()
}
