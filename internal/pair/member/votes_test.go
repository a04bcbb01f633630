package member

import (
	"context"
	"errors"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"twok/arbiter"
	"twok/internal/pair/failover"
	"twok/testing/lab"
	"twok/walsurgery"
)

// A member whose peer URLs were changed while it was a learner and that was promoted then: after a restart etcd 3.6 leads
// without its vote, and acknowledges writes that it does not have, although the list shows two voters. It may not
// claim, whatever its token says. The other one lacks nothing.
func TestVoteThatARestartForgets(t *testing.T) {
	eachPair(t, func(t *testing.T, p *pair) {
		a, b := p.Site("a"), p.Site("b") // a leads
		_, err := p.membership().MemberRemove(p.WaitContext(), p.ids["b"])
		p.Must(err)
		p.Must(b.Kill())
		p.Must(os.RemoveAll(b.DataDir))
		learner, err := p.membership().MemberAddAsLearner(p.WaitContext(), []string{b.AdvertisedPeerURL})
		p.Must(err)
		id := learner.Member.ID
		b.EtcdFlags("--initial-cluster-state", "existing")
		p.Must(b.StartEtcd())
		// As some scripts do at each start of a member.
		_, err = p.membership().MemberUpdate(p.WaitContext(), id, []string{b.AdvertisedPeerURL})
		p.Must(err)
		lab.Until(t, "the learner can be promoted", func() bool { _, err := p.membership().MemberPromote(p.WaitContext(), id); return err == nil })
		p.ids["b"] = id
		p.Must(p.WaitServing(p.WaitContext()))
		tok := p.token(1)
		p.put(p.encode(tok))
		p.stop()
		rec := arbiter.Record{ID: tok.RecordID, ClusterID: tok.Cluster, Generation: 1}
		for site, want := range map[string]failover.Reason{"a": failover.None, "b": failover.VoteUnsure} {
			d, err := p.read(site, 0)
			p.Must(err)
			if _, why := failover.Eligible(rec, d, 0); why != want {
				t.Errorf("%s: %v, want %v; %+v, %+v", site, why, want, d.Confs.Applied, d.Past)
			}
		}

		// What it is refused for: does a write without it?
		a.EtcdFlags() // it need not wait long for its election
		p.Must(a.StartEtcd())
		write := func(ctx context.Context) error { _, err := p.Client("a").Put(ctx, "alone", "x"); return err }
		if strings.HasPrefix(p.Config.Etcd.Version, "3.6.") {
			lab.Eventually(t, "write to a member alone, on which the rule rests", write)
		} else {
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
			defer cancel()
			if write(ctx) == nil {
				t.Error("a member alone acknowledged a write, as only 3.6 is known to")
			}
		}

		// An operator may force the claim all the same (P18). Under its old ID the member would be a
		// learner without any voter, and etcd would not start.
		p.Must(a.Kill())
		lock, log := p.open("b")
		d, err := Read(lock, log, 0, b.AdvertisedPeerURL)
		p.Must(err)
		order := failover.Force(rec, arbiter.Member{ID: id}, "operator", "a is gone", failover.Stamp{Nonce: "order"})
		ground, why := failover.Eligible(order, d, 0)
		if ground != failover.ByForce {
			t.Fatalf("the forced claim is refused: %v", why)
		}
		claim := failover.ForcedClaim(order, d, 0x5eed, failover.Stamp{Nonce: "claim"})
		act := failover.AppendFor(d, claim)
		plan, err := log.Plan(slices.DeleteFunc(act.Remove[:], func(id uint64) bool { return id == 0 }),
			walsurgery.MinTerm(act.Term), walsurgery.As(act.ID), walsurgery.Join([]string{b.AdvertisedPeerURL}, int(act.FormerIDs)))
		p.Must(err)
		_, err = log.ApplyStaged(plan)
		p.Must(errors.Join(err, log.Close(), lock.Release()))
		p.Must(b.StartEtcd())
		lab.Eventually(t, "write to the survivor of a forced claim", func(ctx context.Context) error {
			_, err := p.Client("b").Put(ctx, "alone", "y")
			return err
		})
	})
}
