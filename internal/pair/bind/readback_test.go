package bind

import (
	"context"
	"errors"
	"testing"

	"twok/arbiter"
	"twok/internal/pair/failover"
	"twok/internal/pair/readback"
)

// fronted is a register whose swaps are made by a function.
type fronted struct {
	arbiter.Register
	swap func(context.Context, arbiter.Version, []byte) error
}

func (f fronted) CompareAndSwap(ctx context.Context, v arbiter.Version, b []byte) error {
	return f.swap(ctx, v, b)
}

// The token follows only a record that a read has shown, whoever has written it.
func TestInitReadsBack(t *testing.T) {
	b := start(t)
	o := b.options("pair")
	store := o.Register
	o.Register = fronted{store, func(context.Context, arbiter.Version, []byte) error { return nil }}
	res, err := Init(b.WaitContext(), o)
	if !errors.Is(err, readback.ErrNotShown) || res.Created || b.token().Present {
		t.Fatalf("a swallowed write: %+v, %v, token %+v", res, err, b.token())
	}

	cluster := b.Status("a").Header.ClusterId
	agents := failover.Create(arbiter.NewID(), cluster, failover.Stamp{Nonce: "n", Now: 1})
	o.Register = fronted{store, func(ctx context.Context, v arbiter.Version, value []byte) error {
		b.store("pair", agents)
		return store.CompareAndSwap(ctx, v, value)
	}}
	res, err = Init(b.WaitContext(), o)
	if err != nil || res.Created || b.token().RecordID != agents.ID {
		t.Fatalf("an agent creates the record first: %+v, %v, token %+v", res, err, b.token())
	}

	o = b.options("moved")
	o.Rebind = true
	moved := o.Register
	o.Register = fronted{moved, func(ctx context.Context, v arbiter.Version, value []byte) error {
		err := moved.CompareAndSwap(ctx, v, value)
		b.store("moved", failover.Mark(b.record("moved"), 9, failover.Stamp{Nonce: "n", Now: 2}))
		return err
	}}
	res, err = Init(b.WaitContext(), o)
	if err != nil || !res.Created || b.token().RecordID != b.record("moved").ID {
		t.Fatalf("an agent writes a note at once: %+v, %v, token %+v", res, err, b.token())
	}
}
