package maintain

import (
	"context"
	"errors"
	"testing"
	"time"

	"twok/arbiter"
	"twok/arbiter/arbitertest"
	"twok/internal/pair/failover"
)

// busy is a register that others write to just before the first swap, and that loses the answer to
// the second one.
type busy struct {
	arbiter.Register
	swaps int
}

func (b *busy) CompareAndSwap(ctx context.Context, v arbiter.Version, value []byte) error {
	b.swaps++
	if b.swaps == 1 {
		old, at, err := b.Read(ctx)
		if err != nil {
			return err
		}
		rec, err := arbiter.Decode(old)
		if err != nil {
			return err
		}
		if old, err = arbiter.Encode(failover.Mark(rec, 99, failover.Stamp{Nonce: "mark", Now: 2})); err != nil {
			return err
		}
		if err := b.Register.CompareAndSwap(ctx, at, old); err != nil {
			return err
		}
	}
	err := b.Register.CompareAndSwap(ctx, v, value)
	if b.swaps == 2 && err == nil {
		return arbiter.ErrUnknown
	}
	return err
}

// A command's change outlives what the agents write meanwhile, and is made once although its answer
// is lost. A refusal, and nothing to do, write nothing.
func TestChange(t *testing.T) {
	r := &busy{Register: arbitertest.NewMemory().Client()}
	rec := failover.Create("rec", 7, failover.Stamp{Nonce: "first", Now: 1})
	b, err := arbiter.Encode(rec)
	if err != nil {
		t.Fatal(err)
	}
	if err := r.Register.CompareAndSwap(t.Context(), arbiter.Absent, b); err != nil {
		t.Fatal(err)
	}
	edits := 0
	pause := func(r arbiter.Record, st failover.Stamp) (arbiter.Record, error) {
		edits++
		return failover.Pause(r, time.Minute, "paused", st), nil
	}
	got, err := Change(t.Context(), r, pause)
	if err != nil || !got.Pause || got.MarkIndex != 99 || edits != 2 || r.swaps != 2 {
		t.Errorf("%+v, %v after %d edits and %d swaps", got, err, edits, r.swaps)
	}
	no := errors.New("no")
	for _, want := range []error{nil, no} {
		if _, err := Change(t.Context(), r, func(r arbiter.Record, _ failover.Stamp) (arbiter.Record, error) {
			return r, want
		}); err != want || r.swaps != 2 {
			t.Errorf("%v after %d swaps", err, r.swaps)
		}
	}
}
