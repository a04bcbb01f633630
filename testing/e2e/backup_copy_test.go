package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"twok/arbiter"
	"twok/internal/pair/backup"
	"twok/testing/lab"
)

// aloneWithWrites lets one member take over, and has its writes copied. They still go on.
func (p *backedUp) aloneWithWrites() (survivor, loser string, writes *ledger) {
	p.Helper()
	survivor, loser = p.aloneByCut()
	writes = p.ledger(survivor)
	for range 2 { // so that there are several segments
		writes.more(20)
		p.copied(survivor)
	}
	return survivor, loser, writes
}

// The survivor is destroyed under load. The forced member has all that was copied, and
// twok lost-writes lists exactly the rest.
func TestCopyRecoversTheSurvivorsWrites(t *testing.T) {
	t.Parallel()
	on(t, "3.7", func(t *testing.T, minor string) {
		p := startBackedUp(t, minor)
		survivor, loser, writes := p.aloneWithWrites()
		lease, err := p.Client(survivor).Grant(p.WaitContext(), 600)
		p.Must(err)
		_, err = p.Client(survivor).Put(p.WaitContext(), "/leased", "v", clientv3.WithLease(lease.ID))
		p.Must(err)
		copied := writes.w.Acked()
		p.copied(survivor)
		p.Must(p.Site(survivor).Kill())
		writes.end()

		if out := p.forceWithCopy(0, loser); !strings.Contains(out, "it is applied first") {
			t.Errorf("the command shows\n%s", out)
		}
		lost := writes.survives(loser)
		if kept := writes.w.Acked() - int64(lost); kept < copied {
			t.Errorf("%d writes are kept, and %d were copied", kept, copied)
		}
		left, err := p.Client(loser).TimeToLive(p.WaitContext(), lease.ID, clientv3.WithAttachedKeys())
		if err != nil || left.TTL <= 0 || len(left.Keys) != 1 {
			t.Errorf("the lease: %+v, %v", left, err)
		}

		p.HealLink()
		p.Must(p.Site(survivor).Start())
		p.WaitForWhole()
		aside := p.setAside(survivor, "overridden")
		if listed := writes.lostExactly(aside); listed != lost {
			t.Errorf("%d writes are listed, and %d are lost", listed, lost)
		}
		code, script, errs := p.run("lost-writes", "--data-dir", aside, "--arbiter", p.Arbiter, "--script")
		for line := range strings.Lines(script) {
			if strings.Contains(line, writes.prefix) && !strings.HasPrefix(line, "#") {
				t.Fatalf("without --endpoints the script would write a key that may be recovered: %s", line)
			}
		}
		if code != 0 || !strings.Contains(script, "pass --endpoints") {
			t.Errorf("status %d: %s%s", code, script, errs)
		}
		p.Write()
		p.wholeAndAudited()
	})
}

// After a long time alone the log begins at a snapshot. The forced member then makes a copy of its
// own, and a new machine gets the key from it.
func TestCopyFromASnapshot(t *testing.T) {
	long(t)
	on(t, "3.5", func(t *testing.T, minor string) {
		p := startBackedUp(t, minor, func(c *lab.Config) { c.AgentFlags = []string{"--backup-keep", "1"} })
		survivor, loser, writes := p.aloneWithWrites()
		first := p.items(backup.Log)[0]
		p.backup(0, survivor, "now")
		if _, err := os.Stat(p.path(first)); err == nil {
			t.Error("the log before the only snapshot is kept")
		}
		writes.more(50)
		writes.end()
		p.copied(survivor)
		p.destroy(survivor)
		p.forceWithCopy(0, loser)
		if lost := writes.survives(loser); lost != 0 {
			t.Errorf("%d writes are lost", lost)
		}

		more := p.ledger(loser)
		more.more(20)
		more.end()
		p.copied(loser) // the bump is not in the log, so this needs a snapshot first
		lab.Until(p, "only the forced member's snapshot is left", func() bool {
			got := p.items(backup.Snapshots)
			return len(got) == 1 && got[0].Generation == p.record().Generation
		})
		p.HealLink()
		p.Must(p.Site(survivor).Start())
		p.WaitForWhole()
		writes.complete()
		more.complete()
		lab.Until(p, "the new machine has the key", func() bool {
			return strings.Contains(p.backup(0, survivor, "list"), " ok\n")
		})
	})
}

// A copy that cannot be used orders nothing, and says what to do.
func TestCopyThatCannotBeUsed(t *testing.T) {
	long(t)
	on(t, "3.6", func(t *testing.T, minor string) {
		p := startBackedUp(t, minor)
		survivor, loser, writes := p.aloneWithWrites()
		early := writes.w.Acked()
		for range 2 {
			p.copied(survivor)
			writes.more(20)
		}
		writes.end()
		p.copied(survivor)
		p.destroy(survivor)
		generation := p.record().Generation
		refused := func(what string, want ...string) {
			t.Helper()
			out := strings.Join(strings.Fields(p.forceWithCopy(44, loser)), " ")
			for _, text := range append(want, "--without-copy") {
				if !strings.Contains(out, text) {
					t.Errorf("%s: no %q in: %s", what, text, out)
				}
			}
			if now := p.record().Generation; now != generation {
				t.Fatalf("%s: generation %d after %d", what, now, generation)
			}
		}

		p.Must(os.Rename(p.store, p.store+".away"))
		refused("an absent store", p.store)
		p.Must(os.Mkdir(p.store, 0o700))
		refused("an empty mount point", "no backup of this pair")
		p.Must(os.Remove(p.store))
		p.Must(os.Rename(p.store+".away", p.store))

		keyFile, saved := filepath.Join(p.Site(loser).DataDir, backup.KeyFile), filepath.Join(t.TempDir(), "key")
		p.Must(os.Rename(keyFile, saved))
		other, err := backup.NewKey()
		p.Must(err)
		_, err = backup.StoreKeys(p.Site(loser).DataDir, other)
		p.Must(err)
		refused("a wrong key", "backup key --set")
		if out := p.backup(1, loser, "key", "--set", saved, "--endpoints", p.Site(loser).ClientURL); !strings.Contains(out, "a forced claim needs no more") {
			t.Errorf("--set without a leader: %s", out)
		}

		segments := p.items(backup.Log)
		last, before := segments[len(segments)-1], segments[len(segments)-2]
		p.Must(os.Rename(p.path(before), p.store+"/gone"))
		refused("a missing segment", "missing", last.Label())
		p.Must(os.Rename(p.store+"/gone", p.path(before)))
		content, err := os.ReadFile(p.path(last))
		p.Must(err)
		content[len(content)-20] ^= 1
		p.Must(os.WriteFile(p.path(last), content, 0o600))
		refused("a changed bit", "damaged", last.Label())
		p.Must(os.Truncate(p.path(last), last.Size/2))
		refused("a truncated segment", "damaged", last.Label())

		p.backup(0, loser, "delete", "--yes", last.Label())
		p.forceWithCopy(0, loser)
		if kept := writes.w.Acked() - int64(writes.survives(loser)); kept < early {
			t.Errorf("%d writes are kept, and the whole segments have at least %d", kept, early)
		}
	})
}

// An order from another machine cannot see the copy. The agent then does not go without it, until
// an order says so.
func TestCopyIsGivenUpOnlyByOrder(t *testing.T) {
	long(t)
	on(t, "3.7", func(t *testing.T, minor string) {
		p := startBackedUp(t, minor)
		survivor, loser, writes := p.aloneWithWrites()
		writes.end()
		p.destroy(survivor)
		p.Must(os.Truncate(p.path(p.items(backup.Log)[0]), 10))
		p.claim(0, arbiter.FormatID(p.walID(loser)), "--yes", "--override-live-survivor", "--wait", "0")
		p.health(loser, "says why it does not lead", func(h lab.Health) bool {
			return strings.Contains(h.Remedy, "--without-copy")
		})
		p.forceWithCopy(0, loser, "--without-copy")
		if lost := writes.survives(loser); int64(lost) != writes.w.Acked() {
			t.Errorf("%d of %d writes are lost", lost, writes.w.Acked())
		}
	})
}

// The command does not report success for a copy that the member's agent has not applied.
func TestCopyThatTheAgentDoesNotSee(t *testing.T) {
	long(t)
	on(t, "3.7", func(t *testing.T, minor string) {
		p := startBackedUp(t, minor, external)
		survivor, loser, writes := p.aloneWithWrites()
		writes.end()
		p.destroy(survivor)
		p.Site(loser).StopAgent()
		p.Site(loser).AgentFlags("--backup", "")
		p.Must(p.Site(loser).StartAgent())
		if out := p.forceWithCopy(45, loser); !strings.Contains(out, "has not applied the copy") {
			t.Errorf("the command shows\n%s", out)
		}
	})
}

// A survivor notices that its copy has lost a part, and gives it a new base.
func TestCopyGetsOverALostSegment(t *testing.T) {
	long(t)
	on(t, "3.6", func(t *testing.T, minor string) {
		p := startBackedUp(t, minor, withAgentFlags("--backup-interval", "10m"), external)
		survivor, loser, writes := p.aloneWithWrites()
		p.backup(0, survivor, "now")
		for range 3 {
			writes.more(20)
			p.copied(survivor)
		}
		writes.end()
		p.copied(survivor)
		segments, snapshots := p.items(backup.Log), len(p.items(backup.Snapshots))
		p.Must(os.Remove(p.path(segments[len(segments)-2])))
		p.Site(survivor).StopAgent() // a new agent lists the store at once
		p.Must(p.Site(survivor).StartAgent())
		lab.Until(p, "there is a new snapshot", func() bool { return len(p.items(backup.Snapshots)) > snapshots })
		p.destroy(survivor)
		p.forceWithCopy(0, loser)
		if lost := writes.survives(loser); lost != 0 {
			t.Errorf("%d writes are lost", lost)
		}
	})
}
