package fault

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"twok/testing/lab"
	"twok/testing/lab/cluster"
)

// fronts put a proxy before a correct store, which begins to mislead when both agents are armed.
// It stands before the target's site, or with the role Pair before both. Unlike a store that lies,
// it shows in a read after a write, so nothing may be lost.
func fronts() (all []Fault) {
	for _, f := range []struct {
		name   string
		filter cluster.Filter
	}{{"swallows", cluster.Swallows}, {"blocks", cluster.Blocks}, {"caches", cluster.Caches}} {
		atOnce := Fault{
			Name:  "front-" + f.name,
			About: "a proxy before the store " + string(f.filter) + "; the members are cut apart",
			Roles: []string{Pair, Leader, Follower}, Needs: lying, Misleads: true,
			Prepare: func(o *cluster.Options) { o.Lies = true },
			Run: func(ctx context.Context, s *Stage) error {
				return s.switchFrontOn(f.filter).partition(ctx)
			},
		}
		idle := atOnce
		idle.Name += "-idle"
		idle.About += " when the agents have noticed it by their notes, which takes a minute"
		idle.Run = func(ctx context.Context, s *Stage) error {
			x := s.switchFrontOn(f.filter)
			return do(ctx, x.disarmWhileWhole, x.partition)
		}
		all = append(all, atOnce, idle)
	}
	return all
}

// noticeTimeout covers two of the agents' notes, of which the first may be stored just in time.
const noticeTimeout = 135 * time.Second

// behindFront is a stage on which a front misleads some sites.
type behindFront struct {
	*Stage
	filter cluster.Filter
	sites  []string
	cutAt  int64 // by the recorder's clock
}

func (s *Stage) switchFrontOn(filter cluster.Filter) *behindFront {
	x := &behindFront{Stage: s, filter: filter, sites: []string{s.Target}}
	if s.Role == Pair {
		x.sites = lab.Sites[:]
	}
	s.Note("the front %s, for %s", filter, x.sites)
	s.Front.SwitchOn(filter, x.sites...)
	return x
}

// disarmWhileWhole waits until each agent behind the front names the cause. The pair keeps serving.
func (x *behindFront) disarmWhileWhole(ctx context.Context) error {
	limited, cancel := context.WithTimeout(ctx, noticeTimeout)
	defer cancel()
	for _, site := range x.sites {
		err := lab.Retry(limited, "an agent notices the front", func(ctx context.Context) error {
			return x.namesCause(ctx, site)
		})
		if err != nil {
			return err
		}
		x.Note("%s is not armed, and names the cause", site)
	}
	return do(ctx,
		func(ctx context.Context) error { return x.WritesAt(ctx, "a", 30) },
		func(ctx context.Context) error { return x.WritesAt(ctx, "b", 30) })
}

func (x *behindFront) namesCause(ctx context.Context, site string) error {
	h, err := x.Site(site).Health(ctx)
	if err != nil {
		return err
	}
	if h.Armed || h.Remedy == "" || h.Reason != "write-failed" {
		return fmt.Errorf("%s is %s after %d misleading answers, and should say write-failed",
			site, h, x.Front.Misled(site))
	}
	if x.Front.Misled(site) == 0 {
		return fmt.Errorf("%s is %s, although the front has not misled it", site, h)
	}
	return nil
}

// partition cuts the members apart, and undoes cut and front in a random order.
func (x *behindFront) partition(ctx context.Context) error {
	// A site that reaches the store itself would often claim before the other one has met the front.
	if x.Role != Pair {
		if err := x.CutArbiter(x.Other()); err != nil {
			return err
		}
	}
	if err := x.CutLink(); err != nil {
		return err
	}
	x.cutAt = x.Rec.Now()
	held := do(ctx, x.awaitCause, x.holdCut)
	if err := errors.Join(cmp.Or(x.checkWriters(), held), x.checkClaimRate()); err != nil {
		return err
	}
	undo := []func() error{x.HealLink, x.switchFrontOff}
	if x.Rand.IntN(2) == 0 {
		slices.Reverse(undo)
	}
	pause := func(ctx context.Context) error { return x.Wait(ctx, x.Between(0, time.Second)) }
	return do(ctx, asStep(undo[0]), pause, asStep(undo[1]), x.WaitForResume)
}

// awaitCause waits until the agents behind the front name the cause. It ends early if a member
// leads by a claim that the store has not shown.
func (x *behindFront) awaitCause(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, x.claimTimeout())
	defer cancel()
	for _, site := range x.sites {
		err := lab.Retry(ctx, "an agent names the cause", func(ctx context.Context) error {
			if x.checkWriters() != nil {
				return nil
			}
			return x.namesCause(ctx, site)
		})
		if err = cmp.Or(x.checkWriters(), err); err != nil {
			return err
		}
	}
	x.Note("the agents of %s name the cause", x.sites)
	return nil
}

// holdCut keeps the members apart for some more claims. A site that reaches the store takes over,
// unless the store holds the other site's claim, as it may behind a cache.
func (x *behindFront) holdCut(ctx context.Context) error {
	if x.Role == Pair {
		return x.ExpectNoWrites(ctx, "both are behind the front", x.Between(time.Second, 3*time.Second))
	}
	// An agent that has disarmed earlier names the cause before the cuts have dropped anything.
	dropped := func(context.Context) error { return x.CheckCutsDropped() }
	if err := lab.Retry(ctx, "the cuts drop a packet", dropped); err != nil {
		return err
	}
	if err := x.HealArbiter(x.Other()); err != nil {
		return err
	}
	rec, err := x.Record(ctx)
	if err != nil {
		return err
	}
	if rec.Survivor.Name == x.Target && x.filter == cluster.Caches {
		return x.ExpectNoWrites(ctx, "the claim is stored, and not shown", 3*time.Second)
	}
	if err := x.WritesAt(ctx, x.Other(), 50); err != nil {
		return fmt.Errorf("%s reaches the store, and has to take over: %w", x.Other(), err)
	}
	return x.CheckSurvivor(ctx, x.Other())
}

// checkWriters fails if a member behind the front has acknowledged a write since the cut. So there
// is one writer at most.
func (x *behindFront) checkWriters() error {
	var errs []error
	for _, site := range x.sites {
		if n := x.wrote(site, x.cutAt); n > 0 {
			errs = append(errs, fmt.Errorf("%s has acknowledged %d writes in the partition, "+
				"although no read can have shown it a claim", site, n))
		}
	}
	return errors.Join(errs...)
}

// checkClaimRate allows a site two claims, and one more for each two seconds of the cut.
func (x *behindFront) checkClaimRate() error {
	cut := time.Duration(x.Rec.Now() - x.cutAt)
	for _, site := range x.sites {
		n := x.Front.Claims(site)
		x.Note("%s has sent %d claims", site, n)
		if most := 2 + int(cut/(2*time.Second)); n > most {
			return fmt.Errorf("%s has sent %d claims in %.1f s, more than %d",
				site, n, cut.Seconds(), most)
		}
	}
	return nil
}

func (x *behindFront) switchFrontOff() error {
	x.Note("the front passes everything again")
	x.Front.SwitchOff()
	return nil
}
