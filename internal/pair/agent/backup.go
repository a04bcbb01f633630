package agent

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"sync"

	"go.uber.org/zap"

	"twok/internal/daemon/check"
	"twok/internal/pair/agentreport"
	"twok/internal/pair/backup"
	"twok/internal/pair/backup/keeper"
	"twok/internal/pair/control"
	"twok/internal/ui"
)

// startKeeper makes backups until ctx ends. Nobody waits for its end, because a directory's mount
// may hang, and that must not hold up a reload or the agent's exit.
func (a *Agent) startKeeper(ctx context.Context) {
	cfg := a.cfg()
	client, err := cfg.Dialer.Client(cfg.ClientURL) // a snapshot would hold up other calls
	if err != nil {
		a.log.Error("no backups are made", zap.Error(err))
		return
	}
	k := &keeper.Keeper{Settings: cfg.Backup, DataDir: cfg.DataDir, Client: client, Log: a.log,
		Standing: func() keeper.Standing { return a.status.Load().backupStanding },
		OnSaving: func(is bool) { a.activity.change(cfg.OnIdle, func() { a.activity.isSaving = is }) }}
	a.keeper.Store(k)
	go func() {
		k.Run(ctx)
		if err := client.Close(); err != nil {
			a.log.Debug("failed to close the client of the backups", zap.Error(err))
		}
	}()
}

// activity keeps an agent from being idle while it saves a snapshot. An idle one has a single
// processor, for which its loop would have to wait.
type activity struct {
	mu                   sync.Mutex
	isLoopIdle, isSaving bool
}

func (act *activity) change(onIdle func(bool), set func()) {
	act.mu.Lock()
	defer act.mu.Unlock()
	set()
	onIdle(act.isLoopIdle && !act.isSaving)
}

// showBackup adds the backups to a status. A problem is a warning, and so disarms nobody.
func (a *Agent) showBackup(st *Status) {
	k := a.keeper.Load()
	if k == nil {
		return
	}
	st.Backup = new(k.Status())
	st.Backup.AtArbiter = k.URL == a.cfg().ArbiterName
	if st.Backup.Problem != "" {
		warning := check.Result{Name: agentreport.BackupCheck, State: check.Warning,
			Detail: st.Backup.Problem, Remedy: st.Backup.Remedy}
		st.Checks = append(st.Checks[:len(st.Checks):len(st.Checks)], warning)
	}
}

// serveBackup answers `twok backup now`.
func (a *Agent) serveBackup(w http.ResponseWriter, r *http.Request) {
	var q control.BackupRequest
	if err := json.NewDecoder(r.Body).Decode(&q); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	var saved backup.Item
	err := ui.Hint(errors.New("the agent makes no backups"),
		"give it --backup, and run it in the mode enforce")
	if k := a.keeper.Load(); k != nil {
		saved, err = k.SaveNow(r.Context(), q.Rate)
		a.requestReport()
	}
	answer := control.BackupAnswer{Saved: saved}
	if err != nil {
		answer.Error = err.Error()
		answer.Remedy = keeper.RemedyFor(err)
	}
	_ = json.NewEncoder(w).Encode(answer) // it fails if the command has gone
}
