package force

import (
	"strings"
	"testing"

	"twok/arbiter"
)

// A survivor that has claimed again was alone from its first claim on.
func TestShowNamesTheFirstFork(t *testing.T) {
	rec := lone()
	rec.Generation = 5
	rec.History[0].Last = 5
	rec.Fork = arbiter.Position{Index: 80, Term: 5}
	for id, want := range map[uint64]bool{idB: true, idA: false} {
		var out strings.Builder
		if err := (Case{Record: rec, Member: arbiter.Member{ID: id}}).Show(&out, theTime); err != nil {
			t.Fatal(err)
		}
		if strings.Contains(out.String(), "the loss may begin at index 51") != want {
			t.Errorf("member %x:\n%s", id, out.String())
		}
	}
}
