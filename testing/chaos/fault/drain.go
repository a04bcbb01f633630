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

// drainSteps are those of the agent whose member goes on alone.
const drainSteps = `agent/take-lead/before agent/take-lead/after agent/remove-voter/before agent/remove-voter/after`

// drains are planned maintenance with trouble in the middle (P19).
func drains() []Fault {
	return []Fault{{
		Name: "drain", About: "the target is taken out of service, switched off, started again and let back, with trouble at any moment of the drain", Claims: 1, Roles: both, Rows: []string{"F16"},
		Run: func(ctx context.Context, s *Stage) error {
			soon := func(ctx context.Context) error { return s.Wait(ctx, s.Between(0, 2*time.Second)) }
			return do(ctx, s.leave, soon, s.trouble, s.out)
		},
	}}
}

// drainStep: the agent of the member that stays stands at a step of a drain of the target.
func drainStep(ctx context.Context, s *Stage, point string) error {
	gate := s.Gate()
	if err := s.Failpoint(s.Other(), pauseAt(point, gate)); err != nil {
		return err
	}
	if _, err := s.Whole(ctx); err != nil {
		return err
	}
	return do(ctx, s.leave, func(ctx context.Context) error { return s.Reached(ctx, gate) }, s.trouble,
		func(ctx context.Context) error { return s.act(ctx, s.Other(), gate) }, s.out)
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

// leave asks for a drain of the target.
func (s *Stage) leave(ctx context.Context) error {
	st, err := s.Site(s.Target).Status(ctx)
	if err != nil {
		return err
	}
	s.Note("%s is to leave", s.Target)
	id := st.Header.MemberId
	return s.change(ctx, func(r arbiter.Record, stamp core.Stamp) (arbiter.Record, error) {
		return core.Leave(r, id, "drained", stamp), maintain.Judge(r, nil, id)
	})
}

// trouble is what may happen in the middle of a drain. It is undone when this returns.
func (s *Stage) trouble(ctx context.Context) error {
	soon := func(ctx context.Context) error { return s.Wait(ctx, s.Between(0, time.Second)) }
	long := func(ctx context.Context) error { return s.Wait(ctx, s.Between(0, 3*s.ClaimAfter())) }
	up := func(site string) func(context.Context) error {
		return func(context.Context) error { return s.Up(site) }
	}
	// A short cut may fall between two packets, so each lasts until it has dropped one.
	untilDropped := func(ctx context.Context) error {
		return lab.Retry(ctx, "the cut drops a packet", func(context.Context) error { return s.Idle() })
	}
	stays := s.Other()
	switch s.Rand.IntN(6) {
	case 0:
		return do(ctx, func(context.Context) error { return s.CutArbiter(stays) }, soon, untilDropped,
			func(context.Context) error { return s.HealArbiter(stays) })
	case 1:
		s.Note("SIGKILL of the arbiter")
		return do(ctx, now(s.KillArbiter), soon, s.StartArbiter)
	case 2:
		return do(ctx, now(s.CutLink), long, untilDropped, now(s.HealLink))
	case 3:
		return do(ctx, func(context.Context) error { return s.Kill(s.Target) }, soon, up(s.Target))
	case 4:
		s.Note("SIGKILL of the agent of %s", stays)
		s.Site(stays).KillAgent()
		return do(ctx, soon, up(stays))
	}
	return nil
}

// out waits until the target is out of service, switches it off for a moment, and lets it return.
func (s *Stage) out(ctx context.Context) error {
	err := lab.Retry(ctx, "the drain is finished", func(ctx context.Context) error {
		rec, err := s.Record(ctx)
		switch step := maintain.StepOf(rec, rec.Leaving); {
		case err != nil || step == maintain.Drained:
			return err
		case step != maintain.Idle:
			return fmt.Errorf("it is at step %d", step)
		}
		// A member claimed because of the trouble, or a check saw it and refused: as a person, once
		// more.
		return errors.Join(fmt.Errorf("nobody is to leave: %s", rec.Note), s.leave(ctx))
	})
	if err != nil {
		return err
	}
	return do(ctx, func(context.Context) error { return s.Kill(s.Target) }, s.Resumes,
		func(context.Context) error { return s.Up(s.Target) }, func(ctx context.Context) error {
			s.Note("%s may return", s.Target)
			return lab.Retry(ctx, "take the drain back", func(ctx context.Context) error {
				return s.change(ctx, func(r arbiter.Record, stamp core.Stamp) (arbiter.Record, error) {
					return core.Undrain(r, stamp), nil
				})
			})
		}, s.Resumes)
}
