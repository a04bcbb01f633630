package e2e

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"twok/testing/lab"
)

// steps are failpoints of a list. Ordinary runs take those with a star.
func steps(list string) (out []string) {
	for f := range strings.FieldsSeq(list) {
		name, star := strings.CutSuffix(f, "*")
		if full || star {
			out = append(out, name)
		}
	}
	return out
}

// beforeAndAfter are the failpoints of actions; a star in front or behind says which ordinary runs
// take.
func beforeAndAfter(actions ...string) (out []string) {
	for _, a := range actions {
		name := strings.Trim(a, "*")
		if full || strings.HasPrefix(a, "*") {
			out = append(out, "agent/"+name+"/before")
		}
		if full || strings.HasSuffix(a, "*") {
			out = append(out, "agent/"+name+"/after")
		}
	}
	return out
}

// kill is the specification for a failpoint that does not say itself what to do.
func kill(point string) string {
	if strings.Contains(point, "=") {
		return point
	}
	return point + "=kill"
}

// wholeWith starts the site's agent anew with a failpoint of a claim, and waits until the pair is
// whole. On a stalled machine the agent may claim by itself meanwhile; then all of it is
// done again.
func (p *pair) wholeWith(site, point string) {
	p.Helper()
	for within := p.WaitContext(); ; {
		p.restart(site, kill(point))
		_, err := p.WaitWhole(within, nil)
		if !errors.Is(err, lab.ErrAgentEnded) {
			p.Must(err)
			return
		}
		p.restart(site, "")
		p.WaitForWhole()
	}
}

// killClaimer kills the claimer's agent at a step of its claim, while the other site is down.
// Started again it goes on, and the pair becomes whole.
func (p *pair) killClaimer(point string) {
	p.Helper()
	before := p.WaitForWhole().Generation
	claimer := p.LeaderSite()
	other := p.Site(lab.Other(claimer))
	p.wholeWith(claimer, point)
	p.Must(other.Kill())
	p.died(claimer)
	p.restart(claimer, "")
	p.WaitForWrite("a write by the survivor after its agent came back")
	if rec := p.record(); rec.Survivor.Name != claimer || rec.Generation <= before {
		p.Errorf("%s survives at generation %d after %d", rec.Survivor.Name, rec.Generation, before)
	}
	p.Must(other.Start())
	p.wholeAndAudited()
}

// killLoser kills the loser's agent at a step of its rejoin.
func (p *pair) killLoser(point string) {
	p.Helper()
	survivor := p.loserDown()
	loser := lab.Other(survivor)
	p.failpoints(loser, kill(point))
	p.Must(p.Site(loser).Start())
	p.died(loser)
	p.restart(loser, "")
	if rec := p.wholeAndAudited(); rec.Survivor.Name != survivor {
		p.Errorf("%s survives", rec.Survivor.Name)
	}
}

// loserDown kills the follower's site and waits until the leader goes on alone.
func (p *pair) loserDown() (survivor string) {
	p.Helper()
	p.WaitForWhole()
	survivor = p.LeaderSite()
	p.Must(p.Site(lab.Other(survivor)).Kill())
	p.WaitForWrite("a write by the survivor")
	return survivor
}

// TestClaimerKilled: the claimer's agent is killed at each step of its claim.
func TestClaimerKilled(t *testing.T) {
	long(t)
	p := start(t, "3.6")
	for _, point := range slices.Concat(
		beforeAndAfter("preflight", "stop*", "read-data", "*swap-claim*", "*append", "release*", "*sample"),
		steps("wal/append/begin wal/append/hardstate* wal/append/entries* wal/append/synced")) {
		p.step(point, func() { p.killClaimer(point) })
	}
}

// TestClaimerKilledOtherClaims: the claimer's agent dies with its etcd stopped, before
// its swap. The other site claims, and the first one rejoins as the loser.
func TestClaimerKilledOtherClaims(t *testing.T) {
	long(t)
	p := start(t, "3.7")
	for _, point := range append(beforeAndAfter("stop*", "read-data"), "agent/swap-claim/before") {
		p.step(point, func() {
			claimer := p.LeaderSite()
			other := lab.Other(claimer)
			p.wholeWith(claimer, point)
			p.Site(other).KillAgent() // it shall not be first
			p.CutLink()
			p.died(claimer)
			p.Must(p.Site(other).StartAgent())
			p.WaitForWrite("a write by the other site")
			if rec := p.record(); rec.Survivor.Name != other {
				p.Errorf("%s survives", rec.Survivor.Name)
			}
			p.HealLink()
			p.restart(claimer, "")
			p.wholeAndAudited()
		})
	}
}

// TestLoserKilled: the loser's agent is killed at each step of its rejoin.
func TestLoserKilled(t *testing.T) {
	long(t)
	p := start(t, "3.6")
	for _, point := range slices.Concat(
		beforeAndAfter("look-at-list", "*add-learner*", "stop*", "read-data", "rewrite*", "release", "compare*", "promote*"),
		steps("wal/rewrite/begin wal/rewrite/segment wal/rewrite/staged* wal/rewrite/exchanged* wal/rewrite/aside")) {
		p.step(point, func() { p.killLoser(point) })
	}
}

// TestKilledInSignalMode: the same where somebody else restarts etcd at once, as soon as
// the locks are free.
func TestKilledInSignalMode(t *testing.T) {
	long(t)
	p := start(t, "3.5", external)
	for _, point := range append(beforeAndAfter("stop*", "read-data", "append", "release"),
		steps("agent/swap-claim/after wal/append/hardstate wal/append/entries*")...) {
		p.step("claimer/"+point, func() { p.killClaimer(point) })
	}
	for _, point := range append(beforeAndAfter("stop", "rewrite*", "release"),
		steps("wal/rewrite/staged wal/rewrite/exchanged* wal/rewrite/aside")...) {
		p.step("loser/"+point, func() { p.killLoser(point) })
	}
}

// TestLoserKilledTwice: the agent dies after its learner was added and before it knows the ID,
// and again after it removed that leftover.
func TestLoserKilledTwice(t *testing.T) {
	long(t)
	p := start(t, "3.7")
	loser := p.Site(lab.Other(p.loserDown()))
	p.failpoints(loser.Name, "agent/add-learner/after=kill")
	p.Must(loser.Start())
	p.died(loser.Name)
	p.restart(loser.Name, "agent/remove-learner/after=kill")
	p.died(loser.Name)
	p.restart(loser.Name, "")
	p.wholeAndAudited()
	if n := p.did(loser.Name, "remove-learner"); n != 1 {
		t.Errorf("%d learners were removed, want the one that was left over", n)
	}
}

// TestLoserKilledInReset: the same where the loser starts over from an empty log.
func TestLoserKilledInReset(t *testing.T) {
	long(t)
	p := start(t, "3.5")
	p.panicsOK = true // etcd's answer to a damaged WAL
	for _, point := range steps("rejoin/reset/prepared* rejoin/reset/exchanged* rejoin/reset/aside wal/create/created") {
		p.step(point, func() {
			loser := lab.Other(p.loserDown())
			p.damage(loser, inData)
			p.failpoints(loser, kill(point))
			p.Must(p.Site(loser).Start())
			p.died(loser)
			p.restart(loser, "")
			p.wholeAndAudited()
		})
	}
}

// TestLeaderKilled: the leader's agent is killed where it makes the pair whole again.
func TestLeaderKilled(t *testing.T) {
	long(t)
	p := start(t, "3.7")
	for _, point := range beforeAndAfter("*write-token*", "tidy", "swap-whole*") {
		p.step(point, func() {
			survivor := p.loserDown()
			p.confirmed()
			p.restart(survivor, kill(point))
			p.Must(p.Site(lab.Other(survivor)).Start())
			p.died(survivor)
			p.restart(survivor, "")
			p.wholeAndAudited()
		})
	}
}

// TestKilledAtBirth: the first leader's agent is killed where it creates the record,
// writes the token and the note.
func TestKilledAtBirth(t *testing.T) {
	long(t)
	for i, point := range beforeAndAfter("*write-token*", "swap-create*", "swap-whole") {
		t.Run(point, func(t *testing.T) {
			t.Parallel()
			p := prepare(t, lab.Minors[i%len(lab.Minors)], neverClaims)
			for _, name := range lab.Sites {
				p.failpoints(name, kill(point))
			}
			p.Must(p.Start(p.WaitContext()))
			dead := ""
			lab.Until(p, "an agent dies at its failpoint", func() bool {
				for _, name := range lab.Sites {
					if !p.Site(name).AgentAlive() {
						dead = name
					}
				}
				return dead != ""
			})
			p.restart(dead, "")
			p.WaitForWhole()
			p.Write()
			if rec := p.wholeAndAudited(); rec.Generation != 1 || rec.Survivor.ID != 0 {
				t.Errorf("the record: %+v", rec)
			}
		})
	}
}
