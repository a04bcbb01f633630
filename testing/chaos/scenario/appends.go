package scenario

import (
	"fmt"
	"path/filepath"

	"twok/walsurgery"
)

// appendsBeginTerms reads the log of a stopped member. Each append in it must be of a later term
// than the entry before it (P8). Else the two members can hold different entries of one index and
// term, which loses no write in most runs.
func appendsBeginTerms(dataDir string) error {
	dir := filepath.Join(dataDir, "member", "wal")
	l, err := walsurgery.Inspect(nil, dir)
	if err != nil {
		return err
	}
	defer l.Close()
	var previous uint64 // index of the last removal that an agent wrote
	for e := range l.Changes() {
		if e.Err != nil {
			return e.Err
		}
		if e.Change.Type != walsurgery.RemoveNode || e.Change.ID != 0 {
			continue
		}
		if before, ok := l.Term(e.Index - 1); ok && before >= e.Term && previous != e.Index-1 {
			return fmt.Errorf("%s: the append at %d@%d does not begin a new term (P8)", dir, e.Index, e.Term)
		}
		previous = e.Index
	}
	return nil
}
