package e2e

import (
	"net"
	"net/url"
	"testing"
	"time"

	"twok/testing/lab"
)

// TestGivenBack: the survivor's etcd does not start, because another program has taken its port
// while it was down. The other member leads instead, and the first one rejoins with its log.
func TestGivenBack(t *testing.T) {
	long(t)
	on(t, "3.6", func(t *testing.T, minor string) {
		p := start(t, minor, func(c *lab.Config) { c.HeadStart = 3 * time.Second }) // the leader's agent claims first
		leader := p.LeaderSite()
		other := lab.Other(leader)
		port, err := url.Parse(p.Site(leader).PeerURL)
		p.Must(err)
		p.CutLink()
		var taken net.Listener
		lab.Until(t, "the survivor's etcd leaves its port", func() bool {
			taken, err = net.Listen("tcp", port.Host)
			return err == nil
		})
		t.Cleanup(func() { taken.Close() })
		p.role(other, "alone")
		p.WaitForWrite("a write by the other member")
		p.Must(taken.Close())
		p.HealLink()
		if rec := p.wholeAndAudited(); rec.Survivor.Name != other || rec.Generation != 4 {
			t.Errorf("%q survives by the record, in generation %d, want %s in 4: two claims, and one given back", rec.Survivor.Name, rec.Generation, other)
		}
	})
}
