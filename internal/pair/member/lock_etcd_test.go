package member

import (
	"context"
	"errors"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sys/unix"

	etcdprocess "twok/internal/etcd/process"
	"twok/testing/lab"
)

func openFiles(t *testing.T, pid int) []string {
	t.Helper()
	fds, err := os.ReadDir("/proc/" + strconv.Itoa(pid) + "/fd")
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, fd := range fds {
		if to, err := os.Readlink("/proc/" + strconv.Itoa(pid) + "/fd/" + fd.Name()); err == nil {
			names = append(names, to)
		}
	}
	return names
}

func newSignal(t *testing.T, s *lab.Node) etcdprocess.Etcd {
	t.Helper()
	e, err := etcdprocess.NewSignal(etcdprocess.Config{DataDir: s.DataDir, ScanInterval: time.Millisecond})
	if err != nil {
		t.Fatal(err)
	}
	return e
}

// A started etcd waits for the lock before it opens the WAL, through a read of its
// data by us, and goes on after the release.
func TestEtcdWaits(t *testing.T) {
	t.Parallel()
	lab.EachVersion(t, func(t *testing.T, minor string) {
		s := lab.NewNode(t, minor)
		first := s.Start()
		c := s.Serving()
		if _, err := c.Put(lab.Context(t), "k", "v"); err != nil {
			t.Fatal(err)
		}
		if _, err := TryLock(s.DataDir); !errors.Is(err, ErrHeld) {
			t.Fatalf("beside a running etcd: %v, want ErrHeld", err)
		}
		// Not SIGKILL: the first batch with the members may not be in the database yet.
		first.End(unix.SIGTERM, lab.WaitTimeout)
		l := mustTry(t, s.DataDir)
		s.Start()
		e := newSignal(t, s)
		lab.Until(t, "etcd waits", func() bool { return e.Process().Waiting })
		for range 20 {
			if db, err := readDatabase(l); err != nil || len(db.members) != 1 {
				t.Fatalf("%d members, %v", len(db.members), err)
			}
			// bbolt asks every 50 ms: it gets its chances.
			time.Sleep(20 * time.Millisecond)
			for _, name := range openFiles(t, e.Process().PID) {
				if strings.HasSuffix(name, ".wal") {
					t.Fatalf("etcd has %s open while we hold the lock", name)
				}
			}
		}
		// Its ports are open by now, but nobody answers there.
		short, cancel := context.WithTimeout(context.Background(), 300*time.Millisecond)
		defer cancel()
		if _, err := c.Get(short, "k", clientv3.WithSerializable()); err == nil {
			t.Fatal("etcd answers while we hold the lock")
		}
		if p := e.Process(); !p.Running || !p.Waiting {
			t.Fatalf("etcd does not wait any more: %+v", p)
		}
		if err := l.Release(); err != nil {
			t.Fatal(err)
		}
		s.Serving()
		r, err := c.Get(lab.Context(t), "k")
		if err != nil || len(r.Kvs) != 1 || string(r.Kvs[0].Value) != "v" {
			t.Fatalf("read %v, %v", r, err)
		}
		if p := e.Process(); p.Waiting {
			t.Fatal("etcd serves and is still said to wait")
		}
	})
}

// An online defrag replaces the file: the lock is granted beside a living etcd and
// must not be taken for one.
func TestDefragReplaces(t *testing.T) {
	t.Parallel()
	lab.EachVersion(t, func(t *testing.T, minor string) {
		s := lab.NewNode(t, minor)
		s.Start()
		c := s.Serving()
		q, err := queue(s.DataDir)
		if err != nil {
			t.Fatal(err)
		}
		defer q.Close()
		ctx := lab.Context(t)
		if _, err := c.Defragment(ctx, s.ClientURL); err != nil {
			t.Fatal(err)
		}
		if _, err := q.Wait(ctx); !errors.Is(err, ErrReplaced) {
			t.Fatalf("wait: %v, want ErrReplaced", err)
		}
		if _, err := c.Put(ctx, "k", "v"); err != nil {
			t.Fatalf("etcd was harmed: %v", err)
		}
		// Starting over gets it, with another defrag in the middle.
		e := newSignal(t, s)
		once := false
		l, err := Acquire(ctx, s.DataDir, func(ctx context.Context) error {
			if !once {
				once = true
				_, err := c.Defragment(ctx, s.ClientURL)
				return err
			}
			return e.Stop(ctx)
		})
		if err != nil {
			t.Fatal(err)
		}
		defer l.Release()
		if err := l.Verify(); err != nil {
			t.Fatal(err)
		}
		lab.Until(t, "etcd is gone", s.ClientPortClosed)
	})
}

// Somebody restarts etcd the moment it ends. The request that sleeps in the kernel gets the lock.
// (On a very slow machine the next etcd may be up before the sleeper, which then gets the lock when
// that one ends.)
func TestQueueBeatsRestart(t *testing.T) {
	t.Parallel()
	rounds := rounds(30)
	s := lab.NewNode(t, "3.7")
	s.StartLoop()
	e := newSignal(t, s)
	kills := 0
	for i := range rounds {
		var old etcdprocess.StartID
		next := func() bool {
			p := e.Process()
			return p.Running && !p.Waiting && p.Err == nil && p.StartID != old
		}
		lab.Until(t, "etcd has the lock", next)
		q, err := queue(s.DataDir)
		if err != nil {
			t.Fatal(err)
		}
		defer q.Close()
		for granted := false; !granted; kills++ {
			old = e.Process().StartID
			if err := unix.Kill(old.PID, unix.SIGKILL); err != nil {
				t.Fatal(err)
			}
			lab.Until(t, "somebody has the lock", func() bool {
				select {
				case <-q.granted:
					granted = true
				default:
				}
				return granted || next()
			})
		}
		l, err := q.Wait(lab.Context(t))
		if err != nil {
			t.Fatalf("round %d: %v", i, err)
		}
		lab.Until(t, "the next etcd waits", func() bool {
			p := e.Process()
			return p.Waiting && p.StartID != old
		})
		if err := errors.Join(l.Verify(), l.Release()); err != nil {
			t.Fatalf("round %d: %v", i, err)
		}
	}
	if lost := kills - rounds; lost > rounds/2 {
		t.Errorf("the next etcd was quicker %d times", lost)
	}
}

// Acquire ends with its context, whatever it is doing, and leaves nothing locked.
func TestAcquireEnds(t *testing.T) {
	t.Parallel()
	dir := fakeDir(t)
	held := mustTry(t, dir)
	ctx, cancel := context.WithCancel(context.Background())
	stops := 0
	_, err := Acquire(ctx, dir, func(context.Context) error {
		if stops++; stops == 3 {
			cancel()
		}
		return nil
	})
	if !errors.Is(err, context.Canceled) || stops != 3 {
		t.Fatalf("%v after %d stops, want context.Canceled after 3", err, stops)
	}
	broken := errors.New("broken")
	if _, err := Acquire(lab.Context(t), dir, func(context.Context) error { return broken }); !errors.Is(err, broken) {
		t.Fatalf("%v, want the error of stop", err)
	}
	if n := lab.FlockWaiters(t, DBPath(dir)); n != 0 {
		t.Fatalf("%d requests left in the kernel", n)
	}
	held.Release()
	mustTry(t, dir)
}
