package probe

import (
	"context"
	"testing"

	"twok/arbiter"
	"twok/arbiter/arbitertest"
)

type advising struct {
	arbiter.Register
	advice []arbiter.Advice
	err    error
}

func (a advising) Advice(context.Context) ([]arbiter.Advice, error) { return a.advice, a.err }

func TestStoreThatMayBeUnsafeFails(t *testing.T) {
	unsafe := []arbiter.Advice{{What: "replicated", Unsafe: true}}
	for name, c := range map[string]struct {
		store                 advising
		vouched, fails, isErr bool
	}{
		"unsafe":             {store: advising{advice: unsafe}, fails: true},
		"vouched for":        {store: advising{advice: unsafe}, vouched: true},
		"only a warning":     {store: advising{advice: []arbiter.Advice{{What: "old versions"}}}},
		"unknown":            {store: advising{err: arbiter.ErrUnavailable}, isErr: true},
		"unknown, but known": {store: advising{err: arbiter.ErrUnavailable}, vouched: true},
	} {
		m := arbitertest.NewMemory()
		cfg := config(func() (arbiter.Register, error) { return advising{m.Client(), c.store.advice, c.store.err}, nil })
		cfg.Consistent = c.vouched
		rep, err := inMemory(t, cfg)
		if (err != nil) != c.isErr || (rep.Problem != nil) != c.fails ||
			c.fails && (rep.Problem.Fault != Unsafe || rep.Rounds > 1) {
			t.Errorf("%s: %v, %v", name, rep.Problem, err)
		}
	}
}
