package e2e

import (
	"context"
	"strings"
	"testing"
	"time"

	pairtoken "twok/internal/pair/token"
	"twok/testing/lab"
	"twok/walsurgery"
)

// A hold keeps the token from a member that is about to be powered off. The survivor must then be
// able to take over again, also if its claim has long left the WAL (P5, P14).
func TestTakeoverDuringAHold(t *testing.T) {
	long(t)
	p := forcing(t, "3.7", external, func(c *lab.Config) {
		c.EtcdFlags = []string{"--snapshot-count", "10", "--max-wals", "3"}
	})
	a, b := p.Site("a"), p.Site("b")
	p.Must(b.Kill())
	p.role("a", "alone")
	p.confirmed()
	claimEnd := p.record().ClaimEnd.Index
	_, err := pairtoken.Hold(p.WaitContext(), p.Client("a"), "test", time.Hour)
	p.Must(err)
	// These fill four segments of the WAL, and leave the database small.
	for range 200 {
		_, err := p.Client("a").Delete(p.WaitContext(), strings.Repeat("x", 1_400_000))
		p.Must(err)
	}
	lab.Until(p, "the purge", func() bool {
		oldest, err := walsurgery.OldestIndex(a.DataDir + "/member/wal")
		return err == nil && oldest > claimEnd+1
	})
	p.Must(b.Start())
	p.role("b", "following")
	p.reason("a", "token-pending")
	generation := p.record().Generation
	p.Must(b.Kill())
	lab.Eventually(p, "a write", func(context.Context) error { return p.put("a", "again", "x") })
	if rec := p.record(); rec.Generation != generation+1 {
		t.Errorf("the generation %d has become %d", generation, rec.Generation)
	}
}
