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
		Wrote: func(ctx context.Context, revision int64, match func([]byte) bool) (bool, error) {
			return wroteAtRevision(ctx, guarded.Client(), revision, match)
		}}
	if id := clusterOf(twin); id != pair.Cluster {
		t.Fatalf("the cluster IDs are %x and %x", pair.Cluster, id)
	}
	clusterOf(guarded) // so that it has another write at the revision of the mark

	for _, c := range []struct {
		store  *lab.Node
		suffix string
		want   error
	}{
		{twin, ScratchSuffix(1), nil},
		{guarded, ScratchSuffix(1), stores.ErrCircular},
		{twin, "", arbiter.ErrMisconfigured}, // the record is never marked
	} {
		url := strings.Replace(c.store.ClientURL, "http", "etcd", 1) + "/pair" + c.suffix
		scratch, err := stores.OpenWith(url, nil)
		if err != nil {
			t.Fatal(err)
		}
		if err := stores.Circular(lab.Context(t), scratch, pair); !errors.Is(err, c.want) {
			t.Errorf("%s: %v, want %v", url, err, c.want)
		}
	}
}
