package probe

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"twok/arbiter"
	"twok/arbiter/arbitertest"
)

// limit lets one call pass in each interval.
type limit struct {
	each, says time.Duration // says is its Retry-After
	class      error

	mu    sync.Mutex
	next  time.Time
	quiet map[int]time.Time // until when each client was told to wait
	early int               // calls before that
}

func (l *limit) take(client int) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	if now.Before(l.quiet[client]) {
		l.early++
	}
	if now.Before(l.next) {
		l.quiet[client] = now.Add(l.says)
		return fmt.Errorf("%w: %w", l.class, &arbiter.Throttled{After: l.says})
	}
	l.next = now.Add(l.each)
	return nil
}

func (l *limit) probe(t *testing.T, ignoresVersion bool) (Report, error) {
	l.quiet = map[int]time.Time{}
	m, n := arbitertest.NewMemory(), 0
	return inMemory(t, config(func() (arbiter.Register, error) {
		n++
		return &broken{c: m.Client(), m: m, n: n, swap: func(b *broken, ctx context.Context, prev arbiter.Version, next []byte) error {
			if err := l.take(b.n); err != nil {
				return err
			}
			if ignoresVersion {
				m.Put(next)
				return nil
			}
			return b.c.CompareAndSwap(ctx, prev, next)
		}}, nil
	}))
}

// A store that limits its writes gets its pauses, and then its result.
func TestThrottledWrites(t *testing.T) {
	for name, l := range map[string]*limit{
		"one a second":       {each: time.Second, class: arbiter.ErrUnavailable},
		"one in three":       {each: 3 * time.Second, class: arbiter.ErrUnavailable},
		"with Retry-After":   {each: 20 * time.Second, says: 20 * time.Second, class: arbiter.ErrUnavailable},
		"503, perhaps taken": {each: time.Second, says: time.Second, class: arbiter.ErrUnknown},
	} {
		rep, err := l.probe(t, false)
		if err != nil || rep.Problem != nil || rep.Rounds != 10 || rep.Throttled == 0 || l.early > 0 ||
			!strings.Contains(strings.Join(rep.Warnings, ""), "limits the rate") {
			t.Errorf("%s: %+v, %v, %d calls within a pause", name, rep, err, l.early)
		}
	}
	l := &limit{each: time.Second, class: arbiter.ErrUnavailable}
	if rep, err := l.probe(t, true); err != nil || rep.Problem == nil || rep.Problem.Fault != IgnoresVersion {
		t.Errorf("a limit hides a fault: %v, %v", rep.Problem, err)
	}
	for _, says := range []time.Duration{0, time.Hour} {
		l := &limit{each: 24 * time.Hour, says: says, class: arbiter.ErrUnavailable}
		rep, err := l.probe(t, false)
		if arbiter.Class(err) != arbiter.ErrUnavailable || rep.Problem != nil || rep.Took > time.Minute || l.early > 0 {
			t.Errorf("one write a day, Retry-After %v: %+v, %v, %d calls within a pause", says, rep, err, l.early)
		}
	}
}

// Reads that are throttled now and then, and clients whose first call ends before they have their
// credentials, do not end a probe.
func TestCallsThatArePutOff(t *testing.T) {
	m := arbitertest.NewMemory()
	rep, err := inMemory(t, config(func() (arbiter.Register, error) {
		var calls atomic.Int64
		putOff := func() error {
			switch n := calls.Add(1); {
			case n == 1:
				return errors.Join(arbiter.ErrUnavailable, arbiter.ErrPending)
			case n%7 == 0:
				return errors.Join(arbiter.ErrUnavailable, &arbiter.Throttled{})
			}
			return nil
		}
		return &broken{c: m.Client(), m: m, read: func(b *broken, ctx context.Context) ([]byte, arbiter.Version, error) {
			if err := putOff(); err != nil {
				return nil, arbiter.Absent, err
			}
			return b.c.Read(ctx)
		}, swap: func(b *broken, ctx context.Context, prev arbiter.Version, next []byte) error {
			if err := putOff(); err != nil {
				return err
			}
			return b.c.CompareAndSwap(ctx, prev, next)
		}}, nil
	}))
	if err != nil || rep.Problem != nil || rep.Rounds != 10 {
		t.Errorf("%+v, %v", rep, err)
	}
}
