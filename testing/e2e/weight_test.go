package e2e

import (
	"context"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"twok/arbiter"
	"twok/internal/pair/agentreport"
	"twok/testing/lab"
)

// The heavier member gets the leadership, survives a partition, and loses both with its weight.
func TestWeight(t *testing.T) {
	t.Parallel()
	p := prepare(t, "3.7", external)
	dirs := map[string]string{}
	for _, site := range lab.Sites {
		dirs[site] = t.TempDir()
		p.Site(site).AgentFlags("--config-dir", dirs[site], "--return-after", "1s")
	}
	p.Must(p.Start(p.WaitContext()))
	p.WaitForWhole()
	p.Write()
	leads := func(site string) {
		p.health(site, "leads", func(h lab.Health) bool { return h.Role == "leading" && h.Armed })
		p.health(lab.Other(site), "follows", func(h lab.Health) bool { return h.Role == "following" && h.Armed })
	}
	for _, site := range lab.Sites { // pods decide only while the weights are equal
		preferPods(t, p.Site(lab.Other(site)).ClientURL, false)
		preferPods(t, p.Site(site).ClientURL, true)
		leads(site)
	}
	p.set(dirs["a"], "weight", "1")
	leads("a")
	p.set(dirs["b"], "weight", "2")
	leads("b")
	p.CutLink()
	p.WaitForWrite("a write by the survivor")
	if survivor := p.record().Survivor.Name; survivor != "b" {
		t.Errorf("%s has survived", survivor)
	}
	p.set(dirs["b"], "weight", "-1") // while a is out
	p.HealLink()
	leads("a")
	p.wholeAndAudited()
}

// preferPods does what the watcher of a member's node does.
func preferPods(t *testing.T, url string, preferred bool) {
	lab.Eventually(t, "write the preference", func(ctx context.Context) error {
		c, err := clientv3.NewFromURL(url)
		if err != nil {
			return err
		}
		defer c.Close()
		status, err := c.Status(ctx, url)
		if err != nil {
			return err
		}
		return agentreport.SetPreferred(ctx, c, arbiter.FormatID(status.Header.MemberId), preferred)
	})
}
