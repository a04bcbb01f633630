package agent

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.etcd.io/bbolt"
	"go.uber.org/zap"

	etcdprocess "twok/internal/etcd/process"
	"twok/internal/pair/failover"
	"twok/internal/pair/member"
	"twok/internal/pair/statefile"
	"twok/walsurgery"
)

// sectionAgent is an agent in a critical section on a copy of a stored WAL, beside an empty
// database; nothing runs there.
func sectionAgent(t *testing.T) *Agent {
	t.Helper()
	data := t.TempDir()
	cfg := Config{DataDir: data, Logger: zap.NewNop()}.Default()
	if err := os.CopyFS(cfg.walDir(), os.DirFS(filepath.Join("..", "..", "..", "walsurgery", "testdata", "wal-3.6"))); err != nil {
		t.Fatal(err)
	}
	if err := member.Touch(data); err != nil {
		t.Fatal(err)
	}
	etcd, err := etcdprocess.NewSignal(etcdprocess.Config{DataDir: data})
	if err != nil {
		t.Fatal(err)
	}
	cfg.Etcd = &readOnlyEtcd{Etcd: etcd}
	mem, _, err := statefile.Load(data)
	if err != nil {
		t.Fatal(err)
	}
	a := &Agent{executor: executor{config: inForce(cfg), log: cfg.Logger, stateFile: mem, hooks: noHooks{}}}
	a.postmortem.DataDir, a.postmortem.Logger = cfg.DataDir, cfg.Logger
	if err := a.stop(t.Context()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := a.unlock(); err != nil {
			t.Error(err)
		}
	})
	return a
}

// reads reads the data, expects that there is room, and returns them. The WAL is locked then.
func reads(t *testing.T, a *Agent) failover.Data {
	t.Helper()
	e := failover.Event{}
	if err := a.readData(t.Context(), failover.Action{}, &e); err != nil || e.Outcome != failover.Done || e.Why != failover.None {
		t.Fatalf("%v, %s: %v", e.Outcome, e.Why, err)
	}
	if locked, err := walsurgery.Locked(a.cfg().walDir()); err != nil || !locked {
		t.Fatalf("the WAL is locked: %v, %v", locked, err)
	}
	return e.Data
}

// A fenced member keeps its locks for as long as it takes. Room that was made meanwhile counts when
// it is to claim, or to rejoin.
func TestHeldSectionSeesRoom(t *testing.T) {
	a := sectionAgent(t)
	if err := a.section.log.Close(); err != nil {
		t.Fatal(err)
	}
	a.section.spaceErr = walsurgery.ErrNoSpace // as stop leaves it on a full disk
	if a.section.log, a.section.walErr = walsurgery.Inspect(a.log, a.cfg().walDir()); a.section.walErr != nil {
		t.Fatal(a.section.walErr)
	}
	if err := a.stop(t.Context()); err != nil {
		t.Fatal(err)
	}
	reads(t, a)
}

// An append that failed uses up the log. The next one, in the same critical section, is made when
// its cause is gone.
func TestAppendAgainInHeldSection(t *testing.T) {
	a := sectionAgent(t)
	// A forced append applies the log to a copy of the database, so there has to be one.
	empty := filepath.Join(t.TempDir(), "db")
	db, err := bbolt.Open(empty, 0o600, nil)
	if err != nil {
		t.Fatal(err)
	}
	pages, err := os.ReadFile(empty)
	if err == nil {
		err = os.WriteFile(member.DBPath(a.cfg().DataDir), pages, 0o600)
	}
	if err := errors.Join(err, db.Close()); err != nil {
		t.Fatal(err)
	}
	d := reads(t, a)
	mine := filepath.Join(a.cfg().walDir()+".append-500000000", "mine")
	if err := os.MkdirAll(filepath.Dir(mine), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(mine, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	act := failover.Action{Kind: failover.Append, Term: 6 << 32, Forced: true}
	if err := a.append(t.Context(), act); err == nil || !strings.Contains(err.Error(), "move it away") {
		t.Fatalf("beside a foreign file: %v", err)
	}
	if err := os.Remove(mine); err != nil {
		t.Fatal(err)
	}
	if got := reads(t, a); got != d {
		t.Fatalf("\n got %+v\nwant %+v", got, d)
	}
	if err := a.append(t.Context(), act); err != nil {
		t.Fatal(err)
	}
	got := reads(t, a) // the append's one entry, and the one after its snapshot
	if got.Term != act.Term || got.Snap != d.Last.Index+1 || got.Last.Index != d.Last.Index+2 {
		t.Fatalf("appended to %+v: %+v", d, got)
	}
}
