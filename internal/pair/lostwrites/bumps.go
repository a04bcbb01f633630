package lostwrites

import (
	"context"
	"fmt"
	"slices"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	etcdapi "twok/internal/etcd/api"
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
	if etcdapi.Says(err, rpctypes.ErrPermissionDenied) {
		l.note("this user may not read %s, so the fork was not checked against forced claims", bump.Key)
		return nil
	}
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
	i := slices.IndexFunc(theirs, func(b bump.Bump) bool {
		mayBeShared := l.d.bumpsErr != nil && b.From < l.LowRevision // the directory's are not known
		return !mayBeShared && !slices.Contains(l.d.bumps, b)
	})
	if i < 0 {
		return nil
	}
	b := theirs[i]
	if b.From >= l.LowRevision {
		l.HighRevision = min(l.HighRevision, b.From)
		return nil
	}
	// b.Index is the last entry of the append. If that had several, the next run goes one lower.
	lower := min(b.Index, l.Fork.Index-1)
	l.note("INCOMPLETE: the endpoints show a forced claim at revision %d, so revisions %d to %d "+
		"are missing from this list; run the command again with --fork %d/%d",
		b.From, b.From+1, l.LowRevision, lower, b.Term)
	return nil
}
