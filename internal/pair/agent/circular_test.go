package agent

import (
	"context"
	"errors"
	"strings"
	"testing"

	"twok/arbiter"
	"twok/internal/pair/stores"
	"twok/testing/lab"
)

// Two etcds that were founded with their defaults have one cluster ID, and do not depend on each
// other.
func TestStoreWithThePairsClusterID(t *testing.T) {
	t.Parallel()
	minor := lab.Versions()[0]
	guarded, twin := lab.NewNode(t, minor), lab.NewNode(t, minor)
	for _, n := range []*lab.Node{guarded, twin} {
		n.AdvertisedPeerURL = guarded.PeerURL
		n.Initial = nil
		n.Start()
	}
	clusterOf := func(n *lab.Node) uint64 {
		put, err := n.Serving().Put(lab.Context(t), "key", "value")
		if err != nil {
			t.Fatal(err)
		}
		return put.Header.ClusterId
	}
	pair := stores.Guarded{Cluster: clusterOf(guarded),
		Receives: func(ctx context.Context, write func() (stores.Mark, error)) (bool, error) {
			return receives(ctx, guarded.Client(), func() (stores.Mark, error) {
				clusterOf(guarded) // so that it has another write at the revision of the first mark
				return write()
			})
		}}
	if id := clusterOf(twin); id != pair.Cluster {
		t.Fatalf("the cluster IDs are %x and %x", pair.Cluster, id)
	}
	check := func(store *lab.Node, suffix string, want error) {
		t.Helper()
		url := strings.Replace(store.ClientURL, "http", "etcd", 1) + "/pair" + suffix
		scratch, err := stores.OpenWith(url, nil)
		if err != nil {
			t.Fatal(err)
		}
		if err := stores.Circular(lab.Context(t), scratch, pair); !errors.Is(err, want) {
			t.Errorf("%s: %v, want %v", url, err, want)
		}
	}
	check(twin, ScratchSuffix(1), nil)
	check(guarded, ScratchSuffix(1), stores.ErrCircular)
	check(twin, "", arbiter.ErrMisconfigured) // the record is never marked

	// The twin's next revision, 4, is then one that the pair no longer has.
	if _, err := guarded.Client().Compact(lab.Context(t), 6); err != nil {
		t.Fatal(err)
	}
	check(twin, ScratchSuffix(1), nil)
}
