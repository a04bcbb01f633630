package keeper

import (
	"context"
	"crypto/rand"
	"errors"
	"strings"
	"time"

	"twok/internal/daemon/check"
	"twok/internal/pair/agentreport"
	"twok/internal/pair/backup/objects"
	"twok/internal/ui"
)

const (
	// trialFolder is not read by anything else, so what a failed trial leaves there does no harm.
	trialFolder  = "check"
	trialTimeout = 15 * time.Second
)

// Try lists, writes and deletes as a keeper has to. A failure is only a warning.
func Try(ctx context.Context, store objects.Store) check.Result {
	ctx, cancel := context.WithTimeoutCause(ctx, trialTimeout,
		errors.New("no answer in "+trialTimeout.String()))
	defer cancel()
	name := trialFolder + "/" + rand.Text()
	_, err := store.List(ctx, trialFolder)
	if err == nil {
		err = store.Put(ctx, name, strings.NewReader(name), int64(len(name)))
	}
	if err == nil {
		err = store.Delete(ctx, name)
	}
	if err != nil {
		return check.Result{Name: agentreport.BackupCheck, State: check.Warning,
			Detail: ui.OneLine(err.Error()), Remedy: remedyFor(err) + "; " + Page}
	}
	return check.Result{Name: agentreport.BackupCheck, State: check.OK,
		Detail: "the store of the backups can be listed, written and deleted from"}
}
