package lostwrites

import (
	"bytes"
	"context"
	"fmt"
	"slices"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	etcdapi "twok/internal/etcd/api"
)

// Status says what the other history has made of a key.
type Status int

const (
	// NotCompared: no endpoints were given.
	NotCompared Status = iota
	// Lost: the other history has not written the key since the fork. Replaying brings it back.
	Lost
	// Same: it has the same value now, or, for a delete, no such key.
	Same
	// Superseded: it has written the key since the fork, or deleted it, or that cannot be excluded.
	// Replaying would overwrite what it acknowledged.
	Superseded
)

func (s Status) String() string {
	return [...]string{"not-compared", "lost", "same", "superseded"}[s]
}

// maxValueBytes is how much of a present value is kept.
const maxValueBytes = 1024

// Current is a key at the endpoints.
type Current struct {
	Exists             bool
	Mod, Create, Lease int64
	Value              []byte // its beginning
	Len                int    // of the whole value
	Revision           int64  // of the key space when it was read
}

// Compare reads the present value of each key from the survivor, linearizably and one by one, and
// sets its Status. Where the log does not show the revision at the fork, its history is asked first
// (HighRevision, MayPredateFork). Where the database was compacted beyond the fork, the survivor's
// keys show which were deleted; they are added to Changes and Keys. Nothing is written. Errors:
// ErrOtherCluster; of the client, and then nothing counts as compared.
func (l *Listing) Compare(ctx context.Context, c clientv3.KV) (err error) {
	defer func() {
		if err != nil {
			for i := range l.Keys {
				l.Keys[i].Now = nil
				l.Keys[i].Status = NotCompared
			}
			err = fmt.Errorf("compare with the endpoints: %w", err)
		}
	}()
	c = ofCluster{c, l.Cluster}
	if err := l.narrowFork(ctx, c); err != nil {
		return err
	}
	if err := l.findDeleted(ctx, c); err != nil {
		return err
	}
	for i := range l.Keys {
		k := &l.Keys[i]
		resp, err := c.Get(ctx, string(k.Key))
		if err != nil {
			return fmt.Errorf("key %.80q: %w", k.Key, err)
		}
		now := &Current{Revision: resp.Header.Revision}
		var value []byte
		if len(resp.Kvs) == 1 {
			kv := resp.Kvs[0]
			value = kv.Value
			now.Exists = true
			now.Mod = kv.ModRevision
			now.Create = kv.CreateRevision
			now.Lease = kv.Lease
			now.Len = len(value)
			now.Value = bytes.Clone(value[:min(len(value), maxValueBytes)])
		}
		k.Now = now
		k.Status, err = l.statusOf(*k, value)
		if err != nil {
			return err
		}
	}
	return nil
}

// ofCluster refuses the answers of every other cluster.
type ofCluster struct {
	clientv3.KV
	id uint64
}

func (c ofCluster) Get(ctx context.Context, key string,
	opts ...clientv3.OpOption) (*clientv3.GetResponse, error) {
	resp, err := c.KV.Get(ctx, key, opts...)
	if err == nil && resp.Header.ClusterId != c.id {
		return nil, fmt.Errorf("the endpoints belong to cluster %x, the directory to %x: %w",
			resp.Header.ClusterId, c.id, ErrOtherCluster)
	}
	return resp, err
}

func (l *Listing) statusOf(k Key, value []byte) (Status, error) {
	if k.Lost.Exists == k.Now.Exists {
		if !k.Now.Exists {
			return Same, nil
		}
		if k.Lost.Value.Len() == len(value) {
			v, err := k.Lost.Value.Bytes()
			if err != nil {
				return NotCompared, fmt.Errorf("key %.80q: %w", k.Key, err)
			}
			if bytes.Equal(v, value) {
				return Same, nil
			}
		}
	}
	if l.writtenSinceFork(k) {
		return Superseded, nil
	}
	return Lost, nil
}

// writtenSinceFork says whether the other history has written a key since the fork. If that is
// uncertain, it says yes.
func (l *Listing) writtenSinceFork(k Key) bool {
	switch {
	case k.First > l.HighRevision && k.AtFork.Known:
		return k.Now.Mod != k.AtFork.Mod // 0: no such key
	case !k.Now.Exists:
		return k.Lost.Create <= l.HighRevision // else the survivor never had what was lost
	case k.Now.Mod <= l.LowRevision:
		return false
	case k.Now.Mod > l.HighRevision:
		return true
	}
	// A revision that both histories have, with this key, is from before the fork.
	return !slices.ContainsFunc(l.d.byKey[string(k.Key)], func(i int32) bool {
		r := l.d.revs[i]
		return r.main == k.Now.Mod && !r.tombstone && r.create == k.Now.Create
	})
}

// findDeleted finds the keys that this history deleted before it was compacted: the survivor has
// them, unchanged since the fork, and the database has nothing of them.
func (l *Listing) findDeleted(ctx context.Context, c clientv3.KV) error {
	if !l.compactedBeyondFork() {
		return nil
	}
	listed := map[string]bool{}
	for _, k := range l.Keys {
		listed[string(k.Key)] = true
	}
	var found []Change
	for from := "\x00"; ; {
		resp, err := c.Get(ctx, from, clientv3.WithFromKey(), clientv3.WithKeysOnly(),
			clientv3.WithLimit(10_000))
		if err != nil {
			return fmt.Errorf("keys from %.80q on: %w", from, err)
		}
		for _, kv := range resp.Kvs {
			from = string(kv.Key) + "\x00"
			if kv.ModRevision > l.HighRevision || listed[string(kv.Key)] ||
				len(l.d.byKey[string(kv.Key)]) > 0 {
				continue
			}
			ch := Change{Key: kv.Key, Delete: true, MayPredateFork: kv.ModRevision > l.LowRevision}
			found = append(found, ch)
			l.Keys = append(l.Keys, Key{Key: ch.Key, Changes: 1, Lost: State{Known: true},
				MayPredateFork: ch.MayPredateFork, Presumed: true, Internal: internal(ch.Key)})
		}
		if !resp.More {
			break
		}
	}
	l.Changes = append(found, l.Changes...)
	return nil
}

// narrowFork asks the survivor's history, as far as it is not compacted, for the revisions that may
// predate the fork. A revision that the survivor lacks is beyond the fork, and so are all later
// ones. A revision that it has proves less, because both sides may have written the same.
func (l *Listing) narrowFork(ctx context.Context, c clientv3.KV) error {
	isExact := l.LowRevision == l.HighRevision
	if err := l.narrowByBumps(ctx, c); err != nil || isExact {
		return err
	}
	var puts []Change
	for _, ch := range l.Changes {
		if ch.MayPredateFork && !ch.Delete && ch.Revision <= l.HighRevision {
			puts = append(puts, ch)
		}
	}
	from, to := 0, len(puts) // the first that is not shared lies between
	for from < to {
		i := (from + to) / 2
		shared, err := l.shares(ctx, c, puts[i])
		if etcdapi.Says(err, rpctypes.ErrCompacted) {
			from = i + 1 // it proves nothing, but a later one still can
			continue
		}
		if err != nil {
			return err
		}
		if shared {
			from = i + 1
		} else {
			to = i
			l.HighRevision = puts[i].Revision - 1
		}
	}
	all := map[string]bool{} // keys with a change that is surely beyond the fork
	for i := range l.Changes {
		ch := &l.Changes[i]
		ch.MayPredateFork = ch.Revision <= l.HighRevision && (ch.Revision > 0 || ch.MayPredateFork)
		all[string(ch.Key)] = all[string(ch.Key)] || !ch.MayPredateFork
	}
	for i := range l.Keys {
		l.Keys[i].MayPredateFork = !all[string(l.Keys[i].Key)]
	}
	return nil
}

// shares says whether the other history has made this very revision.
func (l *Listing) shares(ctx context.Context, c clientv3.KV, ch Change) (bool, error) {
	resp, err := c.Get(ctx, string(ch.Key), clientv3.WithRev(ch.Revision))
	if etcdapi.Says(err, rpctypes.ErrFutureRev) {
		return false, nil // it has not got that far
	}
	if err != nil {
		return false, fmt.Errorf("key %.80q at revision %d: %w", ch.Key, ch.Revision, err)
	}
	if len(resp.Kvs) != 1 || resp.Kvs[0].ModRevision != ch.Revision {
		return false, nil
	}
	v, err := ch.Value.Bytes()
	return bytes.Equal(v, resp.Kvs[0].Value), err
}
