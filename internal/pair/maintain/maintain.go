package maintain

import (
	"context"
	"errors"
	"time"

	"twok/arbiter"
	"twok/internal/clock"
	"twok/internal/pair/failover"
	"twok/internal/pair/readback"
)

// Edit makes the next record. It returns its argument if there is nothing to do.
type Edit func(arbiter.Record, failover.Stamp) (arbiter.Record, error)

// Change swaps the record for what edit makes of it, and returns the record once a read has shown
// the change (P1). The agents write the record, too, so edit may be called several times.
//
// Errors: edit's, readback.ErrNotShown, or of the arbiter's and the codec's classes.
func Change(ctx context.Context, r arbiter.Register, edit Edit) (arbiter.Record, error) {
	var unsettled *change // the last write, while it may still be applied
	for {
		b, v, err := r.Read(ctx)
		if err != nil && unsettled != nil {
			return arbiter.Record{}, errors.Join(arbiter.ErrUnknown, err)
		}
		if err != nil {
			return arbiter.Record{}, err
		}
		rec, err := arbiter.Decode(b)
		if err != nil || unsettled != nil && unsettled.isIn(rec) {
			return rec, err
		}
		st := failover.Stamp{Nonce: arbiter.NewNonce(), Now: time.Now().UnixMilli()}
		next, err := edit(rec, st)
		if err != nil || next == rec {
			return rec, err
		}
		b, err = arbiter.Encode(next)
		if err != nil {
			return rec, err
		}
		c := change{from: rec, to: next}
		shown, err := readback.Write{From: v, Value: b, ShownBy: c.isShownBy}.Do(ctx, r)
		switch class := arbiter.Class(err); {
		case err == nil:
			return arbiter.Decode(shown.Value)
		case class == arbiter.ErrUnknown && !errors.Is(err, readback.ErrNotShown):
			unsettled = &c
		case class != arbiter.ErrConflict:
			return rec, err
		}
		if !clock.Sleep(ctx, 50*time.Millisecond) {
			return rec, errors.Join(err, ctx.Err())
		}
	}
}

// change is one edit of the record.
type change struct{ from, to arbiter.Record }

func (c change) isShownBy(s readback.State) bool {
	rec, err := arbiter.Decode(s.Value)
	return err == nil && c.isIn(rec)
}

// isIn says whether rec is a later record in which each field that the change has set keeps its
// value. The agents' notes, and the claim of a drain, leave these fields alone.
func (c change) isIn(rec arbiter.Record) bool {
	if rec.ID != c.from.ID || rec.Nonce == c.from.Nonce {
		return false
	}
	pause := kept(c.from.Pause, c.to.Pause, rec.Pause) &&
		kept(c.from.PauseFor, c.to.PauseFor, rec.PauseFor)
	if c.to.Pause { // also one that is only renewed
		pause = rec.Pause && rec.PauseFor == c.to.PauseFor
	}
	drain := kept(c.from.Drain, c.to.Drain, rec.Drain) &&
		kept(c.from.Leaving, c.to.Leaving, rec.Leaving) &&
		kept(c.from.HandOver, c.to.HandOver, rec.HandOver)
	// A full record has no room for the note.
	note := rec.Note == "" || kept(c.from.Note, c.to.Note, rec.Note)
	return pause && drain && note
}

// kept says whether a field that went from one value to another still has the new one.
func kept[T comparable](from, to, now T) bool { return from == to || now == to }
