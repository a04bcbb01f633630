package process

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"twok/testing/lab"
)

type lockedBuffer struct {
	mu sync.Mutex
	b  strings.Builder
}

func (l *lockedBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

func (l *lockedBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.String()
}

// Found by inode on every version: in an empty directory, running, after a defrag replaced
// the file, waiting for the lock, gone.
func TestSignalFinds(t *testing.T) {
	lab.EachVersion(t, func(t *testing.T, v string) {
		s := lab.NewNode(t, v)
		e := newSignalled(t, s)
		ctx := lab.Context(t)
		if p := e.Process(); p.Running || p.Err != nil || p.Mode != ModeSignal {
			t.Fatalf("empty directory: %+v", p)
		}
		if err := e.Stop(ctx); err != nil {
			t.Fatalf("nothing to stop: %v", err)
		}
		if _, err := e.Version(ctx); !errors.Is(err, ErrNotRunning) {
			t.Fatalf("version: %v, want ErrNotRunning", err)
		}
		if _, err := e.Flags(ctx); !errors.Is(err, ErrNotRunning) {
			t.Fatalf("flags: %v, want ErrNotRunning", err)
		}

		cmd := s.Start()
		c := s.Serving()
		p := e.Process()
		if !p.Running || p.PID != cmd.PID() || p.Starts != 1 || p.Waiting || p.Others != 0 {
			t.Fatalf("%+v, want process %d", p, cmd.PID())
		}
		if got, err := e.Version(ctx); err != nil || !strings.HasPrefix(got, v+".") {
			t.Fatalf("version %q, %v", got, err)
		}
		if _, err := c.Defragment(ctx, s.ClientURL); err != nil {
			t.Fatal(err)
		}
		if q := e.Process(); q != p {
			t.Fatalf("after a defrag: %+v\nbefore: %+v", q, p)
		}
		fresh := newSignalled(t, s)
		if q := fresh.Process(); q.StartID != p.StartID {
			t.Fatalf("a new search after the defrag: %+v", q)
		}
		// Neither a reader of the files nor a process of our own executable is etcd.
		reader := holdOpen(t, s, os.O_RDONLY, "sleep", "60")
		writer := holdOpen(t, s, os.O_RDWR, os.Args[0])
		if ps, err := fresh.finder.scan(); err != nil || len(ps) != 1 {
			t.Fatalf("found %+v, %v, want etcd alone", ps, err)
		}

		kill(t, p.PID, syscall.SIGSTOP)
		lab.Until(t, "etcd is paused", func() bool { q := e.Process(); return q.Running && q.Paused })
		if err := e.Stop(ctx); err != nil {
			t.Fatal(err)
		}
		mustBeGone(t, s, p.StartID, false)
		for _, id := range []StartID{reader, writer} {
			if state, now, err := stat(id.PID); err != nil || now != id || state == 'Z' {
				t.Fatalf("Stop ended another process: state %c, %v", state, err)
			}
		}
		q := e.Process()
		if q.Running || q.PID != p.PID || q.LastExit == "" {
			t.Fatalf("%+v", q)
		}
		if got, err := e.Version(ctx); err != nil || !strings.HasPrefix(got, v+".") {
			t.Fatalf("the remembered version: %q, %v", got, err)
		}
	})
}

// holdOpen starts a process with the database as its standard input.
func holdOpen(t *testing.T, s *lab.Node, flag int, argv ...string) StartID {
	t.Helper()
	f, err := os.OpenFile(s.DataDir+"/member/snap/db", flag, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	cmd := exec.Command(argv[0], argv[1:]...)
	cmd.Stdin = f
	cmd.Env = append(os.Environ(), "TWOK_TEST_SLEEP=1")
	return run(t, cmd)
}

// Of two etcds the one that has the lock is the one to talk about; Stop ends both.
func TestSignalTwo(t *testing.T) {
	s := lab.NewNode(t, "3.7")
	second := lab.NewNode(t, "3.7").At(s.DataDir)
	one := s.Start()
	s.Serving()
	two := second.Start()
	f, err := newFinder(s.DataDir)
	if err != nil {
		t.Fatal(err)
	}
	lab.Until(t, "both have the database open", func() bool {
		ps, err := f.scan()
		if err != nil {
			t.Fatal(err)
		}
		return len(ps) == 2
	})
	e := newSignalled(t, s)
	if p := e.Process(); p.PID != one.PID() || p.Waiting || p.Others != 1 {
		t.Fatalf("%+v, want process %d and another one", p, one.PID())
	}
	// Whatever the order in /proc: the first one ends, the waiting one takes over.
	kill(t, one.PID(), syscall.SIGKILL)
	one.Wait()
	// Two etcds that start at once remove each other's member/.touch, and one of them ends.
	second.Serving()
	s.Start()
	lab.Until(t, "both have the database open", func() bool {
		ps, err := f.scan()
		if err != nil {
			t.Fatal(err)
		}
		return len(ps) == 2 && (!ps[0].waiting || !ps[1].waiting)
	})
	ps, err := f.scan()
	if err != nil {
		t.Fatal(err)
	}
	older := slices.Clone(ps) // the lock counts for more than the age
	for i := range older {
		if older[i].waiting {
			older[i].id.Ticks = 0
		}
	}
	for _, order := range [][]found{ps, {ps[1], ps[0]}, older, {older[1], older[0]}} {
		if got := primary(order); got.id.PID != two.PID() {
			t.Fatalf("primary of %+v is %d, want %d", order, got.id.PID, two.PID())
		}
	}
	if err := e.Stop(lab.Context(t)); err != nil {
		t.Fatal(err)
	}
	for _, p := range ps {
		mustNotRun(t, p.id)
	}
}

// While its file is defragmented etcd never disappears, so that no poll can take it for a restart.
func TestDefragIsNoRestart(t *testing.T) {
	s := lab.NewNode(t, "3.7")
	e := newSignalled(t, s)
	s.Start()
	c := s.Serving()
	lab.Until(t, "found", serving(e))
	want := e.Process()
	stop := make(chan error, 1)
	go func() {
		for range 30 {
			if _, err := c.Defragment(context.Background(), s.ClientURL); err != nil {
				stop <- err
				return
			}
		}
		stop <- nil
	}()
	polls := 0
	for {
		select {
		case err := <-stop:
			if err != nil {
				t.Fatal(err)
			}
			t.Logf("%d polls", polls)
			return
		default:
		}
		p := e.Process()
		p.Waiting = false // for a moment the new file is open and not locked
		if p != want {
			t.Fatalf("poll %d: %+v, want %+v", polls, p, want)
		}
		polls++
	}
}

// Somebody restarts etcd at once: Stop ends the one that is there, and the next
// one waits for the lock that was queued before. Run leaves etcd alone.
func TestSignalWithRestarter(t *testing.T) {
	s := lab.NewNode(t, "3.7")
	e := newSignalled(t, s)
	ctx, cancel := context.WithCancel(lab.Context(t))
	defer cancel()
	done := make(chan error, 1)
	go func() { done <- e.Run(ctx) }()
	s.StartLoop()
	s.Serving()

	fd, err := unix.Open(s.DataDir+"/member/snap/db", unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(fd)
	first := e.Process()
	locked := make(chan error, 1)
	go func() { locked <- unix.Flock(fd, unix.LOCK_EX) }()
	lab.Until(t, "the request for the lock sleeps in the kernel", func() bool {
		return lab.FlockWaiters(t, s.DataDir+"/member/snap/db") == 1
	})
	if err := e.Stop(ctx); err != nil {
		t.Fatal(err)
	}
	mustNotRun(t, first.StartID)
	lab.Until(t, "it is granted", func() bool {
		select {
		case err := <-locked:
			if err != nil {
				t.Fatal(err)
			}
			return true
		default:
		}
		// On a slow machine the next etcd may be quicker. The locks are tested in package member.
		if serving(e)() {
			if err := e.Stop(ctx); err != nil {
				t.Fatal(err)
			}
		}
		return false
	})
	// Those that wait are ended too, again and again.
	last := first
	for range 3 {
		lab.Until(t, "the next one waits", func() bool { p := e.Process(); return p.Waiting && p.StartID != last.StartID })
		last = e.Process()
		if v, err := e.Version(ctx); err != nil || !strings.HasPrefix(v, "3.7.") {
			t.Fatalf("version of a waiting etcd: %q, %v", v, err)
		}
		if err := e.Stop(ctx); err != nil {
			t.Fatal(err)
		}
		mustNotRun(t, last.StartID)
	}
	if err := unix.Flock(fd, unix.LOCK_UN); err != nil {
		t.Fatal(err)
	}
	s.Serving()
	p := e.Process()
	if p.Starts < 5 {
		t.Fatalf("%+v, want 5 starts or more", p)
	}
	if err := e.Restart(ctx); err != nil {
		t.Fatal(err)
	}
	mustNotRun(t, p.StartID)
	if err := e.Start(ctx); err != nil {
		t.Fatal(err)
	}
	s.Serving()
	p = e.Process()
	cancel()
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	if q := e.Process(); !q.Running || q.StartID != p.StartID {
		t.Fatalf("after the end of Run: %+v, want %+v", q, p)
	}
}

// A database that is replaced under its lock: the etcd that waits has the old one
// open and is found by its inode alone.
func TestEvict(t *testing.T) {
	s := lab.NewNode(t, "3.7")
	cmd := s.Start()
	s.Serving()
	cmd.End(syscall.SIGKILL, lab.WaitTimeout)
	db := s.DataDir + "/member/snap/db"
	f, err := os.Open(db)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		t.Fatal(err)
	}
	e := newSignalled(t, s)
	cmd = s.Start()
	lab.Until(t, "etcd waits", func() bool { return e.Process().Waiting })
	if err := os.Rename(s.DataDir+"/member", s.DataDir+"/member.aside"); err != nil {
		t.Fatal(err)
	}
	if p := e.Process(); p.Running {
		t.Fatalf("found by the path: %+v; then Evict is not needed", p)
	}
	i, err := inodeAt(s.DataDir + "/member.aside/snap/db")
	if err != nil {
		t.Fatal(err)
	}
	_, id, err := stat(cmd.PID())
	if err != nil {
		t.Fatal(err)
	}
	if err := Evict(lab.Context(t), i.dev, i.ino); err != nil {
		t.Fatal(err)
	}
	mustNotRun(t, id)
}
