package e2e

import (
	"io"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"twok/testing/chaos/trace"
	"twok/testing/lab"
)

// failover is one cut, with a survivor or without, its heal and the audit.
func (p *pair) failover(cut lab.CutKind) {
	p.Helper()
	before, leader := p.record(), p.LeaderSite()
	p.Must(p.Cut(cut, leader))
	claimed := before
	if cut.Claims() {
		p.WaitForWrite("a write by the survivor")
		claimed = p.record()
	}
	p.Must(p.Heal())
	rec := p.wholeAndAudited()
	if cut.Claims() != (claimed.Generation > before.Generation) || rec.Generation < claimed.Generation {
		p.Errorf("generation %d became %d in the cut, and then %d", before.Generation, claimed.Generation, rec.Generation)
	}
	// After the heal a stalled machine may make one more claim.
	if rec.Generation == claimed.Generation && rec.Survivor != claimed.Survivor {
		p.Errorf("%+v survived, the record names %+v", claimed.Survivor, rec.Survivor)
	}
	if e, ok := rec.Newest(); ok && (e.Name == "" || e.Name != rec.Survivor.Name) {
		p.Errorf("the history calls the survivor %q, the record %q", e.Name, rec.Survivor.Name)
	}
	switch survivor := claimed.Survivor.Name; {
	case cut == lab.CutKillLeader && survivor == leader:
		p.Errorf("%s led and was killed, and survives by the record", leader)
	case cut == lab.CutKillFollower && survivor != leader:
		p.Errorf("%s led and was not killed, the record names %q", leader, survivor)
	case !cut.Claims() && rec.Generation != before.Generation:
		p.Errorf("generation %d became %d, and nobody had to claim", before.Generation, rec.Generation)
	case cut == lab.CutLink: // both agents have lived through all of it
		p.confirmedEarly(survivor)
		p.measured(survivor, `twok_claims_total{result="won"}`,
			`twok_step_duration_seconds_count{step="appending"}`)
		p.measured(lab.Other(survivor), `twok_returns_total`,
			`twok_hash_comparisons_total{result="equal"}`)
	}
}

// confirmedEarly checks that the survivor's agent confirmed its claim without waiting for its next
// regular poll of the record (P10).
func (p *pair) confirmedEarly(survivor string) {
	p.Helper()
	ls, err := trace.Read(p.Site("a").Trace, p.Site("b").Trace)
	p.Must(err)
	if !slices.ContainsFunc(ls, func(l trace.Line) bool {
		return lab.Sites[l.Site] == survivor && l.From == "alone" && l.In != nil && l.In.ReadNow
	}) {
		p.Errorf("the agent of %s did not ask for the record when its member began to lead", survivor)
	}
}

// measured says that the agent of a site has counted each of these at least once.
func (p *pair) measured(site string, counters ...string) {
	p.Helper()
	resp, err := http.Get(strings.TrimSuffix(p.Site(site).HealthURL, "/health") + "/metrics")
	p.Must(err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	p.Must(err)
	for _, c := range counters {
		if !regexp.MustCompile(`(?m)^` + regexp.QuoteMeta(c) + ` [1-9]`).Match(text) {
			p.Errorf("the agent of %s has not counted %s:\n%s", site, c, text)
		}
	}
}

// neverClaims makes the agents wait so long that they claim nothing during a test.
func neverClaims(c *lab.Config) { c.ClaimAfter = time.Hour }

func external(c *lab.Config) { c.Mode = lab.External }

// TestCuts is the whole story for each kind of cut: a cut, a failover, its heal, a rejoin and the
// audit. An ordinary run takes two releases for each, and for the link all; a short one the newest;
// a full one all for each.
func TestCuts(t *testing.T) {
	t.Parallel()
	for i, cut := range lab.CutKinds {
		for j, minor := range lab.Versions() {
			if !full && !testing.Short() && cut != lab.CutLink && j == i%len(lab.Minors) {
				continue
			}
			t.Run(string(cut)+"/"+minor, func(t *testing.T) {
				t.Parallel()
				var opts []func(*lab.Config)
				if !cut.Claims() {
					opts = append(opts, neverClaims)
				}
				start(t, minor, opts...).failover(cut)
			})
		}
	}
}

// TestExternal: somebody else runs and restarts etcd, the agent signals it. A full run takes every
// cut, a short one the link.
func TestExternal(t *testing.T) {
	t.Parallel()
	for i, cut := range lab.CutKinds {
		if !full && cut != lab.CutLink && (cut != lab.CutKillLeader || testing.Short()) {
			continue
		}
		t.Run(string(cut), func(t *testing.T) {
			t.Parallel()
			opts := []func(*lab.Config){external}
			if !cut.Claims() {
				opts = append(opts, neverClaims)
			}
			start(t, lab.Minors[(i+2)%len(lab.Minors)], opts...).failover(cut)
		})
	}
}
