package e2e

import (
	"testing"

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
