package maintain

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"twok/arbiter"
	"twok/arbiter/arbitertest"
	"twok/internal/pair/failover"
	"twok/internal/pair/readback"
)

// watched is a store in which an agent writes right after the command's first swap.
type watched struct {
	*arbitertest.Client
	memory   *arbitertest.Memory
	swallows bool                                // swaps get a success, and are not stored
	agent    func(arbiter.Record) arbiter.Record // nil: there is none
	swaps    int
}

func (w *watched) CompareAndSwap(ctx context.Context, v arbiter.Version, b []byte) error {
	w.swaps++
	if !w.swallows {
		if err := w.Client.CompareAndSwap(ctx, v, b); err != nil {
			return err
		}
	}
	if w.agent == nil || w.swaps > 1 {
		return nil
	}
	b, _ = w.memory.Get()
	rec, err := arbiter.Decode(b)
	if err != nil {
		return err
	}
	b, err = arbiter.Encode(w.agent(rec))
	w.memory.Put(b)
	return err
}

// The order of a drain or a hand-over counts when a read shows it, or what an agent has made of it.
func TestOrderIsReadBack(t *testing.T) {
	const stays, leaves = 0xa, 0xb
	st := failover.Stamp{Nonce: "agent", Now: 2}
	whole := failover.NoteWhole(failover.Create("rec", 7, st), stays, leaves, 50,
		failover.Stamp{Nonce: "whole", Now: 1})
	note := func(r arbiter.Record) arbiter.Record { return failover.Mark(r, 99, st) }
	claim := func(r arbiter.Record) arbiter.Record {
		at := arbiter.Position{Index: 60, Term: 2}
		return failover.DrainClaim(r, arbiter.Member{ID: stays}, at, st)
	}
	refuse := func(r arbiter.Record) arbiter.Record { return failover.NotDrained(r, "no", st) }
	for _, c := range []struct {
		name     string
		swallows bool
		agent    func(arbiter.Record) arbiter.Record
		swaps    int
		step     Step
		want     error
	}{
		{"a note follows", false, note, 1, Asked, nil},
		{"the claim follows", false, claim, 1, Claimed, nil},
		{"a refusal leaves no trace of it", false, refuse, 2, Asked, nil},
		{"swallowed", true, nil, 1, Idle, readback.ErrNotShown},
		{"swallowed, and a note follows", true, note, 2, Idle, readback.ErrNotShown},
	} {
		synctest.Test(t, func(t *testing.T) {
			b, err := arbiter.Encode(whole)
			if err != nil {
				t.Fatal(err)
			}
			m := arbitertest.NewMemory()
			m.Put(b)
			w := &watched{Client: m.Client(), memory: m, swallows: c.swallows, agent: c.agent}
			d := Drain{Register: w, Timeout: HandOverCallTimeout}
			order := func(r arbiter.Record, st failover.Stamp) (arbiter.Record, error) {
				return failover.HandOver(r, leaves, "b stops", st), CheckDrain(r, nil, leaves)
			}
			began := time.Now()
			rec, err := d.change(t.Context(), order)
			if !errors.Is(err, c.want) || w.swaps != c.swaps || StepOf(rec, leaves) != c.step {
				t.Errorf("%s: step %d after %d swaps: %v", c.name, StepOf(rec, leaves), w.swaps, err)
			}
			if time.Since(began) >= d.Timeout {
				t.Errorf("%s: it waited for its timeout", c.name)
			}
		})
	}
}

func TestEndedPauseIsNoRenewal(t *testing.T) {
	paused := arbiter.Record{ID: "r", Nonce: "1", Pause: true, PauseFor: 1000, Note: "by a"}
	renewed := paused
	renewed.Nonce = "2"
	renewed.Note = "by b"
	c := change{paused, renewed}
	if !c.isIn(renewed) || c.isIn(arbiter.Record{ID: "r", Nonce: "3"}) {
		t.Error("only a record with the pause may count as its renewal")
	}
}
