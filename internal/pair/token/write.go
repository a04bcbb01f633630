package token

import (
	"context"
	"errors"
	"fmt"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"twok/arbiter"
	etcdapi "twok/internal/etcd/api"
	"twok/internal/pair/failover"
)

// ErrNotAPair: the member list does not show two voters and nobody else.
var ErrNotAPair = errors.New("this is not a pair of two voters")

// Write writes the pair token by P14. c is a connection to the leader that is dialled once
// (etcdapi.Dialer.Once), so that the transaction cannot reach a restarted etcd. mayReplace checks
// the stored token, which is absent before the first write. An error from it ends the call.
//
// t is the token with the EntryTerm of the reply. If that differs from Term, the token has to be
// written again. sent says that a transaction may have been applied, whatever the error.
func Write(ctx context.Context, d *etcdapi.Dialer, c *clientv3.Client, recordID string,
	generation uint64, mayReplace func(failover.Token) error,
) (t failover.Token, sent bool, err error) {
	list, err := c.MemberList(ctx) // linearizable
	if err != nil {
		return t, false, fmt.Errorf("token: member list: %w", err)
	}
	self, err := Leader(ctx, c, list)
	if err != nil {
		return t, false, err
	}
	pair, ok := PairOf(list.Members)
	if !ok || !slices.Contains(pair[:], self) {
		return t, false, fmt.Errorf("token: %w", ErrNotAPair)
	}
	if err := BothShowPair(ctx, d, c, list, self, pair); err != nil {
		return t, false, err
	}
	// A transaction that fails with NOSPACE may have been applied, so the stored token would be
	// uncertain for as long as the alarm lasts.
	st, err := etcdapi.Status(ctx, c)
	if err != nil {
		return t, false, fmt.Errorf("token: status: %w", err)
	}
	if st.Leader != self || st.Header.RaftTerm != list.Header.RaftTerm {
		return t, false, errors.New("token: the leader has changed in " +
			"the meantime") // it would be late (P14)
	}
	if noSpace, _ := etcdapi.Alarms(st); noSpace {
		return t, false, errors.New("token: etcd has a NOSPACE alarm")
	}
	t = failover.Token{RecordID: recordID, Generation: generation, Cluster: list.Header.ClusterId,
		Members: pair, Term: list.Header.RaftTerm}
	return Put(ctx, c, t, mayReplace)
}

// Leader returns the member that c reaches if it leads.
func Leader(ctx context.Context, c *clientv3.Client,
	list *clientv3.MemberListResponse) (uint64, error) {
	st, err := etcdapi.Status(ctx, c)
	if err != nil {
		return 0, fmt.Errorf("token: status: %w", err)
	}
	self := list.Header.MemberId
	if st.Leader != self || st.Header.MemberId != self {
		return 0, errors.New("token: this member is not the leader")
	}
	return self, nil
}

// BothShowPair: each member's own list, at its own client port, shows the pair (P14).
func BothShowPair(ctx context.Context, d *etcdapi.Dialer, c *clientv3.Client,
	list *clientv3.MemberListResponse, self uint64, pair [2]uint64) error {
	for _, m := range list.Members {
		urls := etcdapi.Dialable(m.ClientURLs, m.PeerURLs)
		err := showsPair(ctx, d, c, m.ID, self, urls, list.Header.ClusterId, pair)
		if err != nil {
			return err
		}
	}
	return nil
}

// Put writes t if mayReplace accepts the stored token, the key's mod revision has not changed
// since, and there is no hold.
func Put(ctx context.Context, c *clientv3.Client, t failover.Token,
	mayReplace func(failover.Token) error) (failover.Token, bool, error) {
	get, err := c.Get(ctx, Key)
	if err != nil {
		return t, false, fmt.Errorf("token: %w", err)
	}
	if err := checkHolds(ctx, c); err != nil {
		return t, false, fmt.Errorf("token: %w", err)
	}
	var mod int64
	if len(get.Kvs) > 0 {
		mod = get.Kvs[0].ModRevision
	}
	if err := mayReplace(OfThisCluster(get)); err != nil {
		return t, false, fmt.Errorf("token: %w", err)
	}
	value, err := Encode(t, arbiter.NewNonce())
	if err != nil {
		return t, false, fmt.Errorf("token: %w", err)
	}
	resp, err := c.Txn(ctx).
		If(clientv3.Compare(clientv3.ModRevision(Key), "=", mod), noHold()).
		Then(clientv3.OpPut(Key, string(value))).
		Commit()
	if err != nil {
		return t, true, fmt.Errorf("token: transaction: %w", err)
	}
	if !resp.Succeeded {
		return t, false, errors.New("token: the key changed in the meantime, or a hold began")
	}
	t.Present = true
	t.EntryTerm = resp.Header.RaftTerm
	return t, true, nil
}

// showsPair asks one member, at its own client port, for its local list: what it
// has applied. A list of the peer port would not do (A0, P14).
func showsPair(ctx context.Context, d *etcdapi.Dialer, own *clientv3.Client, id, self uint64,
	urls []string, cluster uint64, pair [2]uint64) error {
	c := own
	who := arbiter.FormatID(id)
	if id != self {
		if len(urls) == 0 {
			return fmt.Errorf("token: the member %s has not published its client URLs yet", who)
		}
		var err error
		c, err = d.Reach(ctx, urls, etcdapi.Is(id))
		if err != nil {
			return fmt.Errorf("token: local list of %s: %w", who, err)
		}
		defer c.Close()
	}
	resp, err := c.MemberList(ctx, clientv3.WithSerializable())
	if err != nil {
		return fmt.Errorf("token: local list of %s: %w", who, err)
	}
	if resp.Header.MemberId != id || resp.Header.ClusterId != cluster {
		return fmt.Errorf("token: asked the member %s for its list, %s answered",
			who, arbiter.FormatID(resp.Header.MemberId))
	}
	if got, ok := PairOf(resp.Members); !ok || got != pair {
		return fmt.Errorf("token: the member %s does not show the pair yet", who)
	}
	return nil
}

// PairOf returns the two members of a list that is a pair: two voters, and no other member.
func PairOf(ms []*pb.Member) (pair [2]uint64, ok bool) {
	if len(ms) != 2 || ms[0].IsLearner || ms[1].IsLearner {
		return pair, false
	}
	return [2]uint64{min(ms[0].ID, ms[1].ID), max(ms[0].ID, ms[1].ID)}, true
}

// Stored is the token in the answer to a read of its key, absent if there is none.
func Stored(get *clientv3.GetResponse) failover.Token {
	if len(get.Kvs) == 0 {
		return failover.Token{}
	}
	return Applied(get.Kvs[0].Value, get.Kvs[0].Lease)
}

// OfThisCluster is like Stored, but a token that was written in another cluster's log counts as
// absent. A restore from a snapshot brings the key along, and such a pair has no token of its own
// yet (P3). That token names another cluster, or a term that this log has not reached (terms never
// fall). Only a linearizable answer of the leader shows the log's present term.
func OfThisCluster(get *clientv3.GetResponse) failover.Token {
	t := Stored(get)
	if t.Present && !t.Bad && (t.Cluster != get.Header.ClusterId || t.Term > get.Header.RaftTerm) {
		return failover.Token{}
	}
	return t
}

// Applied evaluates a value of the token's key as P4 does.
func Applied(value []byte, lease int64) failover.Token {
	t, _, err := Decode(value)
	if err != nil || lease != 0 {
		return failover.Token{Present: true, Bad: true}
	}
	return t
}
