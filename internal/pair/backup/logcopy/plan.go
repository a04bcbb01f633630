package logcopy

import (
	"errors"
	"fmt"
	"slices"

	"twok/internal/pair/backup"
)

var (
	// ErrGap means that a part of the copy is missing.
	ErrGap = errors.New("a part of the copy is missing")
	// ErrDiverged means that the member has writes of its own, which the copy would replace.
	ErrDiverged = errors.New("the copy is of another history than this member's data")
)

// Plan is what to recover. The zero Plan recovers nothing.
type Plan struct {
	// Snapshot is the base. If it is zero, the base is the member's own data.
	Snapshot backup.Item
	// Segments are a chain that ends with a checkpoint.
	Segments []backup.Item
}

// Items are those that the plan reads, in order.
func (p Plan) Items() []backup.Item {
	if p.Snapshot == (backup.Item{}) {
		return p.Segments
	}
	return slices.Concat([]backup.Item{p.Snapshot}, p.Segments)
}

// End is the last of the items, or zero.
func (p Plan) End() backup.Item {
	if len(p.Segments) == 0 {
		return p.Snapshot
	}
	return p.Segments[len(p.Segments)-1]
}

// Own is what a plan depends on of a member's data.
type Own struct {
	Member     uint64
	Generation uint64 // of its pair token
	Applied    uint64
	Last       backup.Position // the end of its log
	IsAlone    bool            // it is the only voter
	// Has says whether its log has this entry.
	Has func(backup.Position) bool
}

// ForMember plans to bring a member up to the newest data among the items of its pair, which are in
// the order of List.
//
// Errors: ErrGap, ErrDiverged.
func ForMember(items []backup.Item, own Own) (Plan, error) {
	items = backup.Select(items, func(it backup.Item) bool { return it.Generation >= own.Generation })
	newest := newestCheckpoint(items)
	if newest.End.Compare(own.Last) <= 0 {
		return Plan{}, nil
	}
	if own.IsAlone && newest.Member != own.Member {
		return Plan{}, fmt.Errorf("this member has led alone, and so has member %x: %w", newest.Member,
			ErrDiverged)
	}
	// The newest base needs the least of the log, and so depends on the fewest objects.
	for _, snapshot := range slices.Backward(backup.WholeSnapshots(items)) {
		if snapshot.End.Compare(own.Last) > 0 && Reaches(items, snapshot) {
			return ForSnapshot(items, snapshot), nil
		}
	}
	tip := newestCheckpoint(segmentsOf(items))
	if tip.End.Compare(newest.End) < 0 { // a snapshot that is not whole, which its reader reports
		return Plan{Snapshot: newest}, nil
	}
	chain, joins := chainTo(items, tip, func(p backup.Position) bool {
		return p.Term>>32 == own.Last.Term>>32 && (p.Index <= own.Applied || own.Has(p))
	})
	if joins {
		return Plan{Segments: chain}, nil
	}
	return Plan{}, fmt.Errorf("%s continues neither this member's log nor a whole snapshot: %w",
		chain[0].Label(), ErrGap)
}

// Reaches says whether a snapshot and its chain go as far as the newest of its pair's items.
func Reaches(items []backup.Item, snapshot backup.Item) bool {
	return ForSnapshot(items, snapshot).End().End.Compare(newestCheckpoint(items).End) >= 0
}

// ForSnapshot plans a snapshot with the longest chain of segments that continues it.
func ForSnapshot(items []backup.Item, snapshot backup.Item) Plan {
	later := backup.Select(segmentsOf(items), func(it backup.Item) bool {
		return it.Pair == snapshot.Pair && it.Generation >= snapshot.Generation &&
			it.End.Index > snapshot.End.Index && it.End.Term>>32 == snapshot.End.Term>>32
	})
	joins := func(after backup.Position) bool { return after.Index <= snapshot.End.Index }
	// One pass forward finds the tips that join, where trying each tip would take quadratic time.
	joined := map[backup.Position]bool{}
	var tip backup.Item
	for _, it := range later {
		if joins(it.After) || joined[it.After] {
			joined[it.End] = true
			if it.Revision != 0 {
				tip = it
			}
		}
	}
	isJoined := func(it backup.Item) bool { return joins(it.After) || joined[it.After] }
	chain, _ := chainTo(backup.Select(later, isJoined), tip, joins)
	return Plan{Snapshot: snapshot, Segments: chain}
}

func segmentsOf(items []backup.Item) []backup.Item {
	return backup.Select(items, func(it backup.Item) bool { return it.Folder == backup.Log })
}

// newestCheckpoint is zero if there is none.
func newestCheckpoint(items []backup.Item) backup.Item {
	for _, it := range slices.Backward(items) {
		if it.Revision != 0 {
			return it
		}
	}
	return backup.Item{}
}

// chainTo follows the segments back from tip, to the first one that joins the base, or to a gap.
func chainTo(items []backup.Item, tip backup.Item,
	joins func(after backup.Position) bool) (chain []backup.Item, isJoined bool) {
	byEnd := map[backup.Position]backup.Item{}
	for _, it := range segmentsOf(items) {
		_, isRepeated := byEnd[it.End]
		if it.After.Index < it.End.Index && (it.IsWhole() || !isRepeated) {
			byEnd[it.End] = it
		}
	}
	for it, found := tip, tip.Folder == backup.Log; found && !isJoined; it, found = byEnd[it.After] {
		chain = append(chain, it)
		isJoined = joins(it.After)
	}
	slices.Reverse(chain)
	return chain, isJoined
}
