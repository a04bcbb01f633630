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
		if strings.Contains(out.String(), "the survivor was alone from index 51") != want {
			t.Errorf("member %x:\n%s", id, out.String())
		}
	}
}

func TestShowDoesNotUnderstateTheLoss(t *testing.T) {
	resumed := arbiter.Record{Generation: 4, WholeGeneration: 4, MarkGeneration: 4, MarkIndex: 70,
		WrittenAt: theTime.UnixMilli()}
	for name, c := range map[string]struct {
		rec  arbiter.Record
		want string
	}{
		"a log that ends before the fork":  {lone(), "the loss may begin at index 41;"},
		"a mark of a record written since": {resumed, "at least 30 entries up to index 70, and any later"},
	} {
		var out strings.Builder
		shown := Case{Record: c.rec, Member: arbiter.Member{ID: idB}, End: arbiter.Position{Index: 40}}
		if err := shown.Show(&out, theTime); err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(out.String(), c.want) {
			t.Errorf("%s: no %q in\n%s", name, c.want, out.String())
		}
	}
}
