package e2e

import (
	"strings"
	"testing"
	"time"

	"twok/testing/lab"
)

// A pair whose arbiter is itself does not arm, and says why; its etcds run and take writes. (In
// supervise mode such a pair never gets its first data: an etcd with an empty disk waits until the
// arbiter says whether there is a record.)
func TestArbiterIsThePair(t *testing.T) {
	long(t)
	p := prepare(t, "3.7", external) // with an arbiter that nobody uses
	url := "etcd://" + strings.TrimPrefix(p.Site("a").ClientURL, "http://") + "/pair"
	for _, s := range lab.Sites {
		p.Site(s).AgentFlags("--arbiter", url)
	}
	p.Must(p.Start(p.WaitContext()))
	for _, s := range lab.Sites {
		p.reason(s, "store-untrusted")
		lab.Until(p, s+" says why", func() bool { return p.logContains(s, "the arbiter depends on the pair itself") })
	}
	a, b := p.pids()
	p.Write()
	p.WaitForWrite("a write in the pair")
	time.Sleep(2 * time.Second)
	if x, y := p.pids(); x != a || y != b {
		t.Error("an etcd was stopped")
	}
	if n := p.did("a", "swap") + p.did("b", "swap"); n != 0 {
		t.Errorf("%d swaps of a record", n)
	}
}
