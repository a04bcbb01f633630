package lostwrites

import (
	"context"
	"fmt"
	"slices"

	clientv3 "go.etcd.io/etcd/client/v3"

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

// narrowByBumps lowers HighRevision to where the survivor was before its first bump that this
// directory lacks. That bump has compacted the history which could show the fork more exactly. A
// bump from below LowRevision shows that the fork is too high, as after a record was replaced.
func (l *Listing) narrowByBumps(ctx context.Context, c clientv3.KV) error {
	resp, err := c.Get(ctx, bump.Key)
	if err != nil {
		return fmt.Errorf("key %q: %w", bump.Key, err)
	}
	if len(resp.Kvs) == 0 {
		return nil
	}
	theirs, err := bump.Decode(resp.Kvs[0].Value)
	if err != nil {
		l.note("the endpoints do not show the revision of their forced claim: %v", err)
		return nil
	}
	for _, b := range theirs {
		switch {
		case slices.Contains(l.d.bumps, b):
		case b.From >= l.LowRevision:
			l.HighRevision = min(l.HighRevision, b.From)
		default:
			l.note("INCOMPLETE: the endpoints show a forced claim at revision %d, so revisions %d to %d "+
				"are missing from this list; run the command again with --fork %d/%d",
				b.From, b.From+1, l.LowRevision, b.Index, b.Term)
		}
	}
	return nil
}
