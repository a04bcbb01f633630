package past

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"twok/testing/lab"
)

// keyPrefix keeps the keys of the past apart from those of the workload.
const keyPrefix = "past/"

// settle waits until the cluster is well: its members agree, and a pair with agents is whole.
func (l *Life) settle(ctx context.Context) error {
	if err := lab.Retry(ctx, "wait until the members agree", l.agree); err != nil {
		return err
	}
	if !l.agents || !l.isPair() {
		return nil
	}
	if _, err := l.c.WaitWhole(ctx, nil); err != nil {
		return err
	}
	return lab.Retry(ctx, "wait until the whole pair agrees", l.agree)
}

// agree makes one write at each voter, and looks for it at every member. The reads are
// serializable, because a learner refuses others.
func (l *Life) agree(ctx context.Context) error {
	for _, site := range l.members() {
		st, err := l.sites[site].status(ctx)
		if err != nil {
			return err
		}
		l.sites[site].id = st.Header.MemberId
		if st.Leader == 0 {
			return fmt.Errorf("%s has no leader", site)
		}
	}
	for _, writer := range l.voters {
		key := ""
		err := l.sites[writer].call(ctx, func(ctx context.Context, cl *clientv3.Client) (err error) {
			key, err = l.put(ctx, cl, writer)
			return err
		})
		if err != nil {
			return err
		}
		for _, reader := range l.members() {
			if err := l.sites[reader].call(ctx, awaitKey(key)); err != nil {
				return fmt.Errorf("a write of %s: %w", writer, err)
			}
		}
	}
	return nil
}

// put writes a new key, and remembers it if that is acknowledged.
func (l *Life) put(ctx context.Context, cl *clientv3.Client, value string) (string, error) {
	key := fmt.Sprint(keyPrefix, time.Since(l.began).Nanoseconds())
	if _, err := cl.Put(ctx, key, value); err != nil {
		return "", err
	}
	l.written[key] = len(value)
	return key, nil
}

func awaitKey(key string) func(context.Context, *clientv3.Client) error {
	return func(ctx context.Context, cl *clientv3.Client) error {
		return lab.Retry(ctx, "read "+key, func(ctx context.Context) error {
			got, err := cl.Get(ctx, key, clientv3.WithSerializable())
			if err == nil && got.Count == 0 {
				err = errors.New("it is not there")
			}
			return err
		})
	}
}

// awaitListed waits until a member's own list has this peer URL. It asks the peer port, as a member
// that joins does, because the client port needs a quorum.
func (l *Life) awaitListed(ctx context.Context, at *member, peerURL string) error {
	return lab.Retry(ctx, "wait for the list of "+at.Name, func(ctx context.Context) error {
		list, err := at.list(ctx)
		isNew := func(x listed) bool { return slices.Contains(x.PeerURLs, peerURL) }
		if err == nil && !slices.ContainsFunc(list, isNew) {
			err = fmt.Errorf("it lacks %s", peerURL)
		}
		return err
	})
}

// CheckWrites returns an error unless both members have every write that was acknowledged in the
// past. The pair must be whole.
func (l *Life) CheckWrites(ctx context.Context) error {
	for _, site := range lab.Sites {
		var got *clientv3.GetResponse
		read := func(ctx context.Context, cl *clientv3.Client) (err error) {
			got, err = cl.Get(ctx, keyPrefix, clientv3.WithPrefix())
			return err
		}
		err := lab.Retry(ctx, "read the keys of the past", func(ctx context.Context) error {
			return l.sites[site].call(ctx, read)
		})
		if err != nil {
			return err
		}
		have := map[string]int{}
		for _, kv := range got.Kvs {
			have[string(kv.Key)] = len(kv.Value)
		}
		for key, size := range l.written {
			if have[key] != size {
				return fmt.Errorf("%s has %d of the %d bytes of %s, which was acknowledged in the past",
					site, have[key], size, key)
			}
		}
	}
	return nil
}
