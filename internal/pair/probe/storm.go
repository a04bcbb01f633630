package probe

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"twok/arbiter"
	"twok/internal/clock"
)

// stormTime bounds the storm on a store that is far away, for up to ten rounds.
const stormTime = 2 * time.Second

// storm is the last part: all clients read and swap as fast as they can. A store that
// checks and writes in two steps takes two swaps from one version here sooner than when
// all start from one version at once.
type storm struct {
	*prober
	mu       sync.Mutex
	applied  map[arbiter.Version]time.Time // when a swap from this version was acknowledged
	refused  map[string]bool               // values of swaps that were answered "changed"
	failures int                           // calls without an answer since the last swap that had one
	bad      *Problem
	err      error
	stop     context.CancelFunc
}

func (p *prober) storm(ctx context.Context) (*Problem, error) {
	until, cancel := context.WithTimeout(ctx, max(stormTime, stormTime/10*time.Duration(p.cfg.Rounds)))
	defer cancel()
	p.storming = true
	s := &storm{prober: p, stop: cancel,
		applied: map[arbiter.Version]time.Time{}, refused: map[string]bool{}}
	var g sync.WaitGroup
	for i := range p.cfg.Clients {
		g.Go(func() {
			// Calls get ctx, not until, because the outcome of a call that has begun is needed.
			for until.Err() == nil {
				if d := s.once(ctx, i); d > 0 {
					clock.Sleep(until, d)
				}
			}
		})
	}
	g.Wait()
	p.stormed = len(s.applied)
	if s.bad == nil && s.err == nil {
		_, s.bad, s.err = s.read(ctx, p.cfg.Clients)
	}
	if s.bad != nil {
		return s.bad, nil
	}
	return nil, s.err
}

// once is one read and one swap by client i. It returns the pause that the store has asked for.
func (s *storm) once(ctx context.Context, i int) time.Duration {
	v, bad, err := s.read(ctx, i)
	if bad != nil || err != nil {
		s.end(bad, err)
		return 0
	}
	s.mu.Lock()
	next := s.next(i)
	s.mu.Unlock()
	err = s.swap(ctx, s.clients[i], v, next)
	s.mu.Lock()
	defer s.mu.Unlock()
	switch c := arbiter.Class(err); {
	case c == nil:
		s.failures = 0
		if _, twice := s.applied[v]; twice {
			s.endLocked(problem(TwoWinners, "of %d clients that write as fast as they can, "+
				"two got a success response for a write from one version", s.cfg.Clients), nil)
		}
		s.applied[v] = time.Now()
		if len(s.applied) >= s.cfg.Storm {
			s.stop()
		}
	case c == arbiter.ErrConflict:
		s.failures = 0
		s.refused[string(next)] = true
	default:
		if d, ok := backoffFor(err, 0); ok {
			return d
		}
		s.endLocked(nil, err)
	}
	return 0
}

// read reads by client i and evaluates what it shows.
func (s *storm) read(ctx context.Context, i int) (arbiter.Version, *Problem, error) {
	at := time.Now()
	b, v, err := s.prober.read(ctx, s.clients[i])
	if err != nil {
		return v, nil, err
	}
	got, whole := decode(b)
	s.mu.Lock()
	defer s.mu.Unlock()
	replaced, known := s.applied[v]
	switch {
	case !v.Exists():
		return v, problem(Vanishes, "a read found no value while one was being replaced"), nil
	case !whole:
		return v, problem(TornRead, "a read during a write returned %d bytes that no client wrote",
			len(b)), nil
	case got.Run != s.cfg.RunID:
		return v, nil, ErrBusy
	case s.refused[string(b)]:
		return v, problem(DeniesWin,
			"a compare-and-swap was answered with \"changed\", but a later read returned its value"), nil
	case known && replaced.Before(at):
		return v, problem(StaleRead,
			"a read returned value %d after its replacement had been acknowledged", got.Turn), nil
	}
	return v, nil, nil
}

// end ends the storm. An unknown or unavailable err ends it only after maxRepeats in a row.
func (s *storm) end(bad *Problem, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.endLocked(bad, err)
}

func (s *storm) endLocked(bad *Problem, err error) {
	c := arbiter.Class(err)
	if bad == nil && err != ErrBusy && (c == arbiter.ErrUnknown || c == arbiter.ErrUnavailable) {
		s.failures++
		if s.failures <= maxRepeats {
			return
		}
		err = fmt.Errorf("%w: %d calls in a row got no response: %w", errInconclusive, s.failures, err)
	}
	s.bad = cmp.Or(s.bad, bad)
	s.err = cmp.Or(s.err, err)
	s.stop()
}
