package fault

import (
	"context"
	"errors"
	"fmt"
	"time"

	"twok/arbiter"
	core "twok/internal/pair/failover"
	"twok/internal/pair/maintain"
	"twok/internal/pair/stores"
	"twok/testing/lab"
)

// drainSteps are the failpoints of the agent whose member stays in service.
const drainSteps = `agent/take-lead/before agent/take-lead/after agent/remove-voter/before agent/remove-voter/after`

// drains are planned maintenance with a fault in the middle (P19).
func drains() []Fault {
	return []Fault{{
		Name: "drain", About: "the target is taken out of service, switched off, started again and let back, with trouble at any moment of the drain", Claims: 1, Roles: bothRoles, Rows: []string{"F16"},
		Run: func(ctx context.Context, s *Stage) error {
			shortDelay := func(ctx context.Context) error { return s.Wait(ctx, s.Between(0, 2*time.Second)) }
			return do(ctx, s.requestDrain, shortDelay, s.disturbDrain, s.finishDrain)
		},
	}}
}

// drainStep drains the target, and pauses the other member's agent at a failpoint.
func drainStep(ctx context.Context, s *Stage, point string) error {
	gate := s.Gate()
	if err := s.Failpoint(s.Other(), pauseAt(point, gate)); err != nil {
		return err
	}
	if _, err := s.WaitForWhole(ctx); err != nil {
		return err
	}
	return do(ctx, s.requestDrain, func(ctx context.Context) error { return s.WaitForFailpoint(ctx, gate) }, s.disturbDrain,
		func(ctx context.Context) error { return s.disrupt(ctx, s.Other(), gate) }, s.finishDrain)
}

// change changes the record as a command does.
func (s *Stage) change(ctx context.Context, edit maintain.Edit) error {
	reg, err := stores.Open(s.Arbiter, nil)
	if err != nil {
		return err
	}
	_, err = maintain.Change(ctx, arbiter.Current(reg), edit)
	return err
}

// requestDrain asks for a drain of the target.
func (s *Stage) requestDrain(ctx context.Context) error {
	st, err := s.Site(s.Target).Status(ctx)
	if err != nil {
		return err
	}
	s.Note("%s is to leave", s.Target)
	id := st.Header.MemberId
	return s.change(ctx, func(r arbiter.Record, stamp core.Stamp) (arbiter.Record, error) {
		return core.Leave(r, id, "drained", stamp), maintain.CheckDrain(r, nil, id)
	})
}

// disturbDrain injects a random fault into a drain. The fault is undone when this returns.
func (s *Stage) disturbDrain(ctx context.Context) error {
	shortDelay := func(ctx context.Context) error { return s.Wait(ctx, s.Between(0, time.Second)) }
	longDelay := func(ctx context.Context) error { return s.Wait(ctx, s.Between(0, 3*s.ClaimAfter())) }
	up := func(site string) func(context.Context) error {
		return func(context.Context) error { return s.Up(site) }
	}
	// A short cut may fall between two packets, so each lasts until it has dropped one.
	untilDropped := func(ctx context.Context) error {
		return lab.Retry(ctx, "the cut drops a packet", func(context.Context) error { return s.CheckCutsDropped() })
	}
	stays := s.Other()
	switch s.Rand.IntN(6) {
	case 0:
		return do(ctx, func(context.Context) error { return s.CutArbiter(stays) }, shortDelay, untilDropped,
			func(context.Context) error { return s.HealArbiter(stays) })
	case 1:
		s.Note("SIGKILL of the arbiter")
		return do(ctx, asStep(s.KillArbiter), shortDelay, s.StartArbiter)
	case 2:
		return do(ctx, asStep(s.CutLink), longDelay, untilDropped, asStep(s.HealLink))
	case 3:
		return do(ctx, func(context.Context) error { return s.Kill(s.Target) }, shortDelay, up(s.Target))
	case 4:
		s.Note("SIGKILL of the agent of %s", stays)
		s.Site(stays).KillAgent()
		return do(ctx, shortDelay, up(stays))
	}
	return nil
}

// finishDrain waits until the target is out of service, switches it off for a moment, and lets it
// rejoin.
func (s *Stage) finishDrain(ctx context.Context) error {
	err := lab.Retry(ctx, "the drain is finished", func(ctx context.Context) error {
		rec, err := s.Record(ctx)
		switch step := maintain.StepOf(rec, rec.Leaving); {
		case err != nil || step == maintain.Drained:
			return err
		case step != maintain.Idle:
			return fmt.Errorf("it is at step %d", step)
		}
		// A member claimed because of the fault, or a check saw the fault and refused. Ask again, as an
		// operator would.
		return errors.Join(fmt.Errorf("nobody is to leave: %s", rec.Note), s.requestDrain(ctx))
	})
	if err != nil {
		return err
	}
	return do(ctx, func(context.Context) error { return s.Kill(s.Target) }, s.WaitForResume,
		func(context.Context) error { return s.Up(s.Target) }, func(ctx context.Context) error {
			s.Note("%s may rejoin", s.Target)
			return lab.Retry(ctx, "take the drain back", func(ctx context.Context) error {
				return s.change(ctx, func(r arbiter.Record, stamp core.Stamp) (arbiter.Record, error) {
					return core.Undrain(r, stamp), nil
				})
			})
		}, s.WaitForResume)
}
