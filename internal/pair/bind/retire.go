package bind

import (
	"context"
	"errors"
	"fmt"
	"time"

	"twok/arbiter"
	"twok/internal/pair/failover"
	"twok/internal/pair/readback"
)

// QuietTime is for how long a record must stay unchanged before it is retired. A pair writes its
// record once a minute, and a forced claim, which the retirement is to come before, waits for
// three.
const QuietTime = 90 * time.Second

// ErrInUse says that the record which a pair has left is still written. These members may be copies
// of a pair that goes on with it.
var ErrInUse = errors.New("somebody has written it since the move")

// ErrUnseen says that nothing shows whether that record has been written since the move.
var ErrUnseen = errors.New("its state at the move is not known")

// Retirement replaces the record that a pair has left by one that nobody can claim by, forced or
// not, unless it has been written since the move (P3).
type Retirement struct {
	Former, Present arbiter.Register
	PresentID       string // of the record in Present, which the pair's token has to name
	// Nonces has, by ID, the nonce that each record had when it was last read before the move. Nil:
	// the move is now.
	Nonces map[string]string
	// Quiet is how long the record is watched, because a pair that uses it may not have written yet.
	Quiet time.Duration
	// OnWatch, which may be nil, gets the time that is left of Quiet after each read.
	OnWatch func(left time.Duration)
}

// Do returns false without an error if Former holds nothing to retire.
func (r Retirement) Do(ctx context.Context) (retired bool, err error) {
	stored, version, err := r.Former.Read(ctx)
	if err != nil || !version.Exists() {
		return false, err
	}
	old, err := arbiter.Decode(stored)
	if err != nil {
		return false, nil // nobody claims by it, and it may be somebody else's
	}
	now, err := readPresent(ctx, r.Present, r.PresentID)
	switch {
	case err != nil:
		return false, err
	case old.ClusterID != now.ClusterID, old.ID == now.ID:
		return false, nil
	case failover.IsRetired(old):
		return true, nil
	case r.Nonces != nil && r.Nonces[old.ID] == "":
		return false, ErrUnseen
	case r.Nonces != nil && r.Nonces[old.ID] != old.Nonce:
		return false, ErrInUse
	}
	if r.OnWatch == nil {
		r.OnWatch = func(time.Duration) {}
	}
	err = readback.Unchanged(ctx, r.Former, version, r.Quiet, r.OnWatch)
	if errors.Is(err, readback.ErrChanged) {
		err = ErrInUse
	}
	if err == nil { // the present record has gone on meanwhile
		now, err = readPresent(ctx, r.Present, r.PresentID)
	}
	if err != nil {
		return false, err
	}
	stamp := failover.Stamp{Nonce: arbiter.NewNonce(), Now: time.Now().UnixMilli()}
	value, err := arbiter.Encode(failover.Retired(now, arbiter.NewID(), stamp))
	if err != nil {
		return false, err
	}
	isRetired := func(s readback.State) bool {
		rec, err := arbiter.Decode(s.Value)
		return err == nil && failover.IsRetired(rec)
	}
	_, err = readback.Write{From: version, Value: value, ShownBy: isRetired}.Do(ctx, r.Former)
	return err == nil, err
}

func readPresent(ctx context.Context, present arbiter.Register, id string) (arbiter.Record, error) {
	stored, _, err := present.Read(ctx)
	var rec arbiter.Record
	if err == nil {
		rec, err = arbiter.Decode(stored)
	}
	if err == nil && rec.ID != id {
		err = errors.New("the pair is not bound to it")
	}
	if err != nil {
		return rec, fmt.Errorf("the present record: %w", err)
	}
	return rec, nil
}
