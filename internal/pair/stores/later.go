package stores

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"sync"

	"twok/arbiter"
)

// OpenOrLater is OpenFlag for an agent whose end would be its etcd's. A file with a credential may
// be missing, which goes to onError. Until it appears, the store counts as misconfigured.
func OpenOrLater(raw string, onError func(error)) (arbiter.Register, error) {
	r, err := OpenFlag(raw, onError)
	if !errors.Is(err, fs.ErrNotExist) {
		return r, err
	}
	onError(err)
	return &later{open: func() (arbiter.Register, error) { return Open(raw, onError) }}, nil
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
