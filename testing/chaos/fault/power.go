package fault

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"twok/testing/lab"
	"twok/testing/lab/cluster"
	"twok/testing/lab/disk"
)

// reach says which sites lose their power. It is part of a fault's name.
type reach string

const (
	oneSite  reach = "site"
	allSites reach = "all" // both members and the arbiter
)

// sites are those that lose their power together with this one.
func (r reach) sites(site string) []string {
	if r == oneSite {
		return []string{site}
	}
	return []string{site, lab.Other(site), lab.ArbiterSite}
}

// powerLosses are the faults that take from the disks what was not synced.
func powerLosses() (all []Fault) {
	for _, r := range []reach{oneSite, allSites} {
		for _, f := range append(powerAtRandom(r), powerAtSteps(r)...) {
			f.Name += "-" + string(r)
			if r == allSites {
				f.About = "both members and the arbiter lose their power " + f.About
				f.Needs.Arbiters = []string{"serve"}
				f.Rows = append(f.Rows, "F32")
			} else {
				f.About = "one site loses its power " + f.About
			}
			all = append(all, onEachFS(f)...)
		}
	}
	for _, f := range powerAfterStores() {
		all = append(all, onEachFS(f)...)
	}
	return all
}

// onEachFS returns the fault once for each file system, with the data on disks of that kind.
func onEachFS(f Fault) (all []Fault) {
	for _, fs := range disk.FileSystems {
		on := f
		on.Name += "-" + string(fs)
		on.Needs.Namespaces = true
		on.Prepare = func(o *cluster.Options) {
			if f.Prepare != nil {
				f.Prepare(o)
			}
			o.Disks = fs
		}
		all = append(all, on)
	}
	return all
}

func powerAtRandom(r reach) []Fault {
	return []Fault{{
		Name: "power-loss", Roles: bothRoles, Claims: 1, Run: r.underLoad,
		About: "under load, and the target stays down until the other member has survived",
	}, {
		Name: "power-takeover", Roles: bothRoles, Claims: 1, Run: r.inTakeover,
		About: "at a random moment of the takeover in a partition",
	}, {
		Name: "power-rejoin", Roles: bothRoles, Claims: 1, Run: r.inRejoin,
		About: "at a random moment of the target's rejoin",
	}, {
		Name: "power-hand-over", Roles: bothRoles, Claims: 1, Run: r.inHandOver,
		About: "at a random moment of the target's hand-over",
		Needs: Needs{Modes: []string{"supervise"}}, Prepare: handsOver,
	}, {
		Name: "power-series", Roles: []string{Pair}, Claims: seriesLength, Run: r.series,
		About: "again and again on the same disks: under load, in takeovers and in rejoins",
	}}
}

// seriesLength is how many failovers a series has. They share one start and one run of the checks,
// so a campaign gets more of them in a minute.
const seriesLength = 8

func (r reach) series(ctx context.Context, s *Stage) error {
	scripts := []func(context.Context, *Stage) error{r.underLoad, r.inTakeover, r.inRejoin}
	for range seriesLength {
		s.Target = lab.Sites[s.Rand.IntN(2)]
		if err := scripts[s.Rand.IntN(len(scripts))](ctx, s); err != nil {
			return err
		}
		if _, err := s.WaitForWhole(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (r reach) underLoad(ctx context.Context, s *Stage) error {
	if err := s.randomDelay(ctx); err != nil {
		return err
	}
	sites := r.sites(s.Target)
	if err := errors.Join(s.CheckRunning(lab.Sites[:]...), s.PowerOff(sites...)); err != nil {
		return err
	}
	return do(ctx, s.powerOn(without(sites, s.Target)...), s.WaitForResume,
		func(ctx context.Context) error { return s.CheckSurvivor(ctx, s.Other()) }, s.startTarget)
}

func (r reach) inTakeover(ctx context.Context, s *Stage) error {
	// The claim begins about claim-after into the partition, and takes some tenths of a second.
	delay := s.ClaimAfter() + s.Between(-100*time.Millisecond, 700*time.Millisecond)
	return do(ctx, asStep(s.CutLink), func(ctx context.Context) error { return s.Wait(ctx, delay) },
		s.powerCycle(r.sites(s.Target)...), s.WaitForResume, asStep(s.HealLink))
}

func (r reach) inRejoin(ctx context.Context, s *Stage) error {
	either := lab.Sites[s.Rand.IntN(2)]
	return do(ctx, asStep(func() error { return s.PowerOff(s.Target) }), s.WaitForResume,
		s.startTarget, s.randomDelay, s.powerCycle(r.sites(either)...), s.WaitForResume)
}

func (r reach) inHandOver(ctx context.Context, s *Stage) error {
	sites := r.sites(lab.Sites[s.Rand.IntN(2)])
	stopped := s.beginStop()
	delay := func(ctx context.Context) error { return s.Wait(ctx, s.Between(0, time.Second)) }
	return do(ctx, delay, asStep(func() error { return s.PowerOff(sites...) }), stopped,
		s.powerOn(without(sites, s.Target)...), s.WaitForResume, s.startTarget, s.WaitForResume)
}

// PowerOff ends everything at the sites, and takes from their disks what was not synced. It is an
// error if a disk has lost nothing.
func (s *Stage) PowerOff(sites ...string) error {
	s.Note("power loss at %s", strings.Join(sites, ", "))
	if err := s.PowerLoss(sites...); err != nil {
		return err
	}
	s.powerLosses++
	return nil
}

// PowerLosses is how often PowerOff has taken effect, at one site or at several.
func (s *Stage) PowerLosses() int { return s.powerLosses }

// powerOn returns a step that boots the sites, in any order and not at the same moment.
func (s *Stage) powerOn(sites ...string) func(context.Context) error {
	return func(ctx context.Context) error {
		for _, i := range s.Rand.Perm(len(sites)) {
			if err := s.Wait(ctx, s.Between(0, 500*time.Millisecond)); err != nil {
				return err
			}
			if err := s.boot(ctx, sites[i]); err != nil {
				return fmt.Errorf("after the power loss: %w", err)
			}
		}
		return nil
	}
}

func (s *Stage) boot(ctx context.Context, site string) error {
	if site != lab.ArbiterSite {
		return s.Up(site)
	}
	s.Note("start the arbiter")
	return s.StartArbiter(ctx)
}

// powerCycle returns a step in which the sites lose their power, and boot.
func (s *Stage) powerCycle(sites ...string) func(context.Context) error {
	return func(ctx context.Context) error {
		return do(ctx, asStep(func() error { return s.PowerOff(sites...) }), s.powerOn(sites...))
	}
}

func without(sites []string, site string) []string {
	return slices.DeleteFunc(slices.Clone(sites), func(s string) bool { return s == site })
}
