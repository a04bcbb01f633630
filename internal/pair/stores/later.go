package stores

import (
	"context"
	"fmt"
	"sync"

	"twok/arbiter"
)

// OpenLater is for a store that cannot be opened yet, because a file with a credential is missing.
// Until that file appears, the store counts as misconfigured.
func OpenLater(raw string, onError func(error)) arbiter.Register {
	return &later{open: func() (arbiter.Register, error) { return Open(raw, onError) }}
}

// later opens its store at the first call at which that is possible.
type later struct {
	open func() (arbiter.Register, error)

	mu     sync.Mutex
	opened arbiter.Register
}

func (l *later) register() (arbiter.Register, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.opened != nil {
		return l.opened, nil
	}
	r, err := l.open()
	if err != nil {
		return nil, fmt.Errorf("%w: %w", arbiter.ErrMisconfigured, err)
	}
	l.opened = r
	return r, nil
}

func (l *later) Read(ctx context.Context) ([]byte, arbiter.Version, error) {
	r, err := l.register()
	if err != nil {
		return nil, arbiter.Absent, err
	}
	return r.Read(ctx)
}

func (l *later) CompareAndSwap(ctx context.Context, prev arbiter.Version, next []byte) error {
	r, err := l.register()
	if err != nil {
		return err
	}
	return r.CompareAndSwap(ctx, prev, next)
}
