package agent

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"time"

	"go.uber.org/zap"

	"twok/internal/clock"
	"twok/internal/daemon"
	"twok/internal/pair/control"
	"twok/internal/pair/failover"
	"twok/internal/pair/maintain"
)

// serveControl answers the commands that run in etcd's unit until ctx ends.
func (a *Agent) serveControl(ctx context.Context, dir fs.FileInfo) {
	mux := http.NewServeMux()
	mux.HandleFunc("POST "+control.StartRoute, func(w http.ResponseWriter, r *http.Request) {
		a.holdStart(r.Context())
		// The hook prints this into the journal of etcd's unit, whose start may now take long.
		// The status may not have the reason yet, while the machine boots.
		if why := a.starting.latest.Load().WhyNot(); why != failover.None {
			fmt.Fprintf(w, "etcd waits for the twok agent: %s: %s\n", why, why.Remedy())
		}
	})
	mux.HandleFunc("POST "+control.AllowStartRoute, func(w http.ResponseWriter, _ *http.Request) {
		_ = json.NewEncoder(w).Encode(a.allowStart()) // it fails if the command has gone
	})
	mux.HandleFunc("POST "+control.RejoinRoute, func(_ http.ResponseWriter, r *http.Request) {
		if a.cfg().Mode == daemon.Enforce {
			a.starts.awaitRejoin(r.Context(), a.cfg().Etcd.Process)
		}
	})
	mux.HandleFunc("POST "+control.HandOverRoute, func(w http.ResponseWriter, r *http.Request) {
		var q control.HandOverRequest
		if err := json.NewDecoder(r.Body).Decode(&q); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		if a.handOver.announced.announce(a.cfg().Etcd.Process(), time.Now()) {
			a.log.Info("etcd is about to stop, so this member does not take over until its next start",
				zap.Duration("at_most", stopWindow))
		}
		var out maintain.Outcome
		err := a.mayHandOver(r.Context())
		if err == nil && !q.OnlyAsk {
			out, err = a.runHandOver(r.Context(), q.Wait, q.Timeout)
		}
		_ = json.NewEncoder(w).Encode(control.AnswerOf(out, err)) // it fails if the command has gone
	})
	mux.HandleFunc("POST "+control.BackupRoute, a.serveBackup)
	mux.HandleFunc("POST "+control.MemberRoute, func(w http.ResponseWriter, _ *http.Request) {
		st := a.Status()
		_ = json.NewEncoder(w).Encode(control.Member{ID: st.MemberID, Generation: st.Generation,
			IsFenced: st.Phase() == failover.Fenced, Site: a.stateFile.Site()}) // as above
	})
	srv := &http.Server{Handler: mux, ReadHeaderTimeout: 5 * time.Second}
	defer context.AfterFunc(ctx, func() { srv.Close() })()
	for failures := 0; ctx.Err() == nil; failures++ {
		l, err := control.Listen(dir)
		if err == nil {
			err = srv.Serve(l)
		}
		if !errors.Is(err, http.ErrServerClosed) && failures%60 == 0 {
			a.log.Warn("twok hand-over and the hooks of etcd's unit cannot reach this agent", zap.Error(err))
		}
		clock.Sleep(ctx, time.Second) // another process may have the socket's name
	}
}
