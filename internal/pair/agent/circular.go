package agent

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	clientv3 "go.etcd.io/etcd/client/v3"

	"twok/internal/pair/stores"
)

// checkCircular asks Config.Circular about the store. It may write the scratch key of this suffix.
func (a *Agent) checkCircular(ctx context.Context, suffix string, cluster uint64) error {
	if a.cfg().Circular == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, 2*arbiterTimeout)
	defer cancel()
	r, err := a.cfg().Scratch(suffix)
	if err != nil {
		return err
	}
	receivesHere := func(ctx context.Context, write func() (stores.Mark, error)) (bool, error) {
		c, err := a.cfg().Dialer.Client(a.cfg().ClientURL)
		if err != nil {
			return false, err
		}
		found, err := receives(ctx, c, write)
		return found, errors.Join(err, c.Close())
	}
	err = a.cfg().Circular(ctx, r, stores.Guarded{Cluster: cluster, Receives: receivesHere})
	if c, ok := r.(io.Closer); ok {
		err = errors.Join(err, c.Close())
	}
	return err
}

// receives is Guarded.Receives. It looks only at the revisions that etcd has made during the write:
// older ones may be compacted, and a watch from them loads the whole history while writes wait.
func receives(ctx context.Context, c *clientv3.Client, write func() (stores.Mark, error),
) (bool, error) {
	const all = "\x00"
	before, err := c.Get(ctx, all) // linearizable, and of a key that nobody has
	if err != nil {
		return false, fmt.Errorf("the local etcd's revision: %w", err)
	}
	mark, err := write()
	if err != nil {
		return false, err
	}
	after, err := c.Get(ctx, all)
	if err != nil {
		return false, fmt.Errorf("the local etcd's revision: %w", err)
	}
	if mark.Revision <= before.Header.Revision || mark.Revision > after.Header.Revision {
		return false, nil
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	// A range would read all keys.
	for resp := range c.Watch(ctx, all, clientv3.WithFromKey(), clientv3.WithRev(mark.Revision)) {
		if err := resp.Err(); err != nil {
			return false, fmt.Errorf("the local etcd's revision %d: %w", mark.Revision, err)
		}
		if len(resp.Events) > 0 { // etcd sends all events of a revision together
			return slices.ContainsFunc(resp.Events, func(e *clientv3.Event) bool {
				return e.Kv.ModRevision == mark.Revision && mark.Is(e.Kv.Key)
			}), nil
		}
	}
	return false, fmt.Errorf("the local etcd's revision %d: %w", mark.Revision, context.Cause(ctx))
}
