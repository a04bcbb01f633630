package fault

import (
	"context"
	"syscall"
	"time"

	core "twok/internal/pair/failover"
	"twok/testing/lab"
	"twok/testing/lab/cluster"
)

// handOvers are planned stops with a fault in the middle (P24), and a loser that stops its etcd
// (P25).
func handOvers() []Fault {
	return []Fault{{
		Name: "hand-over", Roles: bothRoles, Claims: 1, Rows: []string{"F4"},
		About:   "the target is stopped and hands over, with trouble at any moment, and is started again",
		Needs:   Needs{Modes: []string{"supervise"}},
		Prepare: handsOver,
		Run: func(ctx context.Context, s *Stage) error {
			stopped := s.beginStop()
			return do(ctx, func(ctx context.Context) error { return s.Wait(ctx, s.Between(0, time.Second)) },
				s.disturbHandOver, stopped, s.WaitForResume, s.startTarget, s.WaitForResume)
		},
	}, {
		Name: "stop-on-loss", Roles: []string{Pair}, Claims: 2,
		About:   "the link is cut twice, and each loser keeps its etcd stopped until it rejoins",
		Prepare: func(o *cluster.Options) { o.AgentFlags = append(o.AgentFlags, "--on-loss", "stop") },
		Run: func(ctx context.Context, s *Stage) error {
			stops := func(ctx context.Context) error {
				rec, err := s.Record(ctx)
				if err != nil {
					return err
				}
				return s.WaitForReason(ctx, lab.Other(rec.Survivor.Name), core.StoppedOnLoss.String())
			}
			whole := func(ctx context.Context) error { _, err := s.WaitForWhole(ctx); return err }
			once := func(ctx context.Context) error {
				return do(ctx, asStep(s.CutLink), s.WaitForResume, s.WaitForConfirmation, stops, asStep(s.HealLink), whole)
			}
			return do(ctx, once, once)
		},
	}}
}

func handsOver(o *cluster.Options) { o.AgentFlags = append(o.AgentFlags, "--on-stop", "hand-over") }

// handOverStep lets the target hand over, and pauses the other member's agent at a failpoint. The
// target is killed then, or keeps waiting.
func handOverStep(ctx context.Context, s *Stage, point string) error {
	gate := s.Gate()
	if err := s.Failpoint(s.Other(), pauseAt(point, gate)); err != nil {
		return err
	}
	if _, err := s.WaitForWhole(ctx); err != nil {
		return err
	}
	agent := s.Site(s.Target).AgentPID()
	stopped := s.beginStop()
	kill := func(context.Context) error {
		if s.Rand.IntN(2) == 0 {
			return nil
		}
		s.Note("SIGKILL of the agent of %s", s.Target)
		return syscall.Kill(agent, syscall.SIGKILL)
	}
	return do(ctx, func(ctx context.Context) error { return s.WaitForFailpoint(ctx, gate) }, kill,
		func(ctx context.Context) error { return s.disrupt(ctx, s.Other(), gate) },
		stopped, s.WaitForResume, s.startTarget, s.WaitForResume)
}

// beginStop shuts the target down in the background, and returns a step that waits for that.
func (s *Stage) beginStop() func(context.Context) error {
	s.Note("%s is shut down", s.Target)
	ended := make(chan error, 1)
	go func() { ended <- s.Site(s.Target).Stop() }()
	return func(context.Context) error { return <-ended }
}

func (s *Stage) startTarget(context.Context) error { return s.Up(s.Target) }

// disturbHandOver injects a fault into the arbiter or the member that stays. The fault is undone
// when this returns.
func (s *Stage) disturbHandOver(ctx context.Context) error {
	shortDelay := func(ctx context.Context) error { return s.Wait(ctx, s.Between(0, time.Second)) }
	up := func(context.Context) error { return s.Up(s.Other()) }
	switch s.Rand.IntN(4) {
	case 0:
		s.Note("SIGKILL of the arbiter")
		return do(ctx, asStep(s.KillArbiter), shortDelay, s.StartArbiter)
	case 1:
		return do(ctx, func(context.Context) error { return s.Kill(s.Other()) }, shortDelay, up)
	case 2:
		s.Note("%s is shut down too", s.Other())
		return do(ctx, asStep(s.Site(s.Other()).Stop), shortDelay, up)
	}
	return nil
}
