package agent

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"go.uber.org/zap"

	etcdprocess "twok/internal/etcd/process"
	"twok/testing/lab"
)

// briefEtcd lives for a fifth of each second, and never when a whole one is full.
type briefEtcd struct {
	silentEtcd
	began time.Time
}

func (e briefEtcd) Flags(context.Context) (etcdprocess.Flags, error) {
	if at := time.Since(e.began) % time.Second; at < 600*time.Millisecond || at > 800*time.Millisecond {
		return etcdprocess.Flags{}, etcdprocess.ErrNotRunning
	}
	return etcdprocess.Flags{Name: "b", PeerURLs: []string{"http://b:2380"}, PreVote: true,
		Cluster: map[string][]string{"a": {"http://a:2380"}, "b": {"http://b:2380"}}}, nil
}

// On a replaced disk in signal mode an etcd that lives for a moment only, again and again, still shows who this member and
// the other one are.
func TestFlagsOfABriefEtcd(t *testing.T) { learnsFromFlags(t, 0) }

// Such an etcd may have written its ID, and ended before it stored any member.
func TestIDWithoutMembers(t *testing.T) { learnsFromFlags(t, 7) }

func learnsFromFlags(t *testing.T, id uint64) {
	dir := t.TempDir()
	mem, _, err := loadStateFile(dir)
	if err != nil {
		t.Fatal(err)
	}
	cfg := Config{DataDir: dir, ClientURL: "http://127.0.0.1:1", PeerURL: "http://127.0.0.1:1", Etcd: briefEtcd{began: time.Now()}}.Default()
	w, err := newPoller(cfg.Default(), mem)
	if err != nil {
		t.Fatal(err)
	}
	w.obs.Member = id
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	done := make(chan struct{})
	go func() { defer close(done); w.run(ctx) }()
	lab.Until(t, "it learns who it is", func() bool { return len(mem.site().PeerURLs) > 0 })
	cancel()
	<-done
	if s := mem.site(); s.Name != "b" || !slices.Equal(s.PeerURLs, []string{"http://b:2380"}) || len(s.Other) != 1 || s.Other[0].Name != "a" {
		t.Errorf("learned %+v", s)
	}
}

// What lies on a directory that was mounted over the agent's since its start is not started: the agent's lock and state file are another
// directory's. The agent's own, put back, is.
func TestDataMountedOver(t *testing.T) {
	data := t.TempDir()
	a := &Agent{executor: executor{config: inForce(Config{DataDir: data, Logger: zap.NewNop()}), log: zap.NewNop(), hooks: noHooks{}}, poller: &poller{}}
	var err error
	if a.dir, err = os.Stat(data); err != nil {
		t.Fatal(err)
	}
	may := func(when string, want bool) {
		t.Helper()
		if got := a.mayStart(); got != want || a.poller.dirEmpty.Load() == want {
			t.Errorf("%s: may start %t, blank %t; want %t", when, got, a.poller.dirEmpty.Load(), want)
		}
	}
	wal := os.DirFS(filepath.Join("..", "..", "..", "walsurgery", "testdata", "wal-3.6"))
	may("empty", false)
	if err := os.Rename(data, data+".below"); err != nil {
		t.Fatal(err)
	}
	if err := os.CopyFS(filepath.Join(data, "member", "wal"), wal); err != nil {
		t.Fatal(err)
	}
	may("another directory", false)
	if err := errors.Join(os.Rename(data, data+".other"), os.Rename(data+".below", data)); err != nil {
		t.Fatal(err)
	}
	may("its own, empty", false)
	if err := os.CopyFS(a.cfg().walDir(), wal); err != nil {
		t.Fatal(err)
	}
	may("its own, with data", true)
	if err := os.RemoveAll(filepath.Join(data, "member")); err != nil {
		t.Fatal(err)
	}
	may("emptied again", false)
	a.allowStart(false)
	may("released by a critical section", false)
	a.allowStart(true)
	if a.poller.dirEmpty.Load() || !a.mayStart() {
		t.Error("the core knows that there is no record: it may begin")
	}
}
