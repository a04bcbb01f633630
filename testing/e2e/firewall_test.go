package e2e

import (
	"strings"
	"testing"

	"twok/testing/lab"
)

// TestFirewallBlocksWrites: when both agents are armed, nginx begins to answer each PUT with a page
// and status 200. Commands fail, the agents disarm, and in a partition nobody takes over.
func TestFirewallBlocksWrites(t *testing.T) {
	long(t)
	p := prepare(t, "3.6", external)
	firewall := lab.StartFirewall(t, p.Arbiter)
	for _, site := range lab.Sites {
		p.Site(site).WithoutArbiterFlag()
		p.Site(site).AgentFlags("--arbiter", firewall.URL)
	}
	p.Must(p.Start(p.WaitContext()))
	before := p.WaitForWhole()
	p.Write()
	p.statusSays("a", 0)

	firewall.Block()
	for _, c := range []struct {
		command string
		code    int
		says    string
	}{
		{"pause --arbiter URL", 23, "This request was blocked"},
		{"drain --arbiter URL --endpoints " + p.Site("a").ClientURL + " b", 23, "no read shows it"},
		{"arbiter probe URL", 25, "drops-writes"},
	} {
		command := strings.Replace(c.command, "URL", firewall.URL, 1)
		code, _, stderr := p.run(strings.Fields(command)...)
		if code != c.code || !strings.Contains(stderr, c.says) {
			t.Errorf("%s: exit %d, want %d and %q:\n%s", command, code, c.code, c.says, stderr)
		}
	}
	for _, site := range lab.Sites {
		p.reason(site, "write-failed")
		p.statusSays(site, 1, "write-failed")
	}
	p.WaitForWrite("a write of the unprotected pair")

	p.CutLink()
	p.expectNoWrites("no claim can be stored", 2*claimTime)
	p.HealLink()
	p.WaitForWrite("a write after the partition")

	firewall.Unblock()
	if after := p.wholeAndAudited(); after.Generation != before.Generation {
		t.Errorf("the generation went from %d to %d", before.Generation, after.Generation)
	}
	p.statusSays("a", 0)
}
