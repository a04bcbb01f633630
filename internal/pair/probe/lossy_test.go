package probe

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"

	"twok/arbiter"
	"twok/arbiter/arbitertest"
)

// lossy loses every fifth call of one client.
type lossy struct {
	arbiter.Register
	calls atomic.Int64
}

func (l *lossy) lost() error {
	if l.calls.Add(1)%5 != 1 {
		return nil
	}
	return fmt.Errorf("no connection: %w", arbiter.ErrUnavailable)
}

func (l *lossy) Read(ctx context.Context) ([]byte, arbiter.Version, error) {
	if err := l.lost(); err != nil {
		return nil, arbiter.Absent, err
	}
	return l.Register.Read(ctx)
}

func (l *lossy) CompareAndSwap(ctx context.Context, prev arbiter.Version, next []byte) error {
	if err := l.lost(); err != nil {
		return err
	}
	return l.Register.CompareAndSwap(ctx, prev, next)
}

func TestLostCallsDoNotEndTheProbe(t *testing.T) {
	store := arbitertest.NewMemory()
	rep, err := Run(t.Context(), config(func() (arbiter.Register, error) {
		return &lossy{Register: store.Client()}, nil
	}))
	if err != nil || rep.Problem != nil {
		t.Errorf("%v, %v", rep.Problem, err)
	}
}
