package e2e

import (
	"bytes"
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"twok/testing/lab"
	"twok/walsurgery"
)

// TestBusySurvivor: the other site is lost during a delete that takes longer than claim-after. The
// survivor has to apply that delete before it leads, and is left to do so (P7).
func TestBusySurvivor(t *testing.T) {
	lab.Long(t)
	for _, way := range []string{"restart", "live"} {
		t.Run(way, func(t *testing.T) { // one at a time, because each needs both processors
			p := prepare(t, "3.7", external, neverClaims)
			p.Must(p.Start(p.WaitContext()))
			p.WaitForWhole()
			p.fill("/many/", lab.GrownKeys)
			p.MoveLeader("a")
			a := p.Site("a")
			a.StopAgent()
			a.AgentFlags("--takeover", way, "--claim-after", "1s", "--head-start", "100ms", "--min-run", "1s")
			p.Must(a.StartAgent())
			p.health("a", "armed", func(h lab.Health) bool { return h.Armed })

			before := p.Status("a").RaftIndex
			go func() { // its answer is lost with the claim
				_, _ = p.Client("a").Delete(p.Context(), "/many/", clientv3.WithPrefix())
			}()
			lab.Until(p, "the delete is in the log", func() bool { return p.logHas("a", before, "/many0") })
			p.Must(p.Site("b").Kill())

			lab.Eventually(p, "a leads alone", func(ctx context.Context) error {
				left, err := p.Client("a").Get(ctx, "/many/", clientv3.WithPrefix(), clientv3.WithCountOnly())
				if err == nil && left.Count != 0 {
					err = fmt.Errorf("%d keys are left", left.Count)
				}
				return err
			})
			p.role("a", "alone")
			if rec := p.record(); rec.Generation != 2 || p.did("a", "stop") > 1 {
				t.Errorf("generation %d after %d stops", rec.Generation, p.did("a", "stop"))
			}
			waited := func(l lab.TraceLine) bool { return l.Reason == "applying-log" }
			if !slices.ContainsFunc(p.trace("a"), waited) {
				t.Error("the agent never said that etcd applies its log")
			}
		})
	}
}

// fill writes so many small keys.
func (p *pair) fill(prefix string, keys int) {
	p.Helper()
	const perTxn = 125
	c := p.Client("a")
	for first := 0; first < keys; first += perTxn {
		puts := make([]clientv3.Op, perTxn)
		for i := range puts {
			puts[i] = clientv3.OpPut(fmt.Sprint(prefix, first+i), "")
		}
		lab.Eventually(p, "the keys", func(ctx context.Context) error {
			_, err := c.Txn(ctx).Then(puts...).Commit()
			return err
		})
	}
}

// logHas says whether an entry after the index, in a site's WAL, holds the text.
func (p *pair) logHas(site string, after uint64, text string) bool {
	p.Helper()
	log, err := walsurgery.Inspect(zap.NewNop(), filepath.Join(p.Site(site).DataDir, "member", "wal"))
	p.Must(err)
	defer func() { p.Check(log.Close()) }()
	for e := range log.From(after + 1) {
		if bytes.Contains(e.Data, []byte(text)) {
			return true
		}
	}
	return false
}
