package fault

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"time"

	core "twok/internal/pair/failover"
	"twok/testing/lab"
	"twok/testing/lab/disk"
)

// diskFailure is one way in which a member's disk fails.
type diskFailure struct {
	name, about string
	begin       func(s *Stage) error
	// noticed returns an error until the failure has hit a program of the target.
	noticed func(s *Stage) error
	end     func(s *Stage) error
}

// failingDisks are disks that fail under a running member, and recover later.
func failingDisks() (all []Fault) {
	for _, f := range []diskFailure{{
		name: "disk-frozen", about: "hangs, and goes on later",
		begin:   func(s *Stage) error { return s.Disk(s.Target).Freeze() },
		noticed: (*Stage).checkWriteWaits,
		end:     func(s *Stage) error { return errors.Join(s.Disk(s.Target).Thaw(), s.Up(s.Target)) },
	}, {
		name: "disk-read-only", about: "turns read-only, until the site boots again",
		begin:   (*Stage).turnReadOnly,
		noticed: func(s *Stage) error { return s.checkLogged("read-only file system") },
		end:     (*Stage).bootRepaired,
	}, {
		name: "disk-errors", about: "fails each write, until the site boots again",
		begin:   func(s *Stage) error { return s.Disk(s.Target).FailWrites() },
		noticed: func(s *Stage) error { return s.checkLogged("input/output error") },
		end:     (*Stage).bootRepaired,
	}} {
		all = append(all, onEachFS(Fault{
			Name: f.name, Roles: bothRoles, Claims: 1, Run: f.play,
			About: "the target's disk " + f.about + ": the other member survives",
		})...)
	}
	return all
}

func (f diskFailure) play(ctx context.Context, s *Stage) error {
	if err := s.randomDelay(ctx); err != nil {
		return err
	}
	s.Note("the disk of %s %s", s.Target, f.about)
	if err := f.begin(s); err != nil {
		return err
	}
	reasons := s.watchHealth(ctx)
	s.AtEnd(func(context.Context) error { reasons(); return nil }) // before the agents are ended
	s.AfterChecks(func() error {
		if reasons()[core.RemovedByHand.String()] {
			return fmt.Errorf("an agent said %s, and nobody has removed a member", core.RemovedByHand)
		}
		return nil
	})
	// The disk recovers whatever went wrong, so that the report shows what the pair does then.
	failed := f.whileFailing(ctx, s)
	s.AfterChecks(func() error { return failed })
	s.Note("the disk of %s recovers", s.Target)
	if err := f.end(s); err != nil {
		return err
	}
	return s.WaitForResume(ctx)
}

// whileFailing expects that the other member takes over. It must still write after the target's
// agent has had the time to try a rejoin with its bad disk, and that agent must name the cause.
func (f diskFailure) whileFailing(ctx context.Context, s *Stage) error {
	within := func(what string, step func(context.Context) error) func(context.Context) error {
		return func(ctx context.Context) error {
			ctx, cancel := context.WithTimeout(ctx, s.claimTimeout())
			defer cancel()
			if err := step(ctx); err != nil {
				return fmt.Errorf("%s: %w", what, err)
			}
			s.Note("%s", what)
			return nil
		}
	}
	noticed := func(ctx context.Context) error {
		return lab.Retry(ctx, "wait for it", func(context.Context) error { return f.noticed(s) })
	}
	writes := func(ctx context.Context) error { return s.WritesAt(ctx, s.Other(), 50) }
	named := func(ctx context.Context) error {
		if s.checkLogged("hint: "+core.DiskFailing.Remedy()) == nil {
			return nil // an agent that starts on a read-only disk exits with that
		}
		return s.WaitForReason(ctx, s.Target, core.DiskFailing.String())
	}
	return do(ctx, within("the failure hits "+s.Target, noticed),
		within(s.Other()+" takes over", writes),
		func(ctx context.Context) error { return s.CheckSurvivor(ctx, s.Other()) },
		func(ctx context.Context) error { return s.Wait(ctx, s.Between(3*time.Second, 6*time.Second)) },
		within(s.Other()+" still writes", writes),
		// An agent whose own write hangs says so after ten seconds.
		within("the agent of "+s.Target+" names its disk", named), s.checkTargetUnarmed)
}

// checkTargetUnarmed accepts an agent that does not answer, because monitoring notices that too.
func (s *Stage) checkTargetUnarmed(ctx context.Context) error {
	if h, err := s.Site(s.Target).Health(ctx); err == nil && (h.Armed || h.Whole) {
		return fmt.Errorf("%s has survived alone for seconds, and the agent of %s says %s; whole: %t",
			s.Other(), s.Target, h, h.Whole)
	}
	return nil
}

// turnReadOnly lets a site on xfs boot with a read-only disk, because xfs does not turn read-only
// under a file that is open for writing.
func (s *Stage) turnReadOnly() error {
	d := s.Disk(s.Target)
	if d.FS != disk.XFS {
		return d.ReadOnly()
	}
	if err := errors.Join(s.Kill(s.Target), d.ReadOnly()); err != nil {
		return err
	}
	return s.Up(s.Target)
}

func (s *Stage) bootRepaired() error {
	if err := errors.Join(s.Kill(s.Target), s.Disk(s.Target).Repair()); err != nil {
		return err
	}
	return s.Up(s.Target)
}

func (s *Stage) checkWriteWaits() error {
	n, err := s.Disk(s.Target).Waiting()
	if err == nil && n == 0 {
		err = errors.New("no write waits for the disk: this showed nothing")
	}
	return err
}

// checkLogged returns an error unless the target's agent or etcd has logged this text.
func (s *Stage) checkLogged(text string) error {
	for _, path := range []string{s.Site(s.Target).AgentLog, s.Site(s.Target).EtcdLog} {
		if data, err := os.ReadFile(path); err == nil && strings.Contains(string(data), text) {
			return nil
		}
	}
	return fmt.Errorf("nobody at %s has logged %q: this showed nothing", s.Target, text)
}

// watchHealth notes each change of what the agents say, until ctx ends or stop is called. stop
// returns the reasons that they gave.
func (s *Stage) watchHealth(ctx context.Context) (stop func() map[string]bool) {
	ctx, cancel := context.WithCancel(ctx)
	reasons := map[string]bool{}
	var watching sync.WaitGroup
	watching.Go(func() {
		said := map[string]string{}
		for ; ctx.Err() == nil; pause(ctx, 100*time.Millisecond) {
			for _, site := range lab.Sites {
				says := "nothing"
				if h, err := s.Site(site).Health(ctx); err == nil {
					says, reasons[h.Reason] = strings.TrimSuffix(h.String()+": "+h.Remedy, ": "), true
				}
				if says != said[site] && ctx.Err() == nil {
					said[site] = says
					s.Note("the agent of %s says %s", site, says)
				}
			}
		}
	})
	return func() map[string]bool {
		cancel()
		watching.Wait()
		return reasons
	}
}
