package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	pairtoken "twok/internal/pair/token"
	"twok/testing/lab"
)

// TestCutBeforeToken: the link is cut after the promotion and before the token. The
// member that rejoined is a voter that may not claim; only the survivor can lead.
func TestCutBeforeToken(t *testing.T) {
	long(t)
	p := start(t, "3.6")
	survivor := p.LeaderSite()
	back := p.Site(lab.Other(survivor))
	p.Must(back.Kill())
	p.WaitForWrite("a write by the survivor")
	p.confirmed()
	claimed := p.record().Generation
	gate := filepath.Join(p.Config.Dir, "token")
	p.restart(survivor, "agent/write-token/before=pause:"+gate)
	p.Must(back.Start())
	lab.Eventually(p, "the survivor's agent stands before the token", func(context.Context) error {
		_, err := os.Stat(gate + ".reached")
		return err
	})
	p.reason(back.Name, "token-pending")
	p.WaitForWrite("a write in a pair without its token")
	p.CutLink()
	// The survivor's agent is held. The other one could claim now, if it might.
	p.expectNoWrites("a cut before the token", claimTime)
	if rec := p.record(); rec.Generation != claimed || rec.Survivor.Name != survivor {
		t.Fatalf("generation %d, survivor %q", rec.Generation, rec.Survivor.Name)
	}
	p.Must(os.WriteFile(gate, nil, 0o600))
	p.WaitForWrite("a write by the survivor")
	p.HealLink()
	if rec := p.wholeAndAudited(); rec.Survivor.Name != survivor {
		t.Errorf("%s survives", rec.Survivor.Name)
	}
}

// TestTokenIsRenewed: while clients write, the leader's agent writes the token again, the pair
// stays armed, and a survivor whose data hold a renewed token claims. Without writes the token
// stays.
func TestTokenIsRenewed(t *testing.T) {
	long(t)
	p := start(t, "3.7", func(c *lab.Config) {
		c.AgentFlags = append(c.AgentFlags, "--token-interval", "1s")
	})
	revision := func() int64 {
		get, err := p.Client(p.LeaderSite()).Get(p.WaitContext(), pairtoken.Key)
		p.Must(err)
		if len(get.Kvs) != 1 {
			t.Fatalf("%d values of the token's key", len(get.Kvs))
		}
		return get.Kvs[0].ModRevision
	}
	for range 2 {
		before := revision()
		lab.Until(p, "the token is written again", func() bool { return revision() != before })
	}
	for _, s := range lab.Sites {
		if st, err := p.Site(s).Health(p.WaitContext()); err != nil || !st.Armed {
			t.Errorf("%s is not armed: %+v %v", s, st, err)
		}
	}
	p.CutLink()
	p.WaitForWrite("a write by the survivor")
	p.HealLink()
	p.wholeAndAudited()
	p.Writer.Stop()
	last := revision()
	lab.Eventually(p, "the token to stay", func(context.Context) error { // a renewal for what was written may come late
		time.Sleep(3 * time.Second) // longer than it stays while clients write
		was := last
		if last = revision(); last != was {
			return fmt.Errorf("it was written again, at revision %d, although nothing else was", last)
		}
		return nil
	})
}
