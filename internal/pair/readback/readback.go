package readback

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"twok/arbiter"
	"twok/internal/clock"
)

// ErrNotShown says that a write was answered as if it had succeeded, and that reads show the value
// from before it. Its class is arbiter.ErrUnknown, because the reads may be what is wrong.
var ErrNotShown = errors.New("the write got a success response, but no read shows it")

// Remedy is what to do about ErrNotShown.
const Remedy = "let requests reach the store itself: a firewall, proxy or cache in front of it " +
	"drops writes or serves stale reads, and `twok arbiter probe` shows which; " +
	"behind a cache, the write may have taken effect"

// pauses lie between the reads. A read may fail, or be torn while an agent overwrites the value,
// and a write without a reply may still be on its way.
var pauses = []time.Duration{
	50 * time.Millisecond, 100 * time.Millisecond, 200 * time.Millisecond, 400 * time.Millisecond,
}

// State is what a read of a register gave.
type State struct {
	Value   []byte
	Version arbiter.Version
}

// Write is one compare-and-swap.
type Write struct {
	From  arbiter.Version
	Value []byte
	// ShownBy says whether a state with another version than From, and other bytes than Value, has
	// the effect of this write.
	ShownBy func(State) bool
	// Timeout bounds each call to the store. Zero leaves that to the context.
	Timeout time.Duration
}

// Do makes the write, again only if the store has put it off, and reads until the register shows
// it. It returns the last state that it has read, which is zero if there was none.
//
// Errors: ErrNotShown; arbiter.ErrConflict if the write is not in force and never will be;
// arbiter.ErrUnknown if it may be; and the other classes, after which nothing was written.
func (w Write) Do(ctx context.Context, r arbiter.Register) (State, error) {
	answer := w.swap(ctx, r)
	class := arbiter.Class(answer)
	if class != nil && class != arbiter.ErrConflict && class != arbiter.ErrUnknown {
		return State{}, answer
	}
	var seen reads
	for i := 0; ; i++ {
		now, err := w.read(ctx, r)
		seen.add(now, err, w.From)
		if err == nil && w.isShown(now) {
			return now, nil
		}
		refused := err == nil && class == arbiter.ErrConflict
		if refused || i == len(pauses) || !clock.Sleep(ctx, pauses[i]) {
			return seen.last, seen.explain(r, answer)
		}
	}
}

func (w Write) isShown(s State) bool {
	if s.Version == w.From {
		return false
	}
	return s.Version.Exists() && bytes.Equal(s.Value, w.Value) || w.ShownBy(s)
}

// A write that the store has put off is made again so often, if it is to wait at most so long.
const (
	maxPutOff     = 3
	maxRetryAfter = 2 * time.Second
)

// swap waits its turn at a store that takes one write a second, where an agent may have just
// written. Only a write that was certainly not applied is made again.
func (w Write) swap(ctx context.Context, r arbiter.Register) error {
	for n := 0; ; n++ {
		err := w.swapOnce(ctx, r)
		t, throttled := errors.AsType[*arbiter.Throttled](err)
		putOff := throttled && arbiter.Class(err) == arbiter.ErrUnavailable && t.After <= maxRetryAfter
		if !putOff || n == maxPutOff || !clock.Sleep(ctx, max(t.After, time.Second)) {
			return err
		}
	}
}

func (w Write) swapOnce(ctx context.Context, r arbiter.Register) error {
	ctx, cancel := w.bound(ctx)
	defer cancel()
	return r.CompareAndSwap(ctx, w.From, w.Value)
}

func (w Write) read(ctx context.Context, r arbiter.Register) (State, error) {
	ctx, cancel := w.bound(ctx)
	defer cancel()
	value, version, err := r.Read(ctx)
	return State{value, version}, err
}

func (w Write) bound(ctx context.Context) (context.Context, context.CancelFunc) {
	if w.Timeout == 0 {
		return context.WithCancel(ctx)
	}
	return context.WithTimeout(ctx, w.Timeout)
}

// reads sums up the reads after a write that none of them has shown.
type reads struct {
	last      State
	unchanged bool  // one had the version that the write was to replace
	changed   bool  // one had another version
	failure   error // of the last one that failed
}

func (s *reads) add(now State, err error, from arbiter.Version) {
	if err != nil {
		s.failure = err
		return
	}
	s.last = now
	if now.Version == from {
		s.unchanged = true
	} else {
		s.changed = true
	}
}

// explain is the error of a write that got this answer from r.
func (s reads) explain(r arbiter.Register, answer error) error {
	intercepted := errors.Is(answer, arbiter.ErrIntercepted)
	switch {
	case s.unchanged && answer == nil:
		return fmt.Errorf("write %v: %w", r, ErrNotShown)
	case s.unchanged && intercepted:
		return fmt.Errorf("%w: %w", ErrNotShown, answer)
	case arbiter.Class(answer) == arbiter.ErrConflict:
		return answer
	case s.changed:
		return fmt.Errorf("write %v: %w: it holds another writer's value", r, arbiter.ErrConflict)
	case answer == nil:
		return fmt.Errorf("write %v: %w: the store reported success, "+
			"but reading the value back failed: %w",
			r, arbiter.ErrUnknown, s.failure)
	}
	// A failed read has a class of its own, which says nothing about the write.
	if s.failure != nil {
		return errors.Join(arbiter.ErrUnknown, answer, s.failure)
	}
	return answer
}
