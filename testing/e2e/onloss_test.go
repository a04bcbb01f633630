package e2e

import (
	"context"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"twok/testing/lab"
)

// servesOnLoss is for a test that needs the etcd of a lost member to run.
func servesOnLoss(c *lab.Config) { c.AgentFlags = append(c.AgentFlags, "--on-loss", "serve") }

// By default, a client that has both addresses leaves the loser: its watches go on,
// its writes succeed, and the loser answers no read.
func TestStopOnLoss(t *testing.T) {
	long(t)
	for minor, mode := range map[string]lab.Mode{"3.5": lab.External, "3.7": lab.Supervise} {
		t.Run(minor, func(t *testing.T) {
			t.Parallel()
			p := start(t, minor, func(c *lab.Config) { c.Mode = mode })
			var watches []clientv3.WatchChan
			var clients []*clientv3.Client
			for range 6 { // each client picks a member for its watch
				c := p.defaultClient("a", "b")
				clients, watches = append(clients, c), append(watches, p.watch(p.WaitContext(), c, "/after"))
			}
			p.CutLink()
			p.WaitForWrite("a write by the survivor")
			first, survivor := time.Now(), p.record().Survivor.Name
			loser := lab.Other(survivor)
			_, err := p.Client(survivor).Put(p.WaitContext(), "/after", "the cut")
			p.Must(err)
			for _, w := range watches {
				p.event(w, "the cut")
			}
			for _, c := range append(clients, clients...) {
				_, err := c.Put(p.WaitContext(), "/write", "x")
				p.Must(err)
			}
			t.Logf("all watches and writes went on %v after the first write", time.Since(first))
			p.reason(loser, "stopped-on-loss")
			ctx, cancel := context.WithTimeout(p.WaitContext(), time.Second)
			defer cancel()
			if _, err := p.Client(loser).Get(ctx, "/after", clientv3.WithSerializable()); err == nil {
				t.Error("the loser answers a read")
			}
			p.HealLink()
			p.wholeAndAudited()
			p.keptLog(loser)
		})
	}
}
