package compat

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"twok/arbiter"
	"twok/testing/lab"
)

// A pair under the released program is upgraded while one member is alone: first the arbiter and the
// survivor. With one old and one new agent each site is then lost once, so each agent reads the
// other's record and token. The old one also rejoins after a live takeover. No acknowledged write is lost.
func TestUpgrade(t *testing.T) {
	if os.Getenv("TWOK_UPGRADE") == "" {
		t.Skip("TWOK_UPGRADE=1 runs this; it builds the release from git's history")
	}
	checkout(t)
	t.Run(released, func(t *testing.T) {
		old, now := programOf(t, released), lab.Twok(t)
		installed := filepath.Join(t.TempDir(), "twok")
		install := func(program string) {
			check(t, os.RemoveAll(installed))
			check(t, os.Symlink(program, installed))
		}
		install(old)
		p := lab.StartPair(t, "3.7", func(c *lab.Config) { c.Twok = installed })
		runs := func(site, program string) {
			t.Helper()
			exe := must(os.Stat(fmt.Sprintf("/proc/%d/exe", p.Site(site).AgentPID())))(t)
			if !os.SameFile(exe, must(os.Stat(program))(t)) {
				t.Fatalf("the agent of %s is not %s", site, program)
			}
		}
		start := func(site, program string) {
			install(program)
			p.Must(p.Site(site).Start())
			runs(site, program)
		}
		for i := range 20 { // so large that a new agent asks the other one for a digest
			must(p.Client("a").Put(p.WaitContext(), fmt.Sprint("/large/", i), strings.Repeat("v", 1<<20)))(t)
		}
		p.Write()
		first, second := aloneByCut(p)
		p.WaitForWrite("by the old survivor")
		alone := must(p.Record(p.WaitContext()))(t)

		install(now)
		p.Must(p.KillArbiter())
		p.Must(p.StartArbiter(p.WaitContext()))
		p.Must(p.Site(first).Stop())
		start(first, now)
		p.WaitForWrite("by the upgraded survivor")
		if r := must(p.Record(p.WaitContext()))(t); r.ID != alone.ID || r.Generation != alone.Generation ||
			r.Survivor != alone.Survivor || r.Fork != alone.Fork {
			t.Fatalf("the upgrade changed the claim from %+v to %+v", alone, r)
		}
		p.HealLink()
		p.WaitForWhole()
		runs(second, old)
		p.Audit()

		programs := map[string]string{first: now, second: old}
		for _, lost := range []string{first, second} {
			before := p.WaitForWhole()
			p.Must(p.Site(lost).Kill())
			p.WaitForWrite("without " + lost)
			r := must(p.Record(p.WaitContext()))(t)
			if r.Generation <= before.Generation || r.Survivor.Name != lab.Other(lost) {
				t.Fatalf("without %s, the record names %q in generation %d", lost, r.Survivor.Name, r.Generation)
			}
			start(lost, programs[lost])
			p.WaitForWhole()
			p.Audit()
		}

		p.Site(first).Takeover("live")
		p.Must(p.Site(first).Stop())
		start(first, now)
		p.WaitForWhole()
		p.Must(p.Site(second).Kill())
		p.WaitForWrite("after a live takeover")
		lab.Until(t, "the takeover was live", func() bool {
			h, err := p.Site(first).Health(t.Context())
			return err == nil && h.LastTakeover.Way == "live"
		})
		start(second, old)
		p.WaitForWhole()
		p.Audit()

		p.Site(first).AgentFlags("--on-stop", "hand-over")
		for range 2 { // the first stop is of the agent without that flag
			p.Must(p.Site(first).Stop())
			alone = must(p.Record(p.WaitContext()))(t)
			start(first, now)
			p.WaitForWhole()
		}
		if !alone.Drain || !alone.HandOver {
			t.Fatalf("the old agent did not carry the hand-over out: %+v", alone)
		}

		// The old agent rejoins a bumped database, and takes over with it.
		p.Site(first).AgentFlags()
		p.Writer.Stop()
		id := arbiter.FormatID(p.ID(first))
		p.Must(p.Site(first).Kill())
		lab.Until(t, "the old agent has taken over", func() bool {
			r, err := p.Record(t.Context())
			return err == nil && r.Survivor.Name == second && r.Confirmed.Index != 0
		})
		p.Must(p.Site(second).Kill())
		start(first, now)
		force := exec.Command(now, "arbiter", "claim", "--accept-data-loss", "--yes",
			"--override-live-survivor", "--arbiter", p.Arbiter, "--member", id)
		if out, err := force.CombinedOutput(); err != nil {
			t.Fatalf("the forced claim: %v\n%s", err, out)
		}
		start(second, old)
		p.WaitForWhole()
		p.Write()
		p.Must(p.Site(first).Kill())
		p.WaitForWrite("by the old agent's member, on the bumped database")
		if revision := p.Status(second).Header.Revision; revision < 10_000_000_000 {
			t.Errorf("the revision is %d", revision)
		}
		start(first, now)
		p.WaitForWhole()

		p.Must(p.Site(second).Stop())
		start(second, now)
		p.WaitForWhole()
		p.WaitForWrite("by the upgraded pair")
		t.Log(p.Audit())
	})
}
