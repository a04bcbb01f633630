package etcdproc

import (
	"context"
	"sync"
)

// Shared runs one etcd for a series of agents in one process, so that new settings restart nothing.
type Shared struct {
	etcd  Etcd
	start sync.Once
	stop  context.CancelFunc // nil: etcd was never run
	ended chan error
}

// Share prepares a shared run of etcd. Close ends it.
func Share(etcd Etcd) *Shared { return &Shared{etcd: etcd, ended: make(chan error, 1)} }

// Run starts etcd's Run at the first call. It returns when ctx ends, and etcd goes on.
func (s *Shared) Run(ctx context.Context) error {
	s.start.Do(func() {
		var life context.Context
		life, s.stop = context.WithCancel(context.WithoutCancel(ctx))
		go func() { s.ended <- s.etcd.Run(life) }()
	})
	<-ctx.Done()
	return nil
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
