package agent

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"go.uber.org/zap"

	"twok/arbiter"
	"twok/internal/pair/bump"
	"twok/internal/pair/failover"
	"twok/internal/pair/member"
	"twok/rejoin"
	"twok/walsurgery"
)

// checkSpaceFor refuses the swap of a forced claim if there is no room for the copies of the
// database and of the WAL. Any other swap needs no more than the core has checked.
func (x *executor) checkSpaceFor(swap failover.Action) error {
	if !swap.Claim || !swap.Record.Forced || x.section.log == nil {
		return nil
	}
	_, forWAL, err := walsurgery.FreeSpace(x.cfg().walDir())
	if err == nil {
		err = bump.CheckSpace(x.cfg().DataDir, x.section.log, forWAL)
	}
	if err != nil {
		return fmt.Errorf("a forced claim copies the database and the WAL: %w", err)
	}
	return nil
}

// appendForced makes a forced claim's append and its bump of the revision, in one step (P18). An
// overridden survivor can share a configuration with this member until the whole append is in
// force, so half an append would let Raft mix the two histories. It returns the plan as it was
// carried out, and where the replaced WAL is.
func (x *executor) appendForced(ctx context.Context,
	plan walsurgery.Plan) (_ walsurgery.Plan, aside string, err error) {
	formerID := x.section.log.Summary().MemberID
	own := x.stateFile.OwnClaim()
	claim := bump.Claim{RecordID: own.RecordID, Generation: own.Generation}
	recovery, err := x.copyForClaim(ctx)
	if err != nil {
		return plan, "", err
	}
	bumped, err := bump.Prepare(x.log, x.cfg().DataDir, x.section.log, plan, claim, recovery)
	if errors.Is(err, bump.ErrUnsupported) && recovery != nil {
		err = copyError(err)
	} else if errors.Is(err, bump.ErrUnsupported) {
		x.log.Warn("the revision goes backward: restart every client that has a watch", zap.Error(err))
		plan.Snapshot = false
		err = nil
	}
	if err == nil {
		aside, err = x.applyInOneStep(plan, formerID)
	}
	// This settles the bump, whether or not the append is in force.
	err = errors.Join(err, x.reopenLog())
	if x.section.log != nil && x.section.log.Summary().MemberID != formerID {
		x.hooks.onMemberIDChanged()
	}
	if err != nil {
		return plan, aside, err
	}
	x.log.Info("the append was applied atomically",
		zap.String("id", arbiter.KnownID(plan.Owner.MemberID)), zap.String("replaced", aside),
		zap.Int64("old-revision", bumped.From), zap.Int64("new-revision", bumped.To))
	return plan, aside, nil
}

// applyInOneStep exchanges the WAL with a copy that has the append, and the new ID if there is one.
// Where directories cannot be exchanged, it replaces the last segment.
func (x *executor) applyInOneStep(plan walsurgery.Plan, formerID uint64) (aside string, err error) {
	aside, err = x.section.log.ApplyStaged(plan)
	if !errors.Is(err, walsurgery.ErrCannotExchange) || plan.Owner.MemberID != formerID {
		return aside, err
	}
	x.log.Info("the WAL cannot be exchanged with a copy, so its last segment is replaced",
		zap.Error(err))
	if err := x.section.log.Close(); err != nil {
		return "", err
	}
	x.section.log, err = walsurgery.Open(x.log, x.cfg().walDir())
	if err != nil {
		return "", err
	}
	return "", x.section.log.ApplyInLastSegment(plan)
}

func (x *executor) reopenLog() error {
	locked, err := x.openLog()
	if locked && x.section.walErr == nil {
		return walsurgery.ErrLocked
	}
	return errors.Join(err, x.section.walErr)
}

// refuseWaitingBump is for a dry run, to which the old database would not seem to fit the log.
func (x *executor) refuseWaitingBump() error {
	if x.section.log == nil {
		return nil // the read of the data says why
	}
	waiting, err := bump.AwaitsInstall(x.cfg().DataDir, x.section.log.Summary())
	if waiting {
		return errors.New("a forced claim has left a newer database, which a dry run does not put in " +
			"place: start the agent or etcd")
	}
	return err
}

// settleBump finishes the bump of a forced claim, or removes what was prepared for one. An error
// stops nothing, because etcd finishes the bump too.
func (x *executor) settleBump() {
	if x.dryRun {
		return
	}
	// The action's own deadline may have passed while a large database was copied.
	ctx, cancel := context.WithTimeout(context.Background(), stopTimeout)
	defer cancel()
	if err := bump.Settle(ctx, x.cfg().DataDir, x.section.lock, x.section.log.Summary()); err != nil {
		x.log.Warn("failed to process the files of a forced claim", zap.Error(err))
	}
}

// betterAside is member.BetterAside for the WAL of the critical section.
func (x *executor) betterAside() string {
	if x.section.log == nil || x.dryRun {
		return ""
	}
	rejoining := x.stateFile.Site().SetAside
	settleErr := rejoin.Settle(x.cfg().DataDir) // a rejoin may have ended before it named them
	aside, err := member.BetterAside(x.cfg().DataDir, x.section.log.Summary(), rejoining)
	if err := errors.Join(settleErr, err); err != nil {
		x.log.Warn("data that was set aside cannot be read", zap.Error(err))
	}
	return aside.Path
}

// restore exchanges the member directory with a better one that was set aside (P18).
func (x *executor) restore(ctx context.Context) error {
	aside := x.betterAside()
	if aside == "" {
		return errors.New("the data that was set aside is gone")
	}
	err := walsurgery.Exchange(aside, filepath.Join(x.cfg().DataDir, "member"))
	if err == nil {
		x.log.Warn("restored the data that the rejoin had set aside, because its log is more recent",
			zap.String("kept", aside))
	}
	return errors.Join(err, evictStrays(ctx, x.cfg().DataDir))
}
