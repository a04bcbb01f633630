package e2e

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"twok/arbiter/httpcas"
	"twok/internal/pair/agent"
	"twok/testing/lab"
)

// fencedPair returns a pair whose agents read --arbiter and --on-loss from a directory each, and
// whose link is cut. The loser keeps its etcd stopped.
func fencedPair(t *testing.T) (p *pair, dirs map[string]string, loser string) {
	p = prepare(t, "3.7")
	dirs = map[string]string{}
	for _, site := range lab.Sites {
		dirs[site] = t.TempDir()
		p.set(dirs[site], "on-loss", "stop")
		p.set(dirs[site], "arbiter", p.Arbiter)
		p.Site(site).AgentFlags("--config-dir", dirs[site])
		p.Site(site).WithoutArbiterFlag()
	}
	p.Must(p.Start(p.WaitContext()))
	p.WaitForWhole()
	p.Write()
	p.CutLink()
	p.WaitForWrite("a write by the survivor")
	loser = lab.Other(p.record().Survivor.Name)
	p.reason(loser, "stopped-on-loss")
	return p, dirs, loser
}

func TestFencedAgentFollowsAMovedStore(t *testing.T) {
	long(t)
	p, dirs, loser := fencedPair(t)
	survivor := lab.Other(loser)
	releases := p.did(loser, "release")
	moved := strings.TrimSuffix(p.Arbiter, "/pair") + "/moved"
	code, out, errs := p.run("arbiter", "init", "--rebind", "--arbiter", moved,
		"--old-arbiter", p.Arbiter, "--keep-old", "--client-url", p.Site(survivor).ClientURL)
	if code != 0 {
		t.Fatalf("exit %d: %s%s", code, out, errs)
	}
	for _, site := range lab.Sites {
		p.set(dirs[site], "arbiter", moved)
	}
	register, err := httpcas.New(httpcas.Config{URL: moved})
	p.Must(err)
	p.reg = register
	lab.Until(p, "the loser takes the new arbiter", func() bool { return p.logContains(loser, "a setting changed") })
	h := p.health(loser, "answers", func(lab.Health) bool { return true })
	if h.Role != "fenced" || p.did(loser, "release") != releases {
		t.Errorf("the reload has let the loser's etcd go: %+v", h)
	}
	p.HealLink()
	for _, site := range lab.Sites {
		p.health(site, "armed", func(h lab.Health) bool { return h.Armed && h.Whole })
	}
	t.Log(p.Audit())
}

func TestFencedAgentLetsEtcdGoOnRequest(t *testing.T) {
	long(t)
	p, dirs, loser := fencedPair(t)
	p.set(dirs[loser], "on-loss", "serve")
	p.health(loser, "is not fenced", func(h lab.Health) bool { return h.Role == "lost" })
	lab.Until(p, "the loser's etcd runs", func() bool { return p.etcdPID(loser) != 0 })
	p.set(dirs[loser], "mode", "off")
	p.reason(loser, "mode-off")
	p.set(dirs[loser], "mode", "enforce")
	p.HealLink()
	p.wholeAndAudited()
}

// A reload must not drop the warning about a mistyped variable.
func TestReloadKeepsTheWarnings(t *testing.T) {
	long(t)
	p := prepare(t, "3.7")
	dir := t.TempDir()
	p.Site("a").AgentFlags("--config-dir", dir)
	p.Site("a").AgentEnv("TWOK_MOD=observe")
	p.Must(p.Start(p.WaitContext()))
	p.WaitForWhole()
	for _, mode := range []string{"off", "observe"} { // the checks begin anew after off
		p.set(dir, "mode", mode)
		p.reason("a", "mode-"+mode)
	}
	address := strings.TrimSuffix(strings.TrimPrefix(p.Site("a").HealthURL, "http://"), "/health")
	lab.Eventually(p, "the check names the variable", func(ctx context.Context) error {
		st, err := agent.FetchStatus(ctx, address)
		if err == nil && !strings.Contains(fmt.Sprint(st.Checks), "TWOK_MOD ") {
			err = fmt.Errorf("the checks: %v", st.Checks)
		}
		return err
	})
}
