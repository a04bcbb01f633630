package force

import (
	"errors"

	"twok/arbiter"
	"twok/internal/pair/readback"
)

// maxWrites bounds the attempts of a command that agents' notes keep overtaking.
const maxWrites = 4

// pastNote returns the case with the record that its write has met. ok says whether to write again:
// the operator overrides signs of life, and an agent's note is all that came in between.
func (c Case) pastNote(met readback.State, writeErr error) (next Case, ok bool) {
	if !c.IgnoreNotes || !errors.Is(writeErr, arbiter.ErrConflict) {
		return c, false
	}
	now, err := arbiter.Decode(met.Value)
	if err != nil || decisive(now) != decisive(c.Record) {
		return c, false
	}
	c.Record = now
	c.Version = met.Version
	return c, true
}

// decisive keeps those fields of a record on which an operator's decision rests.
func decisive(r arbiter.Record) arbiter.Record {
	return arbiter.Record{ID: r.ID, Generation: r.Generation, WholeGeneration: r.WholeGeneration,
		Pause: r.Pause, Drain: r.Drain, Leaving: r.Leaving}
}
