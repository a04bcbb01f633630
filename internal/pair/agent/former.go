package agent

import (
	"context"
	"errors"
	"time"

	"go.uber.org/zap"

	"twok/arbiter"
	"twok/internal/clock"
	"twok/internal/pair/bind"
	"twok/internal/pair/failover"
	"twok/internal/redact"
)

// This file retires the record that a lone survivor has left while its store was down (P3). The
// other member's token still names that record, so it could be forced to lead by it. In a pair both
// tokens name the present record, and the former store is not asked.

const retireInterval = 3 * time.Second

// keepNonce saves the nonce of the last record that was read, so that after a move the agent can
// tell whether that record has been written since. It runs beside the loop, because no claim is to
// wait for one more write to the disk.
func (a *Agent) keepNonce(ctx context.Context) {
	for running := true; running; {
		running = clock.Sleep(ctx, time.Second)
		if rec := a.lastRecord.Load(); rec != nil {
			a.warnAtTimes("the record's nonce could not be stored",
				a.stateFile.RecordNonce(rec.ID, rec.Nonce))
		}
	}
}

// retireFormer returns when the former record is retired or found in use, or ctx has ended. No
// failure is more than a debug line, because the former store is usually gone for good.
func (a *Agent) retireFormer(ctx context.Context) {
	cfg := a.cfg()
	r := bind.Retirement{Former: arbiter.Current(cfg.Former.Open()), Present: cfg.Arbiter,
		Quiet: bind.QuietTime}
	log := a.log.With(zap.String("former-arbiter", redact.URLs(cfg.Former.URL)))
	for clock.Sleep(ctx, retireInterval) {
		present, ok := survivorsRecord(a.status.Load(), a.poller.Observation().Token)
		if !ok {
			continue
		}
		r.PresentID, r.Nonces = present, a.stateFile.NoncesSeen()
		call, cancel := context.WithTimeout(ctx, 2*r.Quiet)
		retired, err := r.Do(call)
		cancel()
		switch {
		case retired:
			log.Info("the former record is retired")
			return
		case errors.Is(err, bind.ErrUnseen):
			log.Warn("the former record is left alone, because its state at the move is not known: "+
				"to retire it, run twok arbiter init --rebind with --old-arbiter", zap.Error(err))
			return
		case errors.Is(err, bind.ErrInUse):
			log.Warn("the former record is in use, and is left alone: these members are copies of a " +
				"pair, or the other member has gone on by that record")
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
