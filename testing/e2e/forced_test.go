package e2e

import (
	"encoding/json"
	"fmt"
	"strings"
	"sync"
	"syscall"
	"testing"

	"twok/arbiter"
	"twok/testing/lab"
)

// TestForcedSurvivorDead: the survivor is lost for good before the loser came back. What both had
// is kept. What was left of the survivor turns up later and rejoins.
func TestForcedSurvivorDead(t *testing.T) {
	long(t)
	on(t, "3.5", func(t *testing.T, minor string) {
		p := forcing(t, minor)
		before := p.Audit()
		survivor, loser := p.aloneByCut()
		p.Must(p.Site(survivor).Kill())
		rec := p.record()
		out, _ := p.claim(0, loser, "--endpoints", p.Site(loser).ClientURL, "--data-dir", p.Site(loser).DataDir, "--yes", "--override-live-survivor")
		if !strings.Contains(out, "at least to index") || !strings.Contains(out, "the end of the log in") {
			t.Errorf("the command shows\n%s", out)
		}
		p.role(loser, "alone")
		p.HealLink()
		p.Must(p.Site(survivor).Start())
		now := p.WaitForWhole()
		if now.Survivor.Name != loser || now.Generation != rec.Generation+2 {
			t.Errorf("generation %d after %d, survivor %q", now.Generation, rec.Generation, now.Survivor.Name)
		}
		fs := forcedEntries(now)
		if len(fs) != 1 || fs[0].By == "" || fs[0].First != rec.Generation+1 || fs[0].Last != rec.Generation+2 || fs[0].Fork.Term < fs[0].Last<<32 {
			t.Errorf("the history's forced claims: %+v", fs)
		}
		if r := p.Audit(); r.Acked != before.Acked {
			t.Errorf("%s; before %s", r, before)
		}
		p.Write()
		p.wholeAndAudited()
	})
}

// TestForcedSurvivorAlive: the survivor lives behind a cut and goes on writing. It is refused to
// override it without more words. It stops with its next poll of the record, its directory is set
// aside bit for bit as it stopped, and what it alone had acknowledged is listed exactly. It rejoins
// after the cut.
func TestForcedSurvivorAlive(t *testing.T) {
	long(t)
	on(t, "3.6", func(t *testing.T, minor string) {
		p := forcing(t, minor)
		la, lb := p.ledger("a"), p.ledger("b")
		la.more(20)
		lb.more(20)
		survivor, loser := p.aloneByCut()
		there, here := la, lb
		if survivor == "b" {
			there, here = lb, la
		}
		there.more(20)
		// A loser whose etcd was restarted without a leader has no client port: its name comes from
		// its directory.
		both := []string{"--endpoints", p.Site("a").ClientURL, "--endpoints", p.Site("b").ClientURL, "--data-dir", p.Site(loser).DataDir}
		if _, stderr := p.claim(40, loser, append(both, "--yes")...); !strings.Contains(stderr, survivor+" (") || !strings.Contains(stderr, "answers at") {
			t.Errorf("with a survivor that answers: %s", stderr)
		}
		if g := p.record().Generation; g != 2 {
			t.Fatalf("generation %d after a refusal", g)
		}
		out, _ := p.claim(0, loser, append(both, "--yes", "--override-live-survivor", "--json")...)
		var said struct {
			CarriedOut bool   `json:"carried_out"`
			Leads      bool   `json:"leads"`
			By         string `json:"by"`
			Over       string `json:"overridden_name"`
			Objection  string `json:"overrode_objection"`
		}
		if err := json.Unmarshal([]byte(out), &said); err != nil || !said.Leads || !said.CarriedOut || said.Over != survivor || said.By == "" || !strings.Contains(said.Objection, "answers at") {
			t.Errorf("%v: %s", err, out)
		}
		here.more(20) // both write, until the survivor polls the record
		p.reason(survivor, "overridden")
		p.ended(survivor)
		there.end()
		p.oneRead(survivor, p.record().Generation-1)
		stopped := digest(t, p.memberDir(survivor))
		here.more(20)
		if pid := p.etcdPID(survivor); pid != 0 {
			t.Errorf("etcd of %s runs as %d", survivor, pid)
		}
		unchanged(t, "while it waits for the other one", p.memberDir(survivor), stopped)

		p.HealLink()
		rec := p.WaitForWhole()
		here.more(20)
		here.end()
		if rec.Survivor.Name != loser {
			t.Errorf("%q survives", rec.Survivor.Name)
		}
		aside := p.setAside(survivor, "overridden")
		unchanged(t, "the directory that was set aside", aside, stopped)
		if n := there.lostExactly(aside, here); n < 20 {
			t.Errorf("only %d acknowledged writes were lost", n)
		}
		here.complete()
		// The pair is one like any other: the next claim is by the rules.
		p.Must(p.Site(loser).Kill())
		p.role(survivor, "alone")
		p.Must(p.Site(loser).Start())
		p.WaitForWhole()
		here.complete()
		if fs := forcedEntries(p.record()); len(fs) != 1 {
			t.Errorf("forced claims in the history: %+v", fs)
		}
	})
}

// oneRead checks that the survivor's agent stopped etcd at the first read of the record that showed
// the forced claim of this generation.
func (p *pair) oneRead(site string, order uint64) {
	p.Helper()
	for _, l := range p.trace(site) {
		if l.Event != "record-read" || l.Generation < order {
			continue
		}
		if l.From != "alone" || l.To != "fenced" || len(l.Actions) != 1 || l.Actions[0] != "stop" {
			p.Errorf("its first poll of generation %d: %s -> %s, %v", l.Generation, l.From, l.To, l.Actions)
		}
		return
	}
	p.Errorf("%s never saw generation %d", site, order)
}

// TestForcedWeeksLater: the survivor is cut off from everything, the arbiter too, and goes on. It
// is overridden, and learns of it only when all the machines were off and are started again.
func TestForcedWeeksLater(t *testing.T) {
	long(t)
	on(t, "", func(t *testing.T, minor string) {
		p := forcing(t, minor)
		survivor, loser := p.aloneByCut()
		there := p.ledger(survivor)
		p.Network.Cut(survivor, lab.ArbiterSite)
		p.Network.Cut(lab.ArbiterSite, survivor)
		there.more(20)
		p.force(loser)
		here := p.ledger(loser)
		here.more(20)
		there.more(20) // it does not know
		for _, site := range lab.Sites {
			p.Must(p.Site(site).Kill())
		}
		p.Must(p.KillArbiter())
		p.HealLink()
		p.Network.Heal(survivor, lab.ArbiterSite)
		p.Network.Heal(lab.ArbiterSite, survivor)
		p.Must(p.Start(p.WaitContext()))
		rec := p.WaitForWhole()
		here.more(20)
		here.end()
		there.end()
		if rec.Survivor.Name != loser {
			t.Errorf("%q survives", rec.Survivor.Name)
		}
		if n := there.lostExactly(p.setAside(survivor, "overridden")); n < 40 {
			t.Errorf("only %d acknowledged writes were lost", n)
		}
		here.complete()
	})
}

// TestForcedSurvivorPaused: the survivor, etcd and agent, is frozen through the whole story. Thawed,
// it serves until its agent polls the record, stops and rejoins.
func TestForcedSurvivorPaused(t *testing.T) {
	long(t)
	on(t, "3.7", func(t *testing.T, minor string) {
		p := forcing(t, minor)
		survivor, loser := p.aloneByCut()
		there := p.ledger(survivor)
		there.more(20)
		agent := p.Site(survivor).AgentPID()
		p.Must(syscall.Kill(agent, syscall.SIGSTOP))
		p.Must(p.Site(survivor).SignalEtcd(syscall.SIGSTOP))
		p.force(loser, "--endpoints", p.Site(loser).ClientURL)
		here := p.ledger(loser)
		here.more(20)
		p.HealLink()
		p.Must(p.Site(survivor).SignalEtcd(syscall.SIGCONT))
		there.more(1) // it does not know yet
		p.Must(syscall.Kill(agent, syscall.SIGCONT))
		rec := p.WaitForWhole()
		here.more(20)
		here.end()
		there.end()
		if rec.Survivor.Name != loser {
			t.Errorf("%q survives", rec.Survivor.Name)
		}
		if n := there.lostExactly(p.setAside(survivor, "overridden")); n < 21 {
			t.Errorf("only %d acknowledged writes were lost", n)
		}
		here.complete()
	})
}

// TestForcedTwice: two operators claim for the two members at the same time. One of them wins, the
// other one gets an error; in the end there is one history.
func TestForcedTwice(t *testing.T) {
	long(t)
	on(t, "3.6", func(t *testing.T, minor string) {
		p := forcing(t, minor)
		p.aloneByCut()
		const rounds = 2
		for range rounds {
			before := p.record()
			type result struct {
				code     int
				out, err string
			}
			results := map[string]*result{"a": {}, "b": {}}
			ids := map[string]string{"a": fmt.Sprintf("%016x", p.walID("a")), "b": fmt.Sprintf("%016x", p.walID("b"))}
			var g sync.WaitGroup
			for site, r := range results {
				g.Go(func() {
					r.code, r.out, r.err = p.run(p.claimArgs(ids[site], "--yes", "--override-live-survivor")...)
				})
			}
			g.Wait()
			rec := p.record()
			winners := 0
			for site, r := range results {
				t.Logf("%s: status %d, generation %d, %s", site, r.code, rec.Generation, r.err)
				switch {
				case r.code == 0:
					winners++
				case r.code != 24 || !strings.Contains(r.err, "changed"):
					t.Errorf("%s: status %d, %s", site, r.code, r.err)
				}
			}
			last := rec.Survivor.Name
			if winners == 0 || results[last] == nil || results[last].code != 0 {
				t.Fatalf("%q survives; %+v %+v", last, results["a"], results["b"])
			}
			// One order was written, or the one who came later saw the first one's and overrode it.
			if n := rec.Generation - before.Generation; n < 2 || n > 4 {
				t.Errorf("generation %d after %d", rec.Generation, before.Generation)
			}
			p.role(last, "alone")
			p.health(lab.Other(last), "it does not lead", func(h lab.Health) bool { return h.Role == "fenced" || h.Role == "lost" })
		}
		p.Write()
		p.HealLink()
		p.wholeAndAudited()
	})
}

// TestForcedAndBack: forced to the loser, and then, its site burned too, back to the first
// survivor. Whatever histories there are by now, from where they part they have no term in common.
func TestForcedAndBack(t *testing.T) {
	long(t)
	on(t, "3.5", func(t *testing.T, minor string) {
		p := forcing(t, minor)
		survivor, loser := p.aloneByCut()
		there := p.ledger(survivor)
		there.more(20)
		p.force(loser)
		here := p.ledger(loser)
		here.more(20)
		p.role(survivor, "fenced")
		there.end()
		p.Must(p.Site(loser).Kill())
		here.end()
		first := p.record()
		p.force(survivor, "--data-dir", p.Site(survivor).DataDir)
		x, y := p.checkDiverged(p.memberDir(survivor, "wal"), p.memberDir(loser, "wal"))
		for term := range y {
			if term < first.Generation<<32 {
				t.Errorf("the forced history at generation %d has the terms %v", first.Generation, y)
			}
		}
		t.Logf("terms %v and %v", x, y)
		back := p.ledger(survivor)
		back.more(20)
		p.HealLink()
		p.Must(p.Site(loser).Start())
		rec := p.WaitForWhole()
		back.end()
		if fs := forcedEntries(rec); rec.Survivor.Name != survivor || len(fs) != 2 {
			t.Errorf("%q survives, forced claims %+v", rec.Survivor.Name, fs)
		}
		aside := p.setAside(loser, "overridden")
		if n := here.lostExactly(aside); n < 20 {
			t.Errorf("only %d acknowledged writes were lost", n)
		}
		there.complete()                                            // given up once, and back
		p.checkDiverged(p.memberDir(survivor, "wal"), aside+"/wal") // what it is by now, too
	})
}

// TestForcedRemoved: the survivor of a removal by hand burns; the removed member becomes a new one.
// After that the pair is one like any other.
func TestForcedRemoved(t *testing.T) {
	long(t)
	on(t, "3.7", func(t *testing.T, minor string) {
		p := forcing(t, minor)
		survivor, loser := p.removedByHand()
		id := p.walID(loser)
		p.Must(p.Site(survivor).Kill())
		p.claim(0, arbiter.FormatID(id), "--yes", "--override-live-survivor")
		p.role(loser, "alone")
		if now := p.walID(loser); now == id {
			t.Errorf("it leads under the ID %x, which was removed", now)
		}
		// Started again it leads its own history until its agent polls the record: nobody writes there.
		p.Write(loser)
		p.Must(p.Site(survivor).Start())
		p.wholeAndAudited()
		p.Write()
		for range 2 { // each of them survives once
			p.failover(lab.CutKillLeader)
		}
	})
}

// TestForcedByHand: the order is carried out by hand, without an agent, on a member that was
// removed.
func TestForcedByHand(t *testing.T) {
	long(t)
	on(t, "", func(t *testing.T, minor string) {
		p := forcing(t, minor, external)
		survivor, loser := p.removedByHand()
		self := p.Site(loser)
		p.Must(p.Site(survivor).Kill())
		self.StopAgent()
		self.PauseRestarter()
		p.Must(self.StopEtcd())
		id := p.walID(loser)
		survive := func(want int, more ...string) (stdout, stderr string) {
			t.Helper()
			code, stdout, stderr := p.run(append(append([]string{"wal", "survive", "--arbiter", p.Arbiter}, more...), self.DataDir)...)
			if code != want {
				t.Fatalf("survive %q: status %d, want %d; %s%s", more, code, want, stdout, stderr)
			}
			return stdout, stderr
		}
		if _, stderr := survive(32); !strings.Contains(stderr, "named-other") {
			t.Errorf("without an order: %s", stderr)
		}
		p.claim(0, loser, "--data-dir", self.DataDir, "--yes", "--override-live-survivor", "--wait", "0")
		before := digest(t, p.memberDir(loser))
		out, _ := survive(0, "--dry-run", "--json")
		if !strings.Contains(out, `"join"`) || strings.Contains(out, `"applied": true`) {
			t.Errorf("a dry run says %s", out)
		}
		unchanged(t, "a dry run", p.memberDir(loser), before)
		order := p.record()
		shrink := p.outgrowDisk(loser)
		for _, args := range [][]string{{"--dry-run"}, nil} {
			if _, stderr := survive(32, args...); !strings.Contains(stderr, "copies the database") {
				t.Errorf("without room for the database: %s", stderr)
			}
		}
		if now := p.record().Generation; now != order.Generation {
			t.Errorf("a refusal made generation %d of %d", now, order.Generation)
		}
		shrink()
		survive(0)
		if now := p.walID(loser); now == id || p.record().Survivor.ID != now {
			t.Errorf("the WAL is of %x, was of %x; the record names %+v", now, id, p.record().Survivor)
		}
		p.Must(self.Start())
		p.role(loser, "alone")
		p.bumped(loser)
		p.Must(p.Site(survivor).Start())
		if rec := p.WaitForWhole(); rec.Survivor.Name != loser {
			t.Errorf("%q survives", rec.Survivor.Name)
		}
		p.Write()
		p.wholeAndAudited()
	})
}

// removedByHand removes the follower of a whole pair through etcd.
func (p *pair) removedByHand() (survivor, loser string) {
	p.Helper()
	survivor = p.LeaderSite()
	loser = lab.Other(survivor)
	p.removeMember(survivor, p.walID(loser))
	p.reason(loser, "removed-by-hand")
	return survivor, loser
}
