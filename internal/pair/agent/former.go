package agent

import (
	"context"
	"time"

	"go.uber.org/zap"

	"twok/arbiter"
	"twok/internal/daemon"
	"twok/internal/pair/bind"
	"twok/internal/pair/failover"
	"twok/internal/redact"
)

// This file retires the record that a lone survivor has left while its store was down (P3). The
// other member's token still names that record, so it could be forced to lead by it. In a pair both
// tokens name the present record, and the former store is not asked.

const (
	retireInterval = 3 * time.Second
	// retireTimeout covers two reads, the swap, and reading it back.
	retireTimeout = 4 * arbiterTimeout
)

// retireFormer returns when the former record is retired, or ctx has ended. No failure is more than
// a debug line, because the former store is usually gone for good.
func (a *Agent) retireFormer(ctx context.Context) {
	cfg := a.cfg()
	former := arbiter.Current(cfg.Former.Open())
	log := a.log.With(zap.String("former-arbiter", redact.URLs(cfg.Former.URL)))
	wasLeft := func(id string) bool { return a.stateFile.GenerationsSeen()[id] != 0 }
	for daemon.Sleep(ctx, retireInterval) {
		present, ok := survivorsRecord(a.status.Load(), a.poller.Observation().Token)
		if !ok {
			continue
		}
		call, cancel := context.WithTimeout(ctx, retireTimeout)
		retired, err := bind.Retire(call, former, cfg.Arbiter, present, wasLeft)
		cancel()
		if retired {
			log.Info("the former record is retired")
			return
		}
		log.Debug("the former record is not retired", zap.Error(err))
	}
}

// survivorsRecord returns the record's ID if this member leads alone by it, and is bound to it.
func survivorsRecord(st *Status, token failover.Token) (id string, ok bool) {
	leads := st.Phase() == failover.Alone && st.Survivor == st.MemberID
	return token.RecordID, leads && token.Present && !token.Bad && token.RecordID == st.record.ID
}
