package agent

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"

	"go.etcd.io/bbolt"
	"go.etcd.io/etcd/server/v3/etcdserver/api/snap"
	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"

	"twok/internal/daemon"
	etcdapi "twok/internal/etcd/api"
	etcdprocess "twok/internal/etcd/process"
	"twok/internal/pair/failover"
	"twok/internal/pair/member"
)

// writeStaleSnapshot writes a file in which Raft has one voter, and the member list two.
func writeStaleSnapshot(t *testing.T, dataDir string) {
	t.Helper()
	const voter = `{"Children":{"raftAttributes":{"Value":"{}"}}}`
	const store = `{"Root":{"Children":{"0":{"Children":{"members":{"Children":{"a":` + voter +
		`,"b":` + voter + `}}}}}}}`
	dir := filepath.Dir(member.DBPath(dataDir))
	if err := os.MkdirAll(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	term, index := uint64(2), uint64(7)
	err := snap.New(zap.NewNop(), dir).SaveSnap(&raftpb.Snapshot{Data: []byte(store),
		Metadata: &raftpb.SnapshotMetadata{Term: &term, Index: &index,
			ConfState: &raftpb.ConfState{Voters: []uint64{0xa}}}})
	if err != nil {
		t.Fatal(err)
	}
}

// snapshotAgent is the agent of a follower whose next start runs this version of etcd.
func snapshotAgent(cfg Config, version string) *Agent {
	a := &Agent{poller: &poller{}, executor: newExecutor(cfg.Default(), noHooks{})}
	a.stateFile = &stateFile{data: savedState{Site: siteInfo{Version: etcdapi.Minor(version)}}}
	a.status.Store(&Status{Role: failover.Following.String()})
	return a
}

// The watcher does not run here, as it may be half a second late for a start.
func TestAnnouncedStartRepairsSnapshot(t *testing.T) {
	for _, c := range []struct {
		mode     daemon.Mode
		version  string
		repaired bool
	}{
		{daemon.Enforce, "3.6.16", true},
		{daemon.Observe, "3.6.16", false},
		{daemon.Enforce, "3.5.21", false},
	} {
		dir := t.TempDir()
		writeStaleSnapshot(t, dir)
		a := snapshotAgent(Config{DataDir: dir, Mode: c.mode, AnnouncedStarts: true, Etcd: silentEtcd{}},
			c.version)
		ctx, cancel := context.WithCancel(t.Context())
		cancel() // no loop answers
		a.holdStart(ctx)
		got := inspectSnapshots(dir, etcdapi.Minor("3.6.16"))
		if got.Err != nil || (got.Stale == "") != c.repaired {
			t.Errorf("mode %s, etcd %s: %+v", c.mode, c.version, got)
		}
	}
}

// restartedEtcd counts its restarts. After the first look at it, it is the process next.
type restartedEtcd struct {
	etcdprocess.Etcd
	process, next etcdprocess.Process
	restarts      int
}

func (e *restartedEtcd) Process() etcdprocess.Process {
	p := e.process
	e.process = e.next
	return p
}

func (e *restartedEtcd) Restart(context.Context) error {
	e.restarts++
	return nil
}

// The file is repaired only together with the restart, because nothing shows a stale etcd after it.
func TestStaleEtcdIsRestarted(t *testing.T) {
	for name, c := range map[string]struct {
		before   func(a *Agent, etcd *restartedEtcd, end context.CancelFunc)
		restarts int
	}{
		"nothing is in the way": {func(*Agent, *restartedEtcd, context.CancelFunc) {}, 1},
		"3.7 is installed, and 3.6 runs": {func(a *Agent, _ *restartedEtcd, _ context.CancelFunc) {
			a.stateFile.data.Site.Version = etcdapi.Minor("3.7.0")
			a.poller.runningVersion.Store(etcdapi.Minor("3.6.16"))
		}, 1},
		"the agent ends": {func(_ *Agent, _ *restartedEtcd, end context.CancelFunc) { end() }, 0},
		"another etcd has started": {func(_ *Agent, etcd *restartedEtcd, _ context.CancelFunc) {
			etcd.next.PID++
		}, 0},
		"a claim has begun": {func(a *Agent, _ *restartedEtcd, _ context.CancelFunc) {
			a.status.Store(&Status{Role: failover.Stopping.String()})
		}, 0},
		"a stop is announced": {func(a *Agent, etcd *restartedEtcd, _ context.CancelFunc) {
			a.handOver.announced.announce(etcd.process, time.Now())
		}, 0},
		"a supervising agent hands over": {func(a *Agent, etcd *restartedEtcd, _ context.CancelFunc) {
			etcd.process.Mode = etcdprocess.ModeSupervise
			a.handOver.stopping.Store(true)
		}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			writeStaleSnapshot(t, dir)
			running := etcdprocess.Process{Running: true, StartID: etcdprocess.StartID{PID: 4711, Ticks: 1}}
			etcd := &restartedEtcd{process: running, next: running}
			a := snapshotAgent(Config{DataDir: dir, Mode: daemon.Enforce, Etcd: etcd}, "3.6.16")
			ctx, end := context.WithCancel(t.Context())
			defer end()
			c.before(a, etcd, end)
			if err := a.findStaleSnapshots(); err != nil || a.snapshots.found == nil {
				t.Fatalf("the stale file was not found: %v", err)
			}
			a.snapshots.found.snapshots[0].Written = time.Unix(1, 0) // before etcd's start
			if err := a.handleStaleSnapshots(ctx, a.snapshots.found); err != nil {
				t.Fatal(err)
			}
			left := inspectSnapshots(dir, etcdapi.Minor("3.6.16"))
			if etcd.restarts != c.restarts || (left.Stale == "") != (c.restarts == 1) {
				t.Errorf("%d restarts, want %d; the file: %+v", etcd.restarts, c.restarts, left)
			}
		})
	}
}

// An agent in another PID namespace finds no process, and so cannot restart a stale etcd.
func TestFileIsKeptWhileEtcdIsUnseen(t *testing.T) {
	for name, open := range map[string]func(*Config) (io.Closer, error){
		"the WAL is locked": func(cfg *Config) (io.Closer, error) {
			return wal.Create(zap.NewNop(), cfg.walDir(), nil)
		},
		"with --wal-dir only the database is": func(cfg *Config) (io.Closer, error) {
			return bbolt.Open(member.DBPath(cfg.DataDir), 0o600, &bbolt.Options{Timeout: time.Second})
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			writeStaleSnapshot(t, dir)
			a := snapshotAgent(Config{DataDir: dir, Mode: daemon.Enforce, Etcd: &restartedEtcd{}}, "3.6.16")
			etcd, err := open(a.cfg())
			if err != nil {
				t.Fatal(err)
			}
			if err := a.findStaleSnapshots(); err != nil {
				t.Fatal(err)
			}
			err = a.handleStaleSnapshots(t.Context(), a.snapshots.found)
			left := inspectSnapshots(dir, etcdapi.Minor("3.6.16"))
			if !errors.Is(err, errUnseenEtcd) || left.Stale == "" {
				t.Errorf("while etcd runs: %v; the file: %+v", err, left)
			}
			if err := etcd.Close(); err != nil {
				t.Fatal(err)
			}
			err = a.handleStaleSnapshots(t.Context(), a.snapshots.found)
			left = inspectSnapshots(dir, etcdapi.Minor("3.6.16"))
			if err != nil || left.Stale != "" {
				t.Errorf("after etcd's exit: %v; the file: %+v", err, left)
			}
			if held, err := member.Held(dir); held || err != nil {
				t.Errorf("the next etcd would wait for the database: %v, %v", held, err)
			}
		})
	}
}

// With --wal-dir the data directory has no WAL, and the file is repaired all the same.
func TestStoppedEtcdIsRepaired(t *testing.T) {
	dir := t.TempDir()
	writeStaleSnapshot(t, dir)
	a := snapshotAgent(Config{DataDir: dir, Mode: daemon.Enforce, Etcd: &restartedEtcd{}}, "3.6.16")
	if err := a.findStaleSnapshots(); err != nil {
		t.Fatal(err)
	}
	err := a.handleStaleSnapshots(t.Context(), a.snapshots.found)
	if left := inspectSnapshots(dir, etcdapi.Minor("3.6.16")); err != nil || left.Stale != "" {
		t.Errorf("without a WAL: %v; the file: %+v", err, left)
	}
	log, err := wal.Create(zap.NewNop(), a.cfg().walDir(), nil)
	if err != nil {
		t.Fatal(err)
	}
	if err := a.handleStaleSnapshots(t.Context(), a.snapshots.found); err != nil {
		t.Errorf("an etcd that starts after the repair, and is not found yet: %v", err)
	}
	if err := log.Close(); err != nil {
		t.Fatal(err)
	}
}
