package lostwrites

import (
	"bytes"
	"context"
	"slices"
	"sort"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	etcdapi "twok/internal/etcd/api"
	"twok/internal/pair/bump"
)

// narrow reads the listed keys, and lowers HighRevision below each revision that the endpoints
// certainly lack. A revision that they have proves less, because both sides may have written the
// same.
func (l *Listing) narrow(ctx context.Context, c clientv3.KV) error {
	if err := readKeys(ctx, c, l.Keys); err != nil {
		return err
	}
	for _, k := range l.Keys {
		// If they had the key's last change, the key would be that one, a later one, or deleted.
		if k.Now.Exists && k.Now.Mod <= k.Revision && !k.isAtEndpoints() {
			l.HighRevision = min(l.HighRevision, k.Revision-1)
		}
	}
	if err := l.narrowByBumps(ctx, c); err != nil {
		return err
	}
	return l.narrowByHistory(ctx, c)
}

// isRefuted says whether the endpoints contradict a bound, as after a snapshot was restored.
func (l *Listing) isRefuted() bool {
	return l.HighRevision < l.LowRevision || slices.ContainsFunc(l.Keys,
		func(k Key) bool { return k.Revision > l.HighRevision && k.isAtEndpoints() })
}

// narrowByBumps uses that the endpoints never had the revisions over which their forced claims
// have jumped.
func (l *Listing) narrowByBumps(ctx context.Context, c clientv3.KV) error {
	resp, err := c.Get(ctx, bump.Key)
	if etcdapi.Says(err, rpctypes.ErrPermissionDenied) {
		l.note("this user may not read %s, so the fork was not checked against forced claims", bump.Key)
		return nil
	}
	if err != nil || len(resp.Kvs) == 0 {
		return err
	}
	theirs, err := bump.Decode(resp.Kvs[0].Value)
	if err != nil {
		l.note("the endpoints do not show the revision of their forced claim: %v", err)
	}
	for _, b := range theirs {
		if l.d.from(b.From+1) < l.d.from(b.To) {
			l.HighRevision = min(l.HighRevision, b.From)
		}
	}
	return nil
}

// narrowByHistory searches the endpoints' history, as far as it is not compacted.
func (l *Listing) narrowByHistory(ctx context.Context, c clientv3.KV) (err error) {
	isSkipped := func(ch Change) bool { return ch.Delete || ch.Revision > l.HighRevision }
	puts := slices.DeleteFunc(slices.Clone(l.Changes), isSkipped)
	first := sort.Search(len(puts), func(i int) (lacks bool) {
		if err == nil {
			lacks, err = lacksPut(ctx, c, puts[i])
		}
		return lacks
	})
	if err == nil && first < len(puts) {
		l.HighRevision = puts[first].Revision - 1
	}
	return err
}

// lacksPut says whether the other history certainly has not made this very revision.
func lacksPut(ctx context.Context, c clientv3.KV, ch Change) (bool, error) {
	resp, err := c.Get(ctx, string(ch.Key), clientv3.WithRev(ch.Revision))
	switch {
	case etcdapi.Says(err, rpctypes.ErrCompacted):
		return false, nil
	case etcdapi.Says(err, rpctypes.ErrFutureRev):
		return true, nil
	case err != nil:
		return false, err
	case len(resp.Kvs) != 1 || resp.Kvs[0].ModRevision != ch.Revision:
		return true, nil
	}
	v, err := ch.Value.Bytes()
	return !bytes.Equal(v, resp.Kvs[0].Value), err
}
