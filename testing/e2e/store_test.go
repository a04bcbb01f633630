package e2e

import (
	"context"
	"errors"
	"fmt"
	"net/http/httptest"
	"testing"

	"twok/testing/lab"
)

// A pair on a store that is not atomic does not arm: no record, no token, and a cut stops nothing
// but the writes; etcd is not stopped for it. On a store that is, it arms, and an agent that starts
// while the store is away trusts what passed before.
func TestStoreFailsItsProbe(t *testing.T) {
	long(t)
	store := &lab.NonAtomicStore{}
	srv := httptest.NewServer(store)
	t.Cleanup(srv.Close)
	p := prepare(t, "3.6", func(c *lab.Config) {
		c.Arbiter = srv.URL + "/pair"
		c.CutArbiter = false
	})
	p.Must(p.Start(p.WaitContext()))
	for _, s := range lab.Sites {
		p.reason(s, "store-untrusted")
	}
	a, b := p.pids()
	p.CutLink()
	p.consistently("both stay unarmed and their etcds run", claimTime, func(context.Context) error {
		if x, y := p.pids(); x != a || y != b {
			return fmt.Errorf("etcds %d and %d, they were %d and %d", x, y, a, b)
		}
		if store.Has("/pair") {
			return errors.New("there is a record")
		}
		return nil
	})
	p.HealLink()
	store.MakeAtomic()
	for _, s := range lab.Sites { // the next probe would come within a minute
		p.restart(s, "")
	}
	p.WaitForWhole()
	p.Write()
	p.WaitForWrite("a write in the pair")
	p.CutLink()
	p.WaitForWrite("a write by the survivor")
	p.HealLink()
	p.wholeAndAudited()
	for _, s := range lab.Sites {
		if n := len(p.agentLines(s)); n == 0 {
			t.Errorf("%s: no log", s)
		}
	}
}
