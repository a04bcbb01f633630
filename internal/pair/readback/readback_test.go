package readback

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"twok/arbiter"
	"twok/arbiter/arbitertest"
)

// scripted is a store at which each swap leaves a given value and gets a given answer.
type scripted struct {
	*arbitertest.Client
	memory *arbitertest.Memory
	leaves string // empty: the value stays
	answer error
	swaps  int
}

func (s *scripted) CompareAndSwap(context.Context, arbiter.Version, []byte) error {
	s.swaps++
	if s.leaves != "" {
		s.memory.Put([]byte(s.leaves))
	}
	return s.answer
}

func TestDo(t *testing.T) {
	const always = 100
	conflict, unknown := arbiter.ErrConflict, arbiter.ErrUnknown
	page := fmt.Errorf("%w: %w", unknown, arbiter.ErrIntercepted)
	for _, c := range []struct {
		name, leaves string
		answer       error
		stalledReads int
		class        error
		notShown     bool
	}{
		{name: "stored", leaves: "mine"},
		{name: "stored, and built upon at once", leaves: "mine, and a note"},
		{name: "stored, and two reads hang", leaves: "mine", stalledReads: 2},
		{name: "stored, and the reply is lost", leaves: "mine", answer: unknown},
		{name: "stored, and repeated by a gateway", leaves: "mine", answer: conflict},
		{name: "stored, and answered with a page", leaves: "mine", answer: page},
		{name: "swallowed", class: unknown, notShown: true},
		{name: "blocked", answer: page, class: unknown, notShown: true},
		{name: "a success, and another value", leaves: "theirs", class: conflict},
		{name: "a success, and no read", leaves: "mine", stalledReads: always, class: unknown},
		{name: "no reply", answer: unknown, class: unknown},
		{name: "no reply, and another value", leaves: "theirs", answer: unknown, class: conflict},
		{name: "no class, and no read", answer: errors.New("?"), stalledReads: always, class: unknown},
		{name: "refused", leaves: "theirs", answer: conflict, class: conflict},
		{name: "forbidden", answer: arbiter.ErrForbidden, class: arbiter.ErrForbidden},
	} {
		synctest.Test(t, func(t *testing.T) {
			m := arbitertest.NewMemory()
			m.Put([]byte("mine, of yesterday")) // ShownBy would accept it
			r := &scripted{Client: m.Client(), memory: m, leaves: c.leaves, answer: c.answer}
			_, from, err := r.Read(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			r.Inject(arbitertest.Read, arbitertest.Stall, c.stalledReads)
			w := Write{From: from, Value: []byte("mine"), Timeout: time.Second,
				ShownBy: func(s State) bool { return strings.HasPrefix(string(s.Value), "mine, ") }}
			got, err := w.Do(t.Context(), r)
			if arbiter.Class(err) != c.class || errors.Is(err, ErrNotShown) != c.notShown {
				t.Errorf("%s: %v", c.name, err)
			}
			if r.swaps != 1 || c.class != unknown && string(got.Value) != c.leaves {
				t.Errorf("%s: %q after %d swaps", c.name, got.Value, r.swaps)
			}
		})
	}
}
