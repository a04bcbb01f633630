package probe

import (
	"context"
	"sync/atomic"
	"testing"

	"twok/arbiter"
	"twok/arbiter/arbitertest"
)

// "Changed", where nothing has, is a fault by name and no other writer. Once is no fault.
func TestFalseConflict(t *testing.T) {
	for _, c := range []struct {
		name    string
		refuses func(n int64, prev arbiter.Version) bool
		want    Fault
	}{
		{"every swap", func(_ int64, prev arbiter.Version) bool { return prev.Exists() }, "false-conflict"},
		{"every create", func(_ int64, prev arbiter.Version) bool { return !prev.Exists() }, "false-conflict"},
		{"from the third race on", func(n int64, _ arbiter.Version) bool { return n > 19 }, "false-conflict"},
		{"one swap", func(n int64, _ arbiter.Version) bool { return n == 9 }, ""},
		{"one race", func(n int64, _ arbiter.Version) bool { return n > 19 && n <= 27 }, ""},
	} {
		m := arbitertest.NewMemory()
		var swaps atomic.Int64
		rep, err := inMemory(t, config(func() (arbiter.Register, error) {
			return &broken{c: m.Client(), m: m, swap: func(b *broken, ctx context.Context, prev arbiter.Version, next []byte) error {
				if c.refuses(swaps.Add(1), prev) {
					return arbiter.ErrConflict
				}
				return b.c.CompareAndSwap(ctx, prev, next)
			}}, nil
		}))
		var got Fault
		if rep.Problem != nil {
			got = rep.Problem.Fault
		}
		if err != nil || got != c.want || got != "" && rep.Problem.Remedy == "" {
			t.Errorf("%s: %v, %v", c.name, rep.Problem, err)
		}
	}
}
