package lostwrites

import (
	"fmt"
	"slices"

	"twok/internal/pair/bump"
)

// readBumps reads where forced claims have made this directory's revisions jump.
func (d *dir) readBumps() error {
	at := d.byKey[bump.Key]
	if len(at) == 0 {
		return nil
	}
	if d.revs[at[len(at)-1]].tombstone {
		d.bumpsErr = fmt.Errorf("the key %s was deleted", bump.Key)
		return nil
	}
	value, err := d.revs[at[len(at)-1]].value.Bytes()
	if err != nil {
		return err
	}
	d.bumps, d.bumpsErr = bump.Decode(value)
	return nil
}

// compactedBeyondFork says whether a compaction may have taken changes from beyond the fork. That
// of a bump has not, unless something was written between the fork and the bump.
func (l *Listing) compactedBeyondFork() bool {
	written := l.Compacted
	for _, b := range slices.Backward(l.d.bumps) {
		if b.To == written {
			written = b.From
		}
	}
	return written > l.LowRevision
}
