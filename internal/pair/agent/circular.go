package agent

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"

	clientv3 "go.etcd.io/etcd/client/v3"

	"twok/internal/pair/stores"
	"twok/internal/roundtrip"
)

// wroteAtRevision is Guarded.Wrote. It watches from the revision on, because a range would read all
// keys.
func wroteAtRevision(ctx context.Context, c *clientv3.Client, revision int64,
	match func(key []byte) bool) (bool, error) {
	const all = "\x00"
	get, err := c.Get(ctx, all) // linearizable, and of a key that nobody has
	if err != nil {
		return false, fmt.Errorf("the local etcd's revision: %w", err)
	}
	if get.Header.Revision < revision || revision <= 0 {
		return false, nil
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for resp := range c.Watch(ctx, all, clientv3.WithFromKey(), clientv3.WithRev(revision)) {
		if err := resp.Err(); err != nil {
			return false, fmt.Errorf("the local etcd's revision %d: %w", revision, err)
		}
		for _, e := range resp.Events {
			if e.Kv.ModRevision != revision {
				return false, nil
			}
			if match(e.Kv.Key) {
				return true, nil
			}
		}
	}
	return false, fmt.Errorf("the local etcd's revision %d: %w", revision, context.Cause(ctx))
}

// checkCircular asks Config.Circular about the store. scratchID is the member ID in the scratch
// register's name.
func (a *Agent) checkCircular(ctx context.Context, scratchID, cluster uint64) error {
	if a.cfg().Circular == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, 2*arbiterTimeout)
	defer cancel()
	r, err := a.cfg().Scratch(ScratchSuffix(scratchID))
	if err != nil {
		return err
	}
	wroteHere := func(ctx context.Context, revision int64, match func(key []byte) bool) (bool, error) {
		c, err := a.cfg().Dialer.Client(a.cfg().ClientURL)
		if err != nil {
			return false, err
		}
		found, err := wroteAtRevision(ctx, c, revision, match)
		return found, errors.Join(err, c.Close())
	}
	err = a.cfg().Circular(ctx, r, stores.Guarded{Cluster: cluster, Wrote: wroteHere})
	if c, ok := r.(interface{ Close() error }); ok {
		err = errors.Join(err, c.Close())
	}
	return err
}

// sharedHost names the member on whose host the arbiter's store runs. It is empty if the host names
// show no such member, or if everything runs on one machine, as in a test.
func (a *Agent) sharedHost() string {
	if a.cfg().ArbiterHost == "" {
		return ""
	}
	s := a.stateFile.site()
	ctx, cancel := context.WithTimeout(context.Background(), lookupTimeout)
	defer cancel()
	own := append([]string{a.cfg().ClientURL, a.cfg().PeerURL}, s.PeerURLs...)
	return sharedHost(a.cfg().ArbiterHost, own, otherMemberURLs(s), func(host string) []string {
		addrs, err := net.DefaultResolver.LookupHost(ctx, host)
		if err != nil {
			return nil // comparing the names is enough for a warning
		}
		return addrs
	})
}

// lookupTimeout is for all names together: those of both members and of the store, at a distant
// name server.
const lookupTimeout = 5 * roundtrip.Far

func sharedHost(store string, own, other []string, lookup func(host string) []string) string {
	known := map[string][]string{}
	addrs := func(host string) []string {
		if net.ParseIP(host) != nil {
			return []string{host}
		}
		if _, ok := known[host]; !ok {
			known[host] = append(lookup(host), host)
		}
		return known[host]
	}
	loopback := func(host string) bool { return host == "localhost" || net.ParseIP(host).IsLoopback() }
	remote := false // a member has an address that is not loopback
	for _, m := range []struct {
		name string
		urls []string
	}{{"this member", own}, {"the other member", other}} {
		for _, raw := range m.urls {
			u, err := url.Parse(raw)
			if err != nil || loopback(u.Hostname()) || u.Hostname() == "" {
				continue
			}
			remote = true
			if loopback(store) {
				continue
			}
			for _, x := range addrs(u.Hostname()) {
				if slices.Contains(addrs(store), x) && !loopback(x) {
					return m.name
				}
			}
		}
	}
	if remote && loopback(store) {
		return "this member"
	}
	return ""
}

func otherMemberURLs(s siteInfo) (urls []string) {
	for _, m := range s.Other {
		urls = append(append(urls, m.PeerURLs...), m.ClientURLs...)
	}
	return urls
}
