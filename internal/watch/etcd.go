package watch

import (
	"context"
	"errors"
	"net/url"
	"slices"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"twok/arbiter"
	"twok/internal/kube"
	"twok/internal/nodeloss"
	"twok/internal/pair/agentreport"
	"twok/internal/pair/clientport"
	"twok/internal/pair/failover"
	pairtoken "twok/internal/pair/token"
)

// Store is the cluster's etcd, for the node-loss controller. The agents are seen by their reports
// in etcd, so it makes no difference on which machines they run.
type Store struct {
	// Find says how etcd is reached now, and whether that is at a member on this node.
	Find func(context.Context) (port clientport.Config, isLocal bool, err error)
}

// with calls a voter that has a leader.
func (s Store) with(ctx context.Context,
	call func(_ context.Context, _ *clientv3.Client, _ []Voter, isLocal bool) error) error {
	ctx, cancel := context.WithTimeout(ctx, kube.RequestTimeout)
	defer cancel()
	port, isLocal, err := s.Find(ctx)
	if err != nil {
		return err
	}
	voters, dial, err := ReadVoters(ctx, port)
	if err != nil {
		return err
	}
	c, err := dial()
	if err != nil {
		return err
	}
	defer c.Close()
	return call(ctx, c, voters, isLocal)
}

// State implements nodeloss.Store.
func (s Store) State(ctx context.Context) (e nodeloss.Etcd, err error) {
	err = s.with(ctx,
		func(ctx context.Context, c *clientv3.Client, voters []Voter, isLocal bool) error {
			e = stateOf(voters, isLocal)
			reports := func(v Voter) bool { return v.Agent != nil }
			if len(voters) > 2 || slices.ContainsFunc(voters, reports) {
				return nil
			}
			token, err := c.Get(ctx, pairtoken.Key, clientv3.WithCountOnly())
			if err == nil && token.Count > 0 {
				err = errors.New("etcd is a twok pair, but no agent reports whether it is paused")
			}
			return err
		})
	if err != nil {
		return nodeloss.Etcd{}, err
	}
	return e, nil
}

func stateOf(voters []Voter, isLocal bool) nodeloss.Etcd {
	e := nodeloss.Etcd{Stacked: isLocal}
	for _, v := range voters {
		var hosts []string
		for _, text := range v.URLs {
			if u, err := url.Parse(text); err == nil {
				hosts = append(hosts, u.Hostname())
			}
		}
		e.Voters = append(e.Voters, hosts)
		e.Maintenance = e.Maintenance || v.Agent != nil && isByPlan(*v.Agent)
	}
	return e
}

// isByPlan includes a member that a person has removed.
func isByPlan(r agentreport.Report) bool {
	return r.Paused || r.Drain || r.Why() == failover.AloneUnclaimed
}

// Hold implements nodeloss.Store.
func (s Store) Hold(ctx context.Context, why string, ttl time.Duration) (func() error, error) {
	var lease clientv3.LeaseID
	hold := func(ctx context.Context, c *clientv3.Client, _ []Voter, _ bool) (err error) {
		lease, err = pairtoken.Hold(ctx, c, why, ttl)
		return err
	}
	revoke := func(ctx context.Context, c *clientv3.Client, _ []Voter, _ bool) error {
		_, err := c.Revoke(ctx, lease)
		return err
	}
	release := func() error { return s.with(context.WithoutCancel(ctx), revoke) }
	return release, s.with(ctx, hold)
}

// SetPreferred writes the key of this node's member.
func (s Store) SetPreferred(ctx context.Context, preferred bool) error {
	set := func(ctx context.Context, c *clientv3.Client, _ []Voter, _ bool) error {
		list, err := c.MemberList(ctx)
		if err != nil {
			return err
		}
		return agentreport.SetPreferred(ctx, c, arbiter.FormatID(list.Header.MemberId), preferred)
	}
	return s.with(ctx, set)
}
