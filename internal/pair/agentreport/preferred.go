package agentreport

import (
	"context"
	"fmt"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// PreferredPrefix is followed by the ID of a member whose site has the preferred pods. The watcher
// of that member's node keeps the key, which decides between equal weights (P32).
const PreferredPrefix = "/twok/preferred/"

// preferredTTL is in seconds. It outlasts a restart of the watcher.
const preferredTTL = 60

// SetPreferred writes, renews or deletes a member's key.
func SetPreferred(ctx context.Context, c *clientv3.Client, memberID string, preferred bool) error {
	key := PreferredPrefix + memberID
	get, err := c.Get(ctx, key)
	if err != nil {
		return fmt.Errorf("read %s: %w", key, err)
	}
	switch {
	case !preferred && get.Count == 0:
	case !preferred:
		_, err = c.Delete(ctx, key)
	case get.Count > 0 && get.Kvs[0].Lease != 0:
		_, err = c.KeepAliveOnce(ctx, clientv3.LeaseID(get.Kvs[0].Lease))
	default:
		var lease *clientv3.LeaseGrantResponse
		if lease, err = c.Grant(ctx, preferredTTL); err == nil {
			_, err = c.Put(ctx, key, "", clientv3.WithLease(lease.ID))
		}
	}
	if err != nil {
		return fmt.Errorf("write %s: %w", key, err)
	}
	return nil
}

// IsPreferredOver says whether one member has its key and the other one has none, so that two
// watchers that disagree move no leadership. It reads as ReadLocal does.
func IsPreferredOver(ctx context.Context, kv Getter, memberID, otherID string) (bool, error) {
	get, err := kv.Get(ctx, PreferredPrefix, clientv3.WithPrefix(), clientv3.WithSerializable())
	if err != nil {
		return false, fmt.Errorf("read %s: %w", PreferredPrefix, err)
	}
	has := map[string]bool{}
	for _, kv := range get.Kvs {
		has[string(kv.Key)] = kv.Lease != 0
	}
	return has[PreferredPrefix+memberID] && !has[PreferredPrefix+otherID], nil
}
