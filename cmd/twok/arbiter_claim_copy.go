package main

import (
	"context"
	"errors"
	"fmt"
	"io"

	"twok/internal/pair/backup"
	"twok/internal/pair/backup/logcopy"
	"twok/internal/pair/bump"
	"twok/internal/pair/force"
	"twok/internal/pair/member"
	"twok/internal/ui"
)

// The exit codes of `twok arbiter claim` for a copy of the log that cannot be used, and for one
// that the agent has not applied to its end.
const (
	exitCopy      = 44
	exitCopyShort = 45
)

// findCopy notes in the case what the member's agent will recover. It reads all of that, so that
// a damaged object or a missing key shows before anything is ordered.
func (o *claimOptions) findCopy(ctx context.Context, cs *force.Case, local force.Local,
	progress io.Writer) error {
	cs.WithoutCopy = o.withoutCopy
	cs.Ordered = cs.Ordered && force.IsWithoutCopy(cs.Record) == o.withoutCopy
	switch {
	case o.withoutCopy:
		cs.CopyText = "not used, because of --without-copy"
		return nil
	case local.Member != cs.Member.ID:
		cs.CopyText = "cannot be seen from here; if the member's agent has --backup, it applies it first"
		return nil
	case o.backups.url == "":
		cs.CopyText = "none is known, because there is no --backup"
		return nil
	}
	repo, err := o.backups.open(o.arbiter, o.dataDir)
	if err != nil {
		return err
	}
	plan, err := logcopy.PlanFor(ctx, repo, cs.Record, local.Dir)
	if err == nil && len(plan.Items()) > 0 {
		fmt.Fprintf(progress, "reading the copy of the newer writes: %d objects\n", len(plan.Items()))
		err = plan.Verify(ctx, repo)
	}
	cs.Copy = plan.End()
	cs.CopyText = "it has nothing that this member lacks"
	if errors.Is(err, logcopy.ErrEmpty) && o.recordLost { // the backups may have been lost with it
		cs.CopyText = err.Error()
		return nil
	}
	if err == nil {
		return nil
	}
	remedy := "repair that"
	switch {
	case errors.Is(err, logcopy.ErrEmpty):
		remedy = "check that --backup is the survivor's, and that its disk is mounted"
	case errors.Is(err, backup.ErrNoKey):
		remedy = "give this member the saved key with `twok backup key --set FILE`"
	case errors.Is(err, backup.ErrDamaged), errors.Is(err, logcopy.ErrGap):
		remedy = "to use what comes before that object, remove it with `twok backup delete NAME`"
	}
	return ui.Hint(ui.WithCode(fmt.Errorf("the copy of the newer writes cannot be used: %w", err),
		exitCopy), remedy+"; or pass --without-copy to give those writes up")
}

// confirmCopy reads what the member, which leads by now, says that it has applied.
func (o *claimOptions) confirmCopy(planned backup.Item, out *claimJSON) error {
	if planned.Folder == "" {
		return nil
	}
	out.CopyIndex = 0
	value, err := member.StoredValue(o.dataDir, bump.Key)
	var bumps bump.History
	if err == nil && value != nil {
		bumps, err = bump.Decode(value)
	}
	if n := len(bumps); n > 0 && bumps[n-1].Generation > out.Generation && bumps[n-1].Copied != nil {
		out.CopyIndex = bumps[n-1].Copied.Index
	}
	switch {
	case err != nil:
		err = fmt.Errorf("the member leads, but it is not known how much of the copy it has: %w", err)
	case out.CopyIndex == 0:
		err = errors.New("the member leads, but its agent has not applied the copy")
	case out.CopyIndex < planned.End.Index:
		err = fmt.Errorf("the member leads, but its agent has applied the copy only up to index %d of %d",
			out.CopyIndex, planned.End.Index)
	default:
		return nil
	}
	out.CopyTime = 0
	return ui.Hint(ui.WithCode(err, exitCopyShort), "see the agent's log, and check that it runs "+
		"this release with the same --backup; the copy stays in the store until two more snapshots exist")
}
