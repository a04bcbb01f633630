package sites

import (
	"strings"
	"testing"
	"time"

	"twok/testing/lab"
	"twok/testing/lab/behind"
	"twok/testing/lab/cluster"
)

// claimAfter leaves the loser some seconds in which it would answer with old data.
const claimAfter = 6 * time.Second

func TestProxyPairLinkCut(t *testing.T) {
	p := behind.StartPair(t, "", claimAfter)
	o := p.Play(behind.Cuts[0])
	t.Logf("%+v", o)
	if o.StaleDirect <= o.Stale {
		t.Error("the loser has answered a client without a proxy no longer than the others")
	}
	p.Audit()
}

func TestProxyPairEveryCut(t *testing.T) {
	p := behind.StartPair(t, "3.6", claimAfter)
	for _, cut := range behind.Cuts {
		t.Logf("%s: %+v", cut.Name, p.Play(cut))
	}
	t.Logf("%d writes were acknowledged", p.Audit())
}

// check runs `twok proxy --check` at site a, and wants a text in its output.
func check(t *testing.T, c *cluster.Test, ok bool, want string, flags ...string) {
	t.Helper()
	out, err := c.Output(lab.Context(t), "a", append([]string{lab.Twok(t), "proxy", "--check"}, flags...)...)
	if (err == nil) != ok || !strings.Contains(out, want) {
		t.Errorf("%q: want %q, got %v\n%s", flags, want, err, out)
	}
}

func TestProxyCheckAgainstEtcd(t *testing.T) {
	for _, minor := range lab.Minors {
		t.Run(minor+"/plain", func(t *testing.T) {
			c := cluster.Start(t, cluster.Options{Minor: minor})
			url := c.Site("b").ClientURL
			check(t, c, true, "go to the etcd at "+c.Host("a"), "--servers", url+","+c.Site("a").ClientURL)
			check(t, c, false, "speaks plain HTTP", "--servers", strings.TrimPrefix(url, "http://"))
			check(t, c, false, "on its client port", "--servers", c.Site("b").PeerURL)
			c.Must(c.CutLink())
			check(t, c, false, "unreachable", "--servers", url)
			check(t, c, false, "stuck", "--servers", c.Site("a").ClientURL)
		})
		t.Run(minor+"/tls", func(t *testing.T) {
			c := cluster.Start(t, cluster.Options{Minor: minor, TLS: true, Auth: true})
			url, files := c.Site("b").ClientURL, c.TLS()
			check(t, c, true, "go to the etcd", "--servers", url,
				"--cert", files.AgentCert, "--key", files.AgentKey, "--ca", files.CA)
			check(t, c, false, "pass a client certificate with --cert", "--servers", url)
			check(t, c, false, "speaks TLS", "--servers", strings.Replace(url, "https", "http", 1))
		})
	}
}
