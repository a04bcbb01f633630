package main

import (
	"context"
	"errors"
	"fmt"
	"io"

	"twok/internal/pair/backup"
	"twok/internal/pair/backup/logcopy"
	"twok/internal/pair/force"
	"twok/internal/ui"
)

// exitCopy is that of `twok arbiter claim` for a copy of the log that cannot be used.
const exitCopy = 44

// findCopy notes in the case what the member's agent will recover. It reads all of that, so that
// nothing is ordered which the agent could not carry out.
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
	plan, err := logcopy.PlanFor(ctx, repo, cs.Record.ID, local.Dir)
	if err == nil && len(plan.Items()) > 0 {
		fmt.Fprintf(progress, "reading the copy of the newer writes: %d objects\n", len(plan.Items()))
		err = plan.Verify(ctx, repo)
	}
	cs.Copy = plan.End()
	cs.CopyText = "it has nothing that this member lacks"
	if err == nil {
		return nil
	}
	remedy := "repair that"
	switch {
	case errors.Is(err, backup.ErrNoKey):
		remedy = "give this member the saved key with `twok backup key --set FILE`"
	case errors.Is(err, backup.ErrDamaged), errors.Is(err, logcopy.ErrGap):
		remedy = "to use what comes before that object, remove it with `twok backup delete NAME`"
	}
	return ui.Hint(ui.WithCode(fmt.Errorf("the copy of the newer writes cannot be used: %w", err),
		exitCopy), remedy+"; or pass --without-copy to give those writes up")
}
