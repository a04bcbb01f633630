package lostwrites

import (
	"bytes"
	"context"
	"fmt"
	"slices"

	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"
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

const (
	// maxValueBytes is how much of a present value is kept.
	maxValueBytes = 1024
	// readers is how many keys are read at a time. Each read waits for the other site, and without
	// a lowest fork every key of the directory is read.
	readers = 64
)

// Current is a key at the endpoints.
type Current struct {
	Exists             bool
	Mod, Create, Lease int64
	Value              []byte // its beginning
	Len                int    // of the whole value
	Revision           int64  // of the key space when it was read
	isSame             bool   // the whole value, or its absence, is what the directory has
}

// Compare reads the present value of each key from the survivor, linearizably, and sets its Status.
// What the survivor shows narrows the fork (HighRevision, MayPredateFork), and a key whose only
// change it has leaves the list. Where the database was compacted beyond the fork, the survivor's
// keys show which were deleted; they are added to Changes and Keys. Nothing is written. Errors:
// ErrOtherCluster; of the client, and then nothing counts as compared.
func (l *Listing) Compare(ctx context.Context, c clientv3.KV) error {
	l.listChanges()
	if err := l.compare(ctx, ofCluster{c, l.Cluster}); err != nil {
		l.listChanges()
		return fmt.Errorf("compare with the endpoints: %w", err)
	}
	return nil
}

func (l *Listing) compare(ctx context.Context, c clientv3.KV) error {
	if err := l.narrow(ctx, c); err != nil {
		return err
	}
	if l.isRefuted() {
		refuted := l.Fork.Source
		if err := l.list(l.d.anywhere("the endpoints")); err != nil {
			return err
		}
		l.note("the endpoints contradict the fork from %s, so it was not used", refuted)
		if err := l.narrow(ctx, c); err != nil {
			return err
		}
	}
	l.markUncertain()
	l.dropShared()
	if err := l.findDeleted(ctx, c); err != nil {
		return err
	}
	for i := range l.Keys {
		l.Keys[i].Status = l.statusOf(l.Keys[i])
	}
	l.listLeases()
	return nil
}

// readKeys sets Now of each key.
func readKeys(ctx context.Context, c clientv3.KV, keys []Key) error {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(readers)
	for i := range keys {
		g.Go(func() error {
			if err := keys[i].read(ctx, c); err != nil {
				return fmt.Errorf("key %.80q: %w", keys[i].Key, err)
			}
			return nil
		})
	}
	return g.Wait()
}

func (k *Key) read(ctx context.Context, c clientv3.KV) error {
	resp, err := c.Get(ctx, string(k.Key))
	if err != nil {
		return err
	}
	if len(resp.Kvs) == 0 {
		k.Now = &Current{Revision: resp.Header.Revision, isSame: !k.Lost.Exists}
		return nil
	}
	kv := resp.Kvs[0]
	lost, err := k.Lost.Value.Bytes()
	k.Now = &Current{Exists: true, Mod: kv.ModRevision, Create: kv.CreateRevision, Lease: kv.Lease,
		Value: bytes.Clone(kv.Value[:min(len(kv.Value), maxValueBytes)]), Len: len(kv.Value),
		Revision: resp.Header.Revision, isSame: k.Lost.Exists && bytes.Equal(lost, kv.Value)}
	return err
}

// isAtEndpoints says whether the endpoints have the key's last change, with its very revision.
func (k *Key) isAtEndpoints() bool { return k.Now.isSame && k.Now.Mod == k.Revision }

// dropShared takes out each key whose only change the endpoints have. Without a lowest fork, those
// are most keys.
func (l *Listing) dropShared() {
	shared := map[string]bool{}
	for _, k := range l.Keys {
		shared[string(k.Key)] = k.Changes == 1 && k.isAtEndpoints()
	}
	l.Keys = slices.DeleteFunc(l.Keys, func(k Key) bool { return shared[string(k.Key)] })
	l.Changes = slices.DeleteFunc(l.Changes, func(c Change) bool { return shared[string(c.Key)] })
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

func (l *Listing) statusOf(k Key) Status {
	switch {
	case k.Now.isSame:
		return Same
	case l.writtenSinceFork(k):
		return Superseded
	}
	return Lost
}

// writtenSinceFork says whether the other history has written a key since the fork. If that is
// uncertain, it says yes.
func (l *Listing) writtenSinceFork(k Key) bool {
	switch {
	case !k.Now.Exists: // it may have deleted the key, if it ever had it
		return k.AtFork.Exists || k.Lost.Create <= l.HighRevision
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
	listed := len(l.Keys)
	var found []Change
	for from := "\x00"; ; {
		resp, err := c.Get(ctx, from, clientv3.WithFromKey(), clientv3.WithKeysOnly(),
			clientv3.WithLimit(10_000))
		if err != nil {
			return fmt.Errorf("keys from %.80q on: %w", from, err)
		}
		for _, kv := range resp.Kvs {
			from = string(kv.Key) + "\x00"
			if kv.ModRevision > l.HighRevision || len(l.d.byKey[string(kv.Key)]) > 0 {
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
	return readKeys(ctx, c, l.Keys[listed:])
}
