package agent

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"twok/arbiter"
	etcdapi "twok/internal/etcd/api"
	"twok/internal/etcd/membership"
	"twok/internal/pair/failover"
	pairtoken "twok/internal/pair/token"
)

// writeToken writes the pair token by P14. Everything that needs the local member
// goes over one connection that is dialled once: should etcd be restarted in
// between, the transaction cannot reach the new process.
//
// The timeout begins anew for the transaction. On a slow link the reads before it take most of that
// time, and a transaction that is cut off disarms this member.
func (a *Agent) writeToken(ctx context.Context, timeout time.Duration, act failover.Action,
	e *failover.Event) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	limit := time.AfterFunc(timeout, func() { cancel(context.DeadlineExceeded) })
	defer limit.Stop()
	c, err := a.cfg().Dialer.Once(a.cfg().ClientURL)
	if err != nil {
		return setOutcome(e, err)
	}
	mayReplace := func(old failover.Token) error {
		if old.Present && !old.Bad && (old.RecordID != act.RecordID || old.Generation > act.Generation) {
			return errors.New("the data is bound to another record or a later generation")
		}
		limit.Reset(timeout)
		return ctx.Err()
	}
	t, sent, err := pairtoken.Write(ctx, a.cfg().Dialer, c, act.RecordID, act.Generation, mayReplace)
	if cause := context.Cause(ctx); err != nil && cause == context.DeadlineExceeded {
		err = fmt.Errorf("%v after %v: %w", err, timeout, cause)
	}
	err = errors.Join(err, c.Close())
	switch {
	case t.Present:
		e.Outcome = failover.Done
		e.Token = t
		a.poller.SetToken(t)
		a.log.Info("the pair token is written", zap.Uint64("generation", t.Generation),
			zap.Uint64("term", t.Term), zap.Uint64("entry-term", t.EntryTerm))
		err = nil
	case !sent:
		e.Outcome = failover.Failed
	}
	return err
}

// sample takes an applied position of this member with its entry's term (P10, P16), and the pair
// token and the voters that it has applied by then. The write in between makes sure that the index
// was applied after the term was, and that a pair has committed an entry now.
func (a *Agent) sample(ctx context.Context, e *failover.Event) error {
	c := a.local
	// The first error ends the sample. Put and Get would wait until the deadline for an etcd that
	// has ended, and a claim or a rejoin would wait for them.
	fail := func(err error) error { return setOutcome(e, fmt.Errorf("confirmation: %w", err)) }
	st1, err := etcdapi.Status(ctx, c)
	if err != nil {
		return fail(err)
	}
	by, err := writeEntry(ctx, c)
	if err != nil {
		return fail(err)
	}
	st2, err := etcdapi.Status(ctx, c)
	if err != nil {
		return fail(err)
	}
	get, err := c.Get(ctx, pairtoken.Key, clientv3.WithSerializable())
	if err != nil {
		return fail(err)
	}
	list, err := c.MemberList(ctx, clientv3.WithSerializable())
	if err != nil {
		return fail(err)
	}
	self := st1.Header.MemberId
	switch {
	case st1.Leader == 0 || st2.Leader != st1.Leader ||
		by != self || get.Header.MemberId != self || list.Header.MemberId != self:
		return setOutcome(e, errors.New("confirmation: the leader is changing"))
	case st1.RaftTerm != st2.RaftTerm || st2.RaftAppliedIndex <= st1.RaftAppliedIndex:
		// Terms never fall: equal at both ends means equal in between, and the index
		// of the second status was applied after the first, so in this term.
		return setOutcome(e, errors.New("confirmation: the term is changing"))
	}
	e.Position = arbiter.Position{Index: st2.RaftAppliedIndex, Term: st2.RaftTerm}
	e.Token = pairtoken.OfThisCluster(get)
	e.Voters = membership.VotersOf(etcdapi.Configuration(etcdapi.Listed(list.Members)))
	return setOutcome(e, nil)
}

// writeEntry has an entry committed, and returns the member that answered. An etcd with a NOSPACE
// alarm still takes a delete, so its survivor can confirm, and the other member can rejoin.
func writeEntry(ctx context.Context, c *clientv3.Client) (by uint64, err error) {
	put, err := c.Put(ctx, etcdapi.NudgeKey, arbiter.NewNonce())
	if err == nil {
		return put.Header.MemberId, nil
	}
	if !etcdapi.Says(err, rpctypes.ErrNoSpace) {
		return 0, err
	}
	del, err := c.Delete(ctx, etcdapi.NudgeKey)
	if err != nil {
		return 0, err
	}
	return del.Header.MemberId, nil
}
