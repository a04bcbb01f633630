package logcopy

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"twok/internal/pair/backup"
)

// The pair's last term is 2. Member 1 has taken over after entry 20, in term 3.
func at(index uint64) backup.Position {
	return backup.Position{Index: index, Term: 2 + min(index/21, 1), Sum: 1}
}

func segment(after, end uint64) backup.Item {
	return backup.Item{Folder: backup.Log, Origin: backup.Origin{Generation: 2, Member: 1},
		After: at(after), End: at(end), Revision: 1, Size: 1, Stored: 1}
}

func snapshot(end uint64) backup.Item {
	it := segment(0, end)
	it.Folder, it.After, it.End.Sum = backup.Snapshots, backup.Position{}, 0
	return it
}

func with(it backup.Item, change func(*backup.Item)) backup.Item {
	change(&it)
	return it
}

func sorted(items ...backup.Item) []backup.Item {
	return slices.SortedStableFunc(slices.Values(items), backup.Item.Compare)
}

func describe(p Plan) string {
	var parts []string
	for _, it := range p.Items() {
		parts = append(parts, fmt.Sprintf("%c%d-%d", it.Folder[0], it.After.Index, it.End.Index))
	}
	return strings.Join(parts, " ")
}

func TestForMember(t *testing.T) {
	unchecked := func(it *backup.Item) { it.Revision = 0 }
	truncated := func(it *backup.Item) { it.Stored = 0 }
	afterGap := func(it *backup.Item) { it.Time = time.Unix(0, 0) }
	rolledBack := func(it *backup.Item) { it.After.Sum, it.End.Sum = 3, 3 }
	forced := func(it *backup.Item) { it.Generation, it.After.Term, it.End.Term = 4, 4<<32, 4<<32 }
	for _, c := range []struct {
		name    string
		items   []backup.Item
		isAlone bool
		want    string
		err     error
	}{
		{name: "nothing"},
		{name: "from the token", items: sorted(segment(10, 25), segment(25, 30)), want: "l10-25 l25-30"},
		{name: "the member has the beginning", items: sorted(segment(5, 10), segment(10, 19), segment(19, 30)), want: "l19-30"},
		{name: "the copy is behind the member", items: sorted(segment(10, 19), snapshot(15))},
		{name: "an earlier takeover", items: sorted(with(segment(10, 99), func(it *backup.Item) { it.Generation = 0 }))},
		{name: "no checkpoint at the end", items: sorted(segment(10, 25), with(segment(25, 30), unchecked)), want: "l10-25"},
		{name: "no checkpoint in the middle", items: sorted(with(segment(10, 25), unchecked), segment(25, 30)), want: "l10-25 l25-30"},
		{name: "a repeated upload", items: sorted(segment(10, 25), with(segment(10, 25), truncated), segment(10, 27), segment(25, 30)), want: "l10-25 l25-30"},
		{name: "a gap", items: sorted(segment(10, 25), with(segment(27, 30), afterGap), segment(30, 40)), err: ErrGap},
		{name: "a rolled-back survivor", items: sorted(segment(10, 25), with(segment(25, 30), rolledBack)), err: ErrGap},
		{name: "a snapshot spares the older log", items: sorted(with(segment(10, 25), truncated), snapshot(27), segment(25, 30)), want: "s0-27 l25-30"},
		{name: "one that the member has is not needed", items: sorted(segment(10, 25), snapshot(15)), want: "l10-25"},
		{name: "the old log is expired", items: sorted(snapshot(27), segment(25, 30), segment(30, 40)), want: "s0-27 l25-30 l30-40"},
		{name: "only a snapshot is newer", items: sorted(segment(10, 25), snapshot(50)), want: "s0-50"},
		{name: "a damaged snapshot is not needed", items: sorted(snapshot(27), segment(25, 30), with(snapshot(35), truncated), segment(30, 40)), want: "s0-27 l25-30 l30-40"},
		{name: "a damaged snapshot is the newest", items: sorted(segment(10, 25), with(snapshot(50), truncated)), want: "s0-50"},
		{name: "no chain crosses a forced claim", items: sorted(segment(10, 25), with(segment(15, 18), forced)), err: ErrGap},
		{name: "after a forced claim", items: sorted(segment(10, 99), with(snapshot(15), forced), with(segment(15, 18), forced)), want: "s0-15 l15-18"},
		{name: "both have led alone", items: sorted(snapshot(50)), isAlone: true, err: ErrDiverged},
	} {
		own := Own{Member: 2, Generation: 1, Applied: 18, Last: at(20), IsAlone: c.isAlone,
			Has: func(p backup.Position) bool { return p.Index <= 20 && p.Is(at(p.Index)) }}
		plan, err := ForMember(c.items, own)
		if got := describe(plan); got != c.want || !errors.Is(err, c.err) {
			t.Errorf("%s: %q, %v; want %q, %v", c.name, got, err, c.want, c.err)
		}
		if c.name == "a gap" && !strings.Contains(err.Error(), "log/1970") {
			t.Errorf("the error does not name the first segment after the gap: %v", err)
		}
		if strings.Contains(c.name, "repeated") && !plan.Segments[0].IsWhole() {
			t.Errorf("%s: the truncated one is chosen", c.name)
		}
	}
}

func TestStartOf(t *testing.T) {
	for _, c := range []struct {
		name         string
		items        []backup.Item
		token, first uint64 // first is the oldest entry in the WAL
		term, want   uint64
	}{
		{"a takeover", sorted(snapshot(5), snapshot(15)), 10, 1, 3, 10},
		{"the copy of an earlier takeover", sorted(segment(2, 8)), 10, 1, 3, 10},
		{"a new agent", sorted(segment(10, 25), segment(25, 30), snapshot(35)), 10, 1, 3, 30},
		{"the WAL is purged", sorted(segment(10, 25), snapshot(28)), 0, 30, 3, 0},
		{"a snapshot since", sorted(segment(10, 25), snapshot(35)), 0, 30, 3, 35},
		{"a forced claim", sorted(segment(10, 25), snapshot(35)), 10, 1, 4 << 32, 0},
	} {
		got, found := startOf(c.items, c.token, c.term,
			func(index uint64) (backup.Position, bool) { return at(index), index >= c.first })
		if got.Index != c.want || found != (c.want != 0) {
			t.Errorf("%s: %+v, %t; want %d", c.name, got, found, c.want)
		}
	}
}
