package etcdproc

import (
	"context"
	"sync"
)

// Shared runs one etcd for a series of agents in one process, so that new settings restart nothing.
type Shared struct {
	start sync.Once
	stop  context.CancelFunc // nil: etcd was never run
	ended chan error
}

// Share prepares a shared run of etcd. Close ends it.
func Share() *Shared { return &Shared{ended: make(chan error, 1)} }

// Of returns a function in place of etcd.Run. The first call of any such function starts that Run.
// Each returns when its ctx ends, and etcd goes on.
func (s *Shared) Of(etcd Etcd) func(context.Context) error {
	return func(ctx context.Context) error {
		s.start.Do(func() {
			var life context.Context
			life, s.stop = context.WithCancel(context.WithoutCancel(ctx))
			go func() { s.ended <- etcd.Run(life) }()
		})
		<-ctx.Done()
		return nil
	}
}

// Close ends etcd's Run, waits for it, and returns its error.
func (s *Shared) Close() error {
	s.start.Do(func() {})
	if s.stop == nil {
		return nil
	}
	s.stop()
	return <-s.ended
}
