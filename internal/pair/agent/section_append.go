package agent

import (
	"errors"
	"fmt"
	"slices"

	"go.uber.org/zap"

	"twok/arbiter"
	"twok/internal/pair/failover"
	"twok/walsurgery"
)

// plan is what an Append would do to the WAL of the critical section.
func (x *executor) plan(act failover.Action) (walsurgery.Plan, error) {
	opts := []walsurgery.PlanOption{walsurgery.MinTerm(act.Term)}
	if act.ID != 0 {
		urls := x.stateFile.site().PeerURLs
		opts = append(opts, walsurgery.As(act.ID), walsurgery.Join(urls, int(act.FormerIDs)))
	}
	remove := slices.DeleteFunc(act.Remove[:], func(id uint64) bool { return id == 0 })
	return x.section.log.Plan(remove, opts...)
}

// append writes the entries of a claim to the WAL (P8, P18).
func (x *executor) append(act failover.Action) error {
	if x.section.lock == nil || x.section.log == nil {
		return errors.New("the locks are not held")
	}
	if err := x.section.lock.Verify(); err != nil {
		return err
	}
	plan, err := x.plan(act)
	if err != nil {
		return err
	}
	if plan.Term != act.Term {
		return fmt.Errorf("the log is at term %d, not where it was decided on (%d)",
			plan.Term-1, act.Term-1)
	}
	x.log.Info("appending to the WAL", zap.Stringer("plan", plan))
	before := x.section.log.Summary()
	aside := ""
	if act.Forced {
		aside, err = x.appendStaged(plan, act)
	} else {
		err = x.section.log.Apply(plan)
		if err == nil && len(plan.Remove) > 0 {
			x.section.campaign = campaignAfter(plan, x.section.log)
		}
	}
	var after walsurgery.Summary
	if x.section.log != nil {
		after = x.section.log.Summary()
	}
	x.postmortem.OnAppend(before, plan, after, aside, err)
	if err != nil && x.section.log != nil { // the log cannot be used after an error
		err = errors.Join(err, x.section.log.Close())
		x.section.log = nil
	}
	return err
}

// undo takes back the append of a claim under which etcd never led (P21).
func (x *executor) undo(act failover.Action) error {
	if x.section.lock == nil || x.section.log == nil {
		return errors.New("the locks are not held")
	}
	if err := x.section.lock.Verify(); err != nil {
		return err
	}
	end := walsurgery.Position(act.Own.End)
	if err := x.section.log.Undo(end, act.Own.Fork.Term); err != nil {
		return err
	}
	x.log.Warn("etcd did not start: the append is taken back, and the other member may claim",
		zap.Stringer("end", end))
	return nil
}

// appendStaged makes a forced claim's append (P18) in a copy of the log, which then replaces the
// log. An overridden survivor can share a configuration with this member until the whole append is
// in force, so half an append would let Raft mix the two histories. The WAL of a removed member
// gets its new ID in the same step. Where directories cannot be exchanged, the append is made in
// place like any other. A kill in the middle then leaves half of it until the claim is repeated.
func (x *executor) appendStaged(plan walsurgery.Plan, act failover.Action,
) (aside string, err error) {
	aside, err = x.section.log.ApplyStaged(plan)
	inPlace := errors.Is(err, walsurgery.ErrCannotExchange) && act.ID == 0
	if err != nil && !inPlace {
		return aside, err
	}
	if err := x.section.log.Close(); err != nil {
		return aside, err
	}
	x.section.log = nil
	l, oerr := walsurgery.Open(x.log, x.cfg().walDir())
	if oerr != nil {
		return aside, errors.Join(err, oerr)
	}
	x.section.log = l
	if inPlace {
		x.log.Warn("a copy of the WAL cannot take its place, so the append is made in the WAL itself: "+
			"if this is interrupted the claim must be repeated before the other member is started",
			zap.Error(err))
		return "", l.Apply(plan)
	}
	x.log.Info("the append is in force in one step",
		zap.String("id", arbiter.KnownID(plan.Owner.MemberID)), zap.String("replaced", aside))
	if act.ID != 0 {
		x.hooks.onMemberIDChanged()
	}
	return aside, nil
}
