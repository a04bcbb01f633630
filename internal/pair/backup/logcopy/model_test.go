package logcopy

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"twok/internal/pair/backup"
)

// A survivor writes, restarts, purges its WAL, saves snapshots and expires them in random order,
// while uploads are repeated and deletions are interrupted. At each moment a forced claim must find
// a chain to the newest checkpoint that the store has taken (P39).
func TestTheCopyIsAlwaysAPrefix(t *testing.T) {
	const token, fork = 10, 20
	own := Own{Member: 2, Generation: 1, Applied: 15, Last: at(fork),
		Has: func(p backup.Position) bool { return p.Index <= fork && p.Is(at(p.Index)) }}
	for seed := range uint64(2000) {
		random := rand.New(rand.NewPCG(seed, 0))
		items := []backup.Item{with(snapshot(1+random.Uint64N(fork)), func(it *backup.Item) { it.Generation = 1 })}
		origin := backup.Origin{Generation: 2, Member: 1}
		keep := 1 + random.IntN(3)
		var first, applied, newest uint64 = 1, fork + 1, 0
		var sent uint64 // zero: the sender has to begin
		for step := range 60 {
			store := func(it backup.Item) {
				it.Origin, it.Time = origin, time.Unix(int64(step), 0)
				items = sorted(append(items, it)...)
				if it.Revision != 0 {
					newest = max(newest, it.End.Index)
				}
			}
			switch random.IntN(10) {
			case 0, 1, 2:
				applied += random.Uint64N(10)
			case 3:
				sent = 0
				origin.Generation += random.Uint64N(2)
			case 4:
				first += random.Uint64N(applied-first+1) / 2
			case 5:
				store(snapshot(applied))
				expired := backup.Expired(items, origin, keep)
				items = slices.DeleteFunc(items, func(it backup.Item) bool {
					return slices.Contains(expired, it) && random.IntN(4) > 0
				})
			default:
				if sent < first {
					tokenIndex := uint64(token)
					if first > token {
						tokenIndex = 0
					}
					start, _ := startOf(items, tokenIndex, 3, func(index uint64) (backup.Position, bool) {
						return at(index), first <= index && index <= applied
					})
					sent = start.Index
				}
				if sent == 0 || sent == applied {
					continue
				}
				it := segment(sent, applied)
				if random.IntN(3) == 0 && applied > sent+1 {
					it = with(segment(sent, sent+1), func(it *backup.Item) { it.Revision = 0 })
				}
				store(it)
				if isAcknowledged := random.IntN(4) > 0; isAcknowledged {
					sent = it.End.Index
				}
			}
			plan, err := ForMember(items, own)
			if err != nil || plan.End().End.Index != newest {
				t.Fatalf("seed %d, step %d: %q, %v; want the end %d of %q", seed, step, describe(plan), err, newest,
					describe(Plan{Segments: items}))
			}
			reached := max(plan.Snapshot.End.Index, fork)
			for _, it := range plan.Segments {
				if it.After.Index > reached {
					t.Fatalf("seed %d, step %d: %q has a gap", seed, step, describe(plan))
				}
				reached = it.End.Index
			}
		}
	}
}
