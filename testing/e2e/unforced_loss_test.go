package e2e

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"twok/testing/lab"
)

// A young pair is upgraded to etcd 3.6, and a reboots once without its agent. b's takeover then
// makes a's etcd exit and start again. a must not lead alone after that (P33).
func TestRebootWithoutAgentAfterUpgrade(t *testing.T) {
	long(t)
	p := upgraded(t)
	p.WaitForWhole()
	if !p.logContains("a", "so that etcd takes a snapshot") {
		t.Error("the log was never exposed, so this shows nothing")
	}
	a := p.Site("a")
	p.Must(a.Kill())
	p.role("b", "alone")
	p.Must(a.StartEtcd())
	p.awaitStarts("a", 3) // each learns that it was removed, and exits
	p.CutLink()
	p.consistently("a takes no write", 5*time.Second, func(context.Context) error {
		if p.put("a", "alone", "yes") == nil {
			return errors.New("a has acknowledged one")
		}
		return nil
	})
	p.HealLink()
	p.Must(a.StartAgent())
	p.WaitForWhole()
}

// While a's log is exposed, the pair is not called protected, and b does not take over.
func TestExposedLogIsNotProtected(t *testing.T) {
	long(t)
	p := upgradedAfterDrain(t)
	p.reason("b", "vote-unsure")
	p.statusSays("a", 1, "operations.md#rafts-voters")
	p.restartEtcd("a") // the remedy
	p.WaitForWhole()
}

// However a member has come to acknowledge writes alone, its rejoin reports and keeps them (P36).
// Here it leads with outdated voters, and its member list has shown a pair all the time.
func TestWritesWithOutdatedVotersAreReported(t *testing.T) {
	long(t)
	for _, removal := range []string{"takeover", "drain"} {
		t.Run(removal, func(t *testing.T) {
			t.Parallel()
			p := upgradedAfterDrain(t)
			a, b := p.Site("a"), p.Site("b")
			p.panicsOK = true
			id := p.ID("a")
			p.restartEtcd("b") // so that its log is not exposed when it has been alone
			a.KillAgent()
			if removal == "drain" { // the start after its removal writes the snapshot
				p.maintain(0, "drain", "--endpoints", b.ClientURL, "a")
				p.awaitStarts("a", 3)
				p.Must(a.Kill())
			} else {
				p.restartEtcd("a")
				p.Must(a.Kill())
				p.vouchFor(id)
				b.StopAgent()
				b.AgentFlags("--claim-after", "3s")
				p.Must(b.StartAgent())
			}
			p.role("b", "alone")
			p.CutLink()
			p.Must(a.StartEtcd())
			lost, kept := p.ledger("a"), p.ledger("b")
			lost.more(20)
			kept.more(20)
			lost.end()
			p.Must(a.StartAgent())
			p.HealLink()
			if removal == "drain" {
				p.maintain(0, "undrain")
			}
			p.WaitForWhole()
			kept.end()
			aside := p.reportedLoss("a")
			if strings.Contains(aside, "drained") {
				t.Errorf("the manual says to delete %s", aside)
			}
			if n := lost.lostExactly(aside); n < 20 {
				t.Errorf("%d writes are listed", n)
			}
			kept.complete()
		})
	}
}

// A plain restore on one member makes a cluster of its own at that member's address. The agent
// keeps it stopped until the data are moved away, and takes nothing from its member list (P23).
func TestSnapshotRestoredOnOneMember(t *testing.T) {
	long(t)
	for _, c := range []struct {
		minor string
		mode  lab.Mode
		then  string
	}{{"3.5", lab.External, "clients write first"}, {"3.6", lab.External, "nothing"},
		{"3.7", lab.Supervise, "nothing"}} {
		t.Run(c.minor+"/"+c.then, func(t *testing.T) {
			t.Parallel()
			p := forcing(t, c.minor, func(cfg *lab.Config) { cfg.Mode = c.mode })
			a := p.Site("a")
			for i := range 1100 { // more revisions than a new cluster has
				_, err := p.Client("a").Put(p.WaitContext(), "/old", fmt.Sprint(i))
				p.Must(err)
			}
			snapshot := p.snapshot("a")
			p.Must(a.Kill())
			p.role("b", "alone")
			p.Must(os.RemoveAll(a.DataDir))
			etcdutl, err := lab.Etcdutl(p.WaitContext(), c.minor, io.Discard)
			p.Must(err)
			restore := exec.CommandContext(p.WaitContext(), etcdutl, "snapshot", "restore", snapshot, "--data-dir", a.DataDir)
			if out, err := restore.CombinedOutput(); err != nil {
				t.Fatalf("%v: %s", err, out)
			}
			p.CutLink()
			wrote := c.then == "clients write first"
			if wrote {
				p.Must(a.StartEtcd())
				lab.Eventually(p, "a write", func(context.Context) error { return p.put("a", "/restored", "x") })
				p.Must(p.put("a", "/old", "x"))
				p.Must(p.put("a", "/both", "x"))
				p.Must(a.StartAgent())
			} else {
				p.Must(a.Start())
			}
			p.reason("a", "founded-anew")
			lab.Until(p, "the stop", func() bool { return p.put("a", "/twok/probe", "x") != nil })
			p.HealLink()
			p.staysAlone("b")
			p.statusSays("a", 1, "restored on this member only")
			p.Must(a.Kill())
			aside := filepath.Join(a.DataDir, "member.founded-anew")
			p.Must(os.Rename(filepath.Join(a.DataDir, "member"), aside))
			p.Must(a.Start())
			p.WaitForWhole()
			if wrote {
				p.Must(p.put("b", "/both", "y"))
				code, out, errs := p.run("lost-writes", "--settings-file", p.installed("a"),
					"--data-dir", aside, "--endpoints", a.ClientURL)
				for key, now := range map[string]string{"/restored": "lost", "/old": "lost", "/both": "superseded"} {
					if code != 0 || !regexp.MustCompile(`"`+key+`".* `+now).MatchString(out) {
						t.Errorf("%s is not %s; exit %d: %s%s", key, now, code, out[max(0, len(out)-3000):], errs)
					}
				}
			}
		})
	}
}

// awaitStarts waits until so many processes of a site's etcd were seen.
func (p *pair) awaitStarts(site string, n int) {
	p.Helper()
	seen := map[int]bool{}
	lab.Until(p, "the starts of etcd", func() bool {
		if pid, err := p.Site(site).EtcdPID(); err == nil && pid != 0 {
			seen[pid] = true
		}
		return len(seen) >= n
	})
}

// reportedLoss waits until twok status names a directory with lost writes, and returns it.
func (p *pair) reportedLoss(site string) string {
	p.Helper()
	dirs, err := filepath.Glob(filepath.Join(p.Site(site).DataDir, "member.set-aside-*"))
	if err != nil || len(dirs) != 1 {
		p.Fatalf("set aside: %q, %v", dirs, err)
	}
	p.statusSays(site, 1, "MAY BE LOST", dirs[0])
	return dirs[0]
}

// snapshot saves a snapshot of a site's etcd, and returns its path.
func (p *pair) snapshot(site string) string {
	p.Helper()
	path := filepath.Join(p.TempDir(), "snapshot.db")
	r, err := p.Client(site).Snapshot(p.WaitContext())
	p.Must(err)
	f, err := os.Create(path)
	p.Must(err)
	_, err = io.Copy(f, r)
	p.Must(errors.Join(err, r.Close(), f.Close()))
	return path
}

// etcd 3.6 is installed just before a planned stop, at a member that was alone under 3.5. It hands
// over only when its log is no longer exposed (P24, P33).
func TestHandOverAwaitsTheSnapshot(t *testing.T) {
	long(t)
	p := prepare(t, "3.6", func(c *lab.Config) { c.EtcdFlags = []string{"--snapshot-count", "5000"} })
	program := p.switchable("a", "3.5")
	p.switchable("b", "3.5")
	p.Site("a").AgentFlags("--on-stop", "hand-over")
	p.Must(p.Start(p.WaitContext()))
	p.WaitForWhole()
	p.drain("b")
	p.maintain(0, "undrain")
	p.WaitForWhole()
	program.point(lab.Binary(t, "3.6"))
	p.Site("a").StopAgent()
	for _, line := range []string{"so that etcd takes a snapshot", "handed over"} {
		if !p.logContains("a", line) {
			t.Errorf("the log lacks %q", line)
		}
	}
}

// onceAlone is a young pair on 3.5, whose member a has led alone, and a's binary.
func onceAlone(t *testing.T, snapshotCount string, opts ...func(*lab.Config)) (*pair, switchable) {
	count := func(c *lab.Config) { c.EtcdFlags = []string{"--snapshot-count", snapshotCount} }
	p := prepare(t, "3.5", append(opts, count)...)
	program := p.switchable("a", "3.5")
	program.install(program.real)
	p.Must(p.Start(p.WaitContext()))
	p.WaitForWhole()
	p.drain("b")
	p.maintain(0, "undrain")
	p.WaitForWhole()
	return p, program
}

// A package replaces the binary long before the restart, which may then come without the agent.
func TestInstalledEtcdExposesTheLog(t *testing.T) {
	long(t)
	for name, mode := range bothModes {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p, program := onceAlone(t, "5000", mode)
			program.install(lab.Binary(t, "3.6"))
			lab.Until(p, "a snapshot", func() bool {
				files, err := filepath.Glob(filepath.Join(p.Site("a").DataDir, "member/snap/*.snap"))
				return err == nil && len(files) > 0
			})
			p.WaitForWhole()
			st, err := p.Client("a").Status(p.WaitContext(), p.Site("a").ClientURL)
			p.Must(err)
			if !strings.HasPrefix(st.Version, "3.5.") {
				t.Errorf("etcd was restarted as %s", st.Version)
			}
		})
	}
}

// The member that stays may be the one whose log is exposed.
func TestHandOverAwaitsTheOtherSnapshot(t *testing.T) {
	long(t)
	p, program := onceAlone(t, "10000", handsOver)
	program.install(lab.Binary(t, "3.6"))
	p.reason("a", "snapshot-due")
	p.Site("b").StopAgent()
	if !p.logContains("b", "handed over") {
		t.Errorf("b says %q", p.logLines(p.Site("b").AgentLog, "without a hand-over"))
	}
}

// The member from which a pair has grown founds a cluster with the pair's own ID on an empty disk.
// Its writes there are certainly lost, so the script restores them.
func TestWritesOfAFoundedClusterWithThePairsID(t *testing.T) {
	long(t)
	p := grown(t, "3.6", lab.External)
	a := p.Site("a")
	p.Writer.Stop()
	p.Must(a.Kill())
	p.role("b", "alone")
	p.Must(os.RemoveAll(a.DataDir))
	p.CutLink()
	p.Must(a.StartEtcd())
	lab.Eventually(p, "a write", func(context.Context) error { return p.put("a", "/founded", "x") })
	p.Must(a.StartAgent())
	p.role("a", "fenced")
	p.HealLink()
	p.WaitForWhole()
	code, out, errs := p.run("lost-writes", "--settings-file", p.installed("a"),
		"--data-dir", p.reportedLoss("a"))
	if code != 0 || !strings.Contains(out, "/founded") || strings.Contains(out, "perhaps before") {
		t.Errorf("exit %d: %s%s", code, out, errs)
	}
}
