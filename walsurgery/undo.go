package walsurgery

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"twok/internal/failpoint"
)

// Steps of Undo.
var (
	stepUndoSegments = failpoint.Declare("wal/undo/segments") // the append's new segments are gone
	stepUndoCut      = failpoint.Declare("wal/undo/cut")      // the append is cut off, not yet synced
)

// Undo takes back an append that Apply made in term, behind end (P21). It needs no room on the
// disk. One truncation gives the log its earlier end and hard state. After a kill before the
// truncation the log holds a prefix of the append, and Undo completes the work. If the append has
// no entry nothing is done, because its hard state looks like a vote, which must stay.
//
// Whoever calls it has the member's locks, and knows that nobody has led since. Anything but
// removals that Apply wrote is refused, with ErrStalePlan. The Log is good for nothing but Close
// then.
func (l *Log) Undo(end Position, term uint64) (err error) {
	fail := func(err error) error {
		return fmt.Errorf("undo an append to WAL %s: %w", l.dir, err)
	}
	if l.done {
		return fail(ErrClosed)
	}
	l.done = true
	entries := 0
	for e := range l.From(end.Index + 1) {
		entries++
		if e.Kind != KindConfChange || e.Change.Type != RemoveNode || e.Change.ID != 0 || e.Term != term {
			return fail(fmt.Errorf("entry %d@%d is not part of the append: %w",
				e.Index, e.Term, ErrStalePlan))
		}
	}
	switch at, ok := l.Term(end.Index); {
	case !ok || at != end.Term || l.sum.HardState.Term > term:
		return fail(fmt.Errorf("the log is at %s, term %d: %w",
			l.sum.Last, l.sum.HardState.Term, ErrStalePlan))
	case entries == 0: // an earlier Undo has done it, perhaps, and was killed before the sync
		return l.syncEnd()
	}
	i := slices.IndexFunc(l.s.segs, func(s segment) bool { return s.name == l.s.rose.Segment })
	for _, s := range slices.Backward(l.s.segs[i+1:]) {
		if err := os.Remove(filepath.Join(l.dir, s.name)); err != nil {
			return fail(err)
		}
	}
	if err := SyncDir(l.dir); err != nil {
		return fail(err)
	}
	if err := failpoint.Hit(stepUndoSegments); err != nil {
		return err
	}
	if err := os.Truncate(filepath.Join(l.dir, l.s.rose.Segment), l.s.rose.Offset); err != nil {
		return fail(err)
	}
	if err := failpoint.Hit(stepUndoCut); err != nil {
		return err
	}
	return l.syncEnd()
}

// syncEnd makes the last segment durable as it stands under its name.
func (l *Log) syncEnd() error {
	segs, err := segmentNames(l.dir)
	if err != nil {
		return err
	}
	f, err := os.OpenFile(filepath.Join(l.dir, segs[len(segs)-1].name), os.O_WRONLY, 0)
	if err != nil {
		return fmt.Errorf("sync WAL: %w", err)
	}
	return errors.Join(f.Sync(), f.Close(), SyncDir(l.dir))
}
