package lostwrites

import (
	"slices"
	"testing"

	"twok/walsurgery"
)

func TestLastJoin(t *testing.T) {
	change := func(index uint64, kind walsurgery.ChangeType, id uint64) walsurgery.Entry {
		return walsurgery.Entry{Index: index, Kind: walsurgery.KindConfChange,
			Change: walsurgery.Change{Type: kind, NodeID: id}}
	}
	const survivor, loser, rejoined = 1, 2, 3
	log := slices.Values([]walsurgery.Entry{
		change(1, walsurgery.AddNode, survivor),
		change(2, walsurgery.AddNode, loser),
		change(100, walsurgery.RemoveNode, loser),
		change(200, walsurgery.AddLearner, rejoined),
		change(300, walsurgery.AddNode, rejoined),
	})
	for _, c := range []struct {
		other            string
		self, fork, want uint64
	}{
		{"the loser, rolled back to before the takeover", survivor, 110, 2},
		{"the loser, rolled back to the middle of its rejoin", survivor, 250, 200},
		{"the survivor, rolled back to when it was alone", rejoined, 150, 300},
	} {
		if got := lastJoin(log, c.self, c.fork); got != c.want {
			t.Errorf("%s: %d, want %d", c.other, got, c.want)
		}
	}
}
