package lostwrites

import (
	"bytes"
	"context"
	"fmt"
	"slices"

	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"

	"twok/internal/pair/bump"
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
	isSame             bool   // the whole value, or its absence, is what the directory has
}

// Compare reads the present value of each key from the survivor, linearizably, and sets its Status.
// What the survivor shows narrows the fork (HighRevision, MayPredateFork), and a key whose only
// change it has leaves the list. Where the database was compacted beyond the fork, the survivor's
// keys show which were deleted; they are added to Changes and Keys. Nothing is written. Errors:
// ErrOtherCluster; of the client. After an error the listing is good for nothing but Close.
func (l *Listing) Compare(ctx context.Context, c clientv3.KV) error {
	l.listChanges() // an earlier call has dropped and added keys
	if l.Fork.PairCluster != 0 {
		return l.compareFounded(ctx, ofCluster{c, l.Fork.PairCluster})
	}
	c = ofCluster{c, l.Cluster}
	if l.mayBeCopied {
		theirs, err := bumpsAt(ctx, c)
		if err != nil {
			return fmt.Errorf("read %s, which says what a forced claim has recovered: %w", bump.Key, err)
		}
		if err := l.list(l.d.afterCopy(l.ofLogs, theirs)); err != nil {
			return err
		}
	}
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

// compareFounded is Compare for a cluster of its own, whose revisions say nothing about the pair's.
// So a key is lost only if the pair has it exactly as that cluster had it at its start.
func (l *Listing) compareFounded(ctx context.Context, c clientv3.KV) error {
	if err := readKeys(ctx, c, l.Keys); err != nil {
		return err
	}
	l.dropShared()
	for i := range l.Keys {
		k := &l.Keys[i]
		switch {
		case k.Now.isSame:
			k.Status = Same
		case k.AtFork.Known && k.Now.Exists == k.AtFork.Exists && k.Now.Mod == k.AtFork.Mod:
			k.Status = Lost
		default:
			k.Status = Superseded
		}
	}
	l.listLeases()
	return nil
}

// readKeys sets Now of each key.
func readKeys(ctx context.Context, c clientv3.KV, keys []Key) error {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(readers)
	for i := range keys {
		g.Go(func() error { return keys[i].read(ctx, c) })
	}
	return g.Wait()
}

func (k *Key) read(ctx context.Context, c clientv3.KV) error {
	resp, err := c.Get(ctx, string(k.Key))
	if err != nil {
		return err
	}
	if len(resp.Kvs) == 0 {
		k.Now = &Current{isSame: !k.Lost.Exists}
		return nil
	}
	kv := resp.Kvs[0]
	lost, err := k.Lost.Value.Bytes()
	k.Now = &Current{Exists: true, Mod: kv.ModRevision, Create: kv.CreateRevision, Lease: kv.Lease,
		Value: bytes.Clone(kv.Value[:min(len(kv.Value), maxValueBytes)]), Len: len(kv.Value),
		isSame: k.Lost.Exists && bytes.Equal(lost, kv.Value)}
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

// ofCluster refuses the answers of every other cluster, and names the key in each error.
type ofCluster struct {
	clientv3.KV
	id uint64
}

func (c ofCluster) Get(ctx context.Context, key string,
	opts ...clientv3.OpOption) (*clientv3.GetResponse, error) {
	resp, err := c.KV.Get(ctx, key, opts...)
	if err != nil {
		return nil, fmt.Errorf("compare key %.80q with the endpoints: %w", key, err)
	}
	if resp.Header.ClusterId != c.id {
		return nil, fmt.Errorf("the endpoints belong to cluster %x, not to %x: %w",
			resp.Header.ClusterId, c.id, ErrOtherCluster)
	}
	return resp, nil
}

// statusOf takes a key as written since the fork, unless the endpoints never had it, or have it as
// the directory had it before the fork.
func (l *Listing) statusOf(k Key) Status {
	isNew := !k.AtFork.Exists && k.Lost.Create > l.HighRevision
	old := l.d.before(string(k.Key), k.Now.Mod+1)
	isOld := k.Now.Mod <= l.LowRevision ||
		k.Now.Mod <= l.HighRevision && old.Mod == k.Now.Mod && old.Create == k.Now.Create
	switch {
	case k.Now.isSame:
		return Same
	case k.Now.Exists && isOld, !k.Now.Exists && isNew:
		return Lost
	}
	return Superseded
}

// findDeleted finds the keys that this history deleted before it was compacted: the survivor has
// them, unchanged since the fork, and the database has nothing of them.
func (l *Listing) findDeleted(ctx context.Context, c clientv3.KV) error {
	if !l.compactedBeyondFork() {
		return nil
	}
	listed := len(l.Keys)
	var found []Change
	for from, more := "\x00", true; more; {
		resp, err := c.Get(ctx, from, clientv3.WithFromKey(), clientv3.WithKeysOnly(),
			clientv3.WithLimit(10_000))
		if err != nil {
			return err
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
		more = resp.More
	}
	l.Changes = append(found, l.Changes...)
	return readKeys(ctx, c, l.Keys[listed:])
}
