package force

import (
	"errors"
	"testing"
	"time"

	"twok/arbiter"
	"twok/internal/pair/failover"
)

// Only an agent's note is written over, and only for an operator who overrides signs of life.
func TestIgnoreNotes(t *testing.T) {
	st := failover.Stamp{Nonce: "meanwhile", Now: 2}
	note := failover.Confirm(lone(), arbiter.Position{Index: 95, Term: 4}, st)
	a := arbiter.Member{ID: idA, Name: "a"}
	for _, c := range []struct {
		name            string
		meanwhile       arbiter.Record
		ignore, written bool
	}{
		{"a note, overridden", note, true, true},
		{"a note", note, false, false},
		{"a pause", failover.Pause(lone(), time.Hour, "", st), true, false},
		{"the pair is whole", failover.NoteWhole(lone(), idA, idB, 99, st), true, false},
		{"another order", failover.Force(lone(), a, "adam", "", st), true, false},
	} {
		for _, command := range []string{"claim", "forget"} {
			m, client, cs := stored(t, lone())
			cs.IgnoreNotes = c.ignore
			before := encoded(t, c.meanwhile)
			m.Put(before)
			var err error
			if command == "claim" {
				_, err = cs.Order(t.Context(), client, "eve")
			} else {
				ended := arbiter.Ended(cs.Record.ID, "eve", time.Now())
				err = cs.EndRecord(t.Context(), time.Minute, arbiter.Current(client), ended)
			}
			after, _ := m.Get()
			refused := errors.Is(err, ErrChanged) || errors.Is(err, arbiter.ErrConflict)
			written := string(after) != string(before)
			if written != c.written || written != (err == nil) || written == refused {
				t.Errorf("%s, %s: written %t, %v", command, c.name, written, err)
			}
		}
	}
}
