package arbitertest

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"

	"twok/arbiter"
)

// Storm is a log of swaps by which a killed or cut store is checked: the value is
// the list of all names ever appended, one a line.
type Storm struct {
	acked   map[int]string  // by place in the list
	unknown map[string]bool // may have been applied
	round   int
}

// Acked and Doubt count what was acknowledged and what is not known.
func (s *Storm) Acked() int { return len(s.acked) }
func (s *Storm) Doubt() int { return len(s.unknown) }

// Run lets each client append names until stop returns true. stop is told how many names were
// acknowledged in this run, and is never called concurrently.
func (s *Storm) Run(ctx context.Context, clients []arbiter.Register,
	stop func(acked int) bool) error {
	if s.acked == nil {
		s.acked, s.unknown = map[int]string{}, map[string]bool{}
	}
	s.round++
	before := len(s.acked)
	var mu sync.Mutex
	var errs []error
	var wg sync.WaitGroup
	for w, r := range clients {
		wg.Go(func() {
			for i := 0; ctx.Err() == nil; i++ {
				mu.Lock()
				done := stop(len(s.acked) - before)
				mu.Unlock()
				if done {
					return
				}
				value, v, err := r.Read(ctx)
				if err != nil {
					continue
				}
				name := fmt.Sprintf("r%d-%d-%d", s.round, w, i)
				err = r.CompareAndSwap(ctx, v, append(value, name+"\n"...))
				mu.Lock()
				switch arbiter.Class(err) {
				case nil:
					place := strings.Count(string(value), "\n")
					if old, ok := s.acked[place]; ok {
						errs = append(errs, fmt.Errorf("place %d was acknowledged to %s and to %s", place, old, name))
					}
					s.acked[place] = name
				case arbiter.ErrUnknown:
					s.unknown[name] = true
				}
				mu.Unlock()
			}
		})
	}
	wg.Wait()
	return errors.Join(append(errs, ctx.Err())...)
}

// RunAndKill is Run until goal swaps were acknowledged; kill ends the store then, in the middle of
// the storm.
func (s *Storm) RunAndKill(ctx context.Context, clients []arbiter.Register, goal int,
	kill func() error) error {
	killed, kerr := false, error(nil)
	err := s.Run(ctx, clients, func(acked int) bool {
		if acked >= goal && !killed {
			killed, kerr = true, kill()
		}
		return killed
	})
	return errors.Join(err, kerr)
}

// Check insists that the value holds every acknowledged name at its place and
// nothing that was refused.
func (s *Storm) Check(value []byte) error {
	var errs []error
	names := strings.Fields(string(value))
	for place, name := range s.acked {
		if place >= len(names) || names[place] != name {
			errs = append(errs, fmt.Errorf("place %d was acknowledged to %s and is not its", place, name))
		}
	}
	for place, name := range names {
		if s.acked[place] != name && !s.unknown[name] {
			errs = append(errs, fmt.Errorf("%s is at place %d and was neither acknowledged nor in doubt",
				name, place))
		}
	}
	return errors.Join(errs...)
}
