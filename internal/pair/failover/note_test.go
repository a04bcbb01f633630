package failover

import (
	"testing"

	"twok/arbiter"
)

// The record's note says that a member was drained only while that is so, or about to be.
func TestNoteOfADrain(t *testing.T) {
	const note = "b was drained by somebody"
	st := Stamp{Nonce: "n", Now: 1}
	me := arbiter.Member{ID: idA, Name: "a"}
	asked := Leave(baseRecord(), idB, note, st)
	drained := DrainClaim(asked, me, arbiter.Position{Index: 9, Term: 2}, st)
	paused := Pause(asked, 0, "paused by somebody", st)
	for _, c := range []struct {
		name string
		rec  arbiter.Record
		want string
	}{
		{"drained", drained, note},
		{"its survivor claims again", Claim(drained, Data{Member: idA}, "", st), note},
		{"a claim before the drain began", Claim(asked, Data{Member: idA}, "", st), ""},
		{"a forced claim", Force(drained, me, "somebody", "", st), ""},
		{"a claim while the pair is paused", Claim(paused, Data{Member: idA}, "", st), paused.Note},
	} {
		if c.rec.Note != c.want {
			t.Errorf("%s: the note is %q, want %q", c.name, c.rec.Note, c.want)
		}
	}
}
