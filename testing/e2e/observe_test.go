package e2e

import (
	"context"
	"io"
	"net/http"
	"strings"
	"testing"

	"twok/testing/lab"
)

// TestObserveNamesItself: agents that only observe say that the mode keeps them from taking over,
// and from rejoining. A survivor confirms its claim although it observes by then.
func TestObserveNamesItself(t *testing.T) {
	long(t)
	p := prepare(t, "3.6", external)
	dirs := map[string]string{"a": t.TempDir(), "b": t.TempDir()}
	for site, dir := range dirs {
		p.set(dir, "mode", "enforce")
		p.Site(site).AgentFlags("--config-dir", dir)
	}
	p.Must(p.Start(p.WaitContext()))
	p.WaitForWhole()
	for site, dir := range dirs {
		p.set(dir, "mode", "observe")
		p.reason(site, "mode-observe")
	}
	p.CutLink()
	for site := range dirs {
		lab.Until(p, site+" would claim", func() bool { return p.logContains(site, "to take over") })
		h := p.health(site, "has not claimed", func(h lab.Health) bool { return h.Role == "leaderless" })
		if h.Reason != "mode-observe" || p.logContains(site, "lock-failed") {
			t.Errorf("%s blames something else than its mode: %s", site, h)
		}
	}

	// The agent of a ends between its claim and its confirmation, and comes back observing.
	p.Site("a").KillAgent()
	p.set(dirs["a"], "mode", "enforce")
	p.restart("a", kill("agent/sample/before"))
	p.died("a")
	p.set(dirs["a"], "mode", "observe")
	p.restart("a", "")
	lab.Until(p, "a confirms", func() bool { return p.record().Confirmed.Index != 0 })

	p.HealLink()
	p.health("b", "would rejoin", func(h lab.Health) bool {
		// A heartbeat from before the cut can still arrive. Then the agent would first stop etcd (P16).
		wouldStop := h.Role == "fenced" && strings.Contains(h.Remedy, "only observes")
		return h.Reason == "mode-observe" || wouldStop
	})
	for _, dir := range dirs {
		p.set(dir, "mode", "enforce")
	}
	p.WaitForWhole()
}

// TestSurvivorLostInDrain: nothing can write, and the drained member's agent says so. The drain is
// no failover in the history, and the member keeps its log.
func TestSurvivorLostInDrain(t *testing.T) {
	long(t)
	p := start(t, "3.6")
	p.drain("b")
	p.health("b", "stays down", func(h lab.Health) bool {
		return h.Role == "fenced" && h.Reason == "drained"
	})
	p.Must(p.Site("a").Kill())
	p.health("b", "misses the survivor", func(h lab.Health) bool {
		return h.Unprotected && h.Reason == "survivor-silent"
	})
	p.Must(p.Site("a").Start())
	p.health("b", "is drained again", func(h lab.Health) bool {
		return !h.Unprotected && h.Reason == "drained"
	})
	p.maintain(0, "undrain")
	p.wholeAndAudited()
	p.keptLog("b")
	if got := p.metrics("b")["twok_failover_generation"]; got != "0" {
		t.Errorf("the drain counts as the failover of generation %s", got)
	}
}

// metrics are the values of a site's metrics, by name and labels.
func (p *pair) metrics(site string) map[string]string {
	p.Helper()
	values := map[string]string{}
	lab.Eventually(p, "the metrics of "+site, func(ctx context.Context) error {
		url := strings.TrimSuffix(p.Site(site).HealthURL, "/health") + "/metrics"
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
		if err != nil {
			return err
		}
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		text, err := io.ReadAll(resp.Body)
		for line := range strings.Lines(string(text)) {
			name, value, _ := strings.Cut(strings.TrimSpace(line), " ")
			values[name] = value
		}
		return err
	})
	return values
}
