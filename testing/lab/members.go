package lab

import (
	"context"
	"errors"
	"slices"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// AddMember adds a learner or a voter, and returns its ID. Like RemoveMember and PromoteMember it
// retries until the change is made, even if a response is lost. etcd accepts it without the usual
// wait of five seconds if it has --strict-reconfig-check=false.
func AddMember(t testing.TB, c *clientv3.Client, peerURL string, learner bool) (id uint64) {
	t.Helper()
	add := c.MemberAdd
	if learner {
		add = c.MemberAddAsLearner
	}
	Eventually(t, "add the member "+peerURL, func(ctx context.Context) error {
		r, err := add(ctx, []string{peerURL})
		if err == nil {
			id = r.Member.ID
			return nil
		}
		list, lerr := c.MemberList(ctx)
		if lerr != nil {
			return errors.Join(err, lerr)
		}
		for _, m := range list.Members {
			if slices.Contains(m.PeerURLs, peerURL) && m.IsLearner == learner {
				id = m.ID
				return nil
			}
		}
		return err
	})
	return id
}

// RemoveMember removes a member.
func RemoveMember(t testing.TB, c *clientv3.Client, id uint64) {
	t.Helper()
	Eventually(t, "remove a member", func(ctx context.Context) error {
		_, err := c.MemberRemove(ctx, id)
		if errors.Is(err, rpctypes.ErrMemberNotFound) {
			return nil
		}
		return err
	})
}

// PromoteMember makes a learner a voter.
func PromoteMember(t testing.TB, c *clientv3.Client, id uint64) {
	t.Helper()
	Eventually(t, "promote a learner", func(ctx context.Context) error { return TryPromote(ctx, c, id) })
}

// TryPromote is one attempt of PromoteMember. It writes first, because a leader with nothing to
// send does not learn that the learner has caught up.
func TryPromote(ctx context.Context, c *clientv3.Client, id uint64) error {
	if _, err := c.Put(ctx, "nudge", "x"); err != nil {
		return err
	}
	_, err := c.MemberPromote(ctx, id)
	if errors.Is(err, rpctypes.ErrMemberNotLearner) {
		return nil
	}
	return err
}
