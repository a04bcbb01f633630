package e2e

import (
	"path/filepath"
	"regexp"
	"testing"

	"twok/testing/lab"
)

// The steps of docs/tasks/split-brain.md keep the history that the user chooses, and give the other
// one's writes back.
func TestSplitBrain(t *testing.T) {
	long(t)
	for name, split := range map[string]func(*pair) (kept string){
		"a claim was forced beside the survivor": (*pair).splitByForcedClaim,
		"both have --force-new-cluster":          (*pair).splitByFlag,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := forcing(t, "3.7", external)
			r := newReader(p, "tasks/lost-writes.md")
			r.put("a", "before")
			kept := split(p)
			other := lab.Other(kept)
			r.put(kept, "kept")
			r.put(other, "given up")

			p.Must(p.Site(other).Stop())
			p.Must(p.Site(kept).Stop())
			for _, site := range lab.Sites {
				p.Site(site).EtcdFlags()
			}
			p.Must(p.Site(kept).Start())
			r.at(kept, "twok arbiter claim --accept-data-loss --override-live-survivor --member "+kept)
			p.HealLink()
			p.Must(p.Site(other).Start())
			r.armed()
			r.has("before", true)
			r.has("kept", true)
			r.has("given up", false)

			aside, err := filepath.Glob(filepath.Join(p.Site(other).DataDir, "member.set-aside-*"))
			if err != nil || len(aside) != 1 {
				t.Fatalf("set aside at %s: %q, %v", other, aside, err)
			}
			list := r.block("lost-writes")
			out := r.at(kept, list, regexp.MustCompile(`/var/\S+`).FindString(list), aside[0])
			if !regexp.MustCompile(`(?m)given up.*lost|lost.*given up`).MatchString(out) {
				t.Errorf("the lost write is not listed:\n%s", out)
			}
		})
	}
}

// splitByForcedClaim returns the survivor that the record no longer names. Its agent is stopped.
func (p *pair) splitByForcedClaim() string {
	survivor, loser := p.aloneByCut()
	p.Site(survivor).StopAgent()
	p.claim(0, loser, "--data-dir", p.Site(loser).DataDir, "--yes", "--override-live-survivor")
	return survivor
}

func (p *pair) splitByFlag() string {
	// The flag drops what the WAL does not show as committed. This write takes the commit of the
	// earlier ones there.
	_, err := p.Client("a").Put(p.WaitContext(), "last", "")
	p.Must(err)
	for _, site := range lab.Sites {
		p.Must(p.Site(site).Kill())
	}
	p.CutLink()
	for _, site := range lab.Sites {
		p.Site(site).EtcdFlags("--force-new-cluster")
		p.Must(p.Site(site).Start())
		p.allowStart(site)
		p.role(site, "alone")
	}
	return "a"
}
